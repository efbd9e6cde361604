package disk

import (
	"bytes"
	"io"
	"slices"
	"strconv"
	"sync"
)

// fatTemplates caches FAT drives with zeroed file contents, keyed by the label and the names and sizes of the files. A
// fleet has few such layouts, and filling in a template is far cheaper than building a file system.
type fatTemplates struct {
	mu       sync.Mutex
	byLayout map[string]*fatTemplate
}

type fatTemplate struct {
	disk   memDisk
	starts []int // the offset of each file
}

// maxFATTemplates bounds the cache's memory. A template is about as large as its files.
const maxFATTemplates = 128

// fatDrive returns the drive that formatFAT would make.
func (t *fatTemplates) fatDrive(files []driveFile, label string) (*io.SectionReader, error) {
	layout := append(make([]byte, 0, 256), label...)
	for _, f := range files {
		layout = append(append(append(layout, 0), f.name...), 0)
		layout = strconv.AppendInt(layout, int64(len(f.content)), 10)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if known := t.byLayout[string(layout)]; known != nil {
		return io.NewSectionReader(filledTemplate{known, files}, 0, known.disk.size()), nil
	}
	disk, err := formatFAT(files, label)
	if err != nil {
		return nil, err
	}
	if t.byLayout == nil || len(t.byLayout) >= maxFATTemplates {
		t.byLayout = map[string]*fatTemplate{}
	}
	t.byLayout[string(layout)] = newFATTemplate(disk, files)
	return disk.reader(), nil
}

// newFATTemplate returns a copy of a drive with the file contents zeroed, because they may be secret. It returns nil
// unless the files are stored in order and unfragmented.
func newFATTemplate(disk *memDisk, files []driveFile) *fatTemplate {
	t := &fatTemplate{disk: memDisk{bytes: bytes.Clone(disk.bytes), zeros: disk.zeros}}
	forEachDirEntry(disk.bytes, func(entry []byte, start int) {
		if entry[11]&(folderEntry|labelEntry) == 0 {
			t.starts = append(t.starts, start)
		}
	})
	if slices.Sort(t.starts); len(t.starts) != len(files) {
		return nil
	}
	for i, start := range t.starts {
		if start > len(disk.bytes) || !bytes.HasPrefix(disk.bytes[start:], files[i].content) {
			return nil
		}
		clear(t.disk.bytes[start:][:len(files[i].content)])
	}
	return t
}

// filledTemplate reads as a template with the files' contents in place, without copying the template.
type filledTemplate struct {
	*fatTemplate
	files []driveFile
}

// ReadAt implements io.ReaderAt.
func (t filledTemplate) ReadAt(p []byte, at int64) (int, error) {
	n, err := t.disk.ReadAt(p, at)
	for i, start := range t.starts {
		content, offset := t.files[i].content, int64(start)-at // offset is the file's position in p
		if offset < int64(n) && -offset < int64(len(content)) {
			copy(p[max(offset, 0):n], content[max(-offset, 0):])
		}
	}
	return n, err
}
