package disk

import (
	"bytes"
	"io"
	"slices"
	"strconv"
	"sync"
)

// blanks keeps FAT drives whose files are all zeros, by their label and the names and sizes of the files. The drives of
// a fleet have few such layouts, and filling a blank in costs far less than building a file system.
type blanks struct {
	mu    sync.Mutex
	known map[string]*blank
}

type blank struct {
	disk   memDisk
	starts []int // where each file is
}

// mostBlanks bounds their memory: one is about as large as its files.
const mostBlanks = 128

// fatDrive returns the drive that formatFAT would make.
func (b *blanks) fatDrive(files []driveFile, label string) (*io.SectionReader, error) {
	layout := append(make([]byte, 0, 256), label...)
	for _, f := range files {
		layout = append(append(append(layout, 0), f.name...), 0)
		layout = strconv.AppendInt(layout, int64(len(f.content)), 10)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if known := b.known[string(layout)]; known != nil {
		return known.filled(files).reader(), nil
	}
	disk, err := formatFAT(files, label)
	if err != nil {
		return nil, err
	}
	if b.known == nil || len(b.known) >= mostBlanks {
		b.known = map[string]*blank{}
	}
	b.known[string(layout)] = blankOf(disk, files)
	return disk.reader(), nil
}

// blankOf returns a copy of a drive without the content of its files, which may be secret. It returns nil unless the
// files lie there one after another, each in one piece.
func blankOf(disk *memDisk, files []driveFile) *blank {
	b := &blank{disk: memDisk{bytes: bytes.Clone(disk.bytes), zeros: disk.zeros}}
	eachEntry(disk.bytes, func(entry []byte, start int) {
		if entry[11]&(folderEntry|labelEntry) == 0 {
			b.starts = append(b.starts, start)
		}
	})
	if slices.Sort(b.starts); len(b.starts) != len(files) {
		return nil
	}
	for i, start := range b.starts {
		if start > len(disk.bytes) || !bytes.HasPrefix(disk.bytes[start:], files[i].content) {
			return nil
		}
		clear(b.disk.bytes[start:][:len(files[i].content)])
	}
	return b
}

func (b *blank) filled(files []driveFile) *memDisk {
	disk := &memDisk{bytes: bytes.Clone(b.disk.bytes), zeros: b.disk.zeros}
	for i, start := range b.starts {
		copy(disk.bytes[start:], files[i].content)
	}
	return disk
}
