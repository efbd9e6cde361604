package diskfile

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"

	"github.com/novaplan/novaplan/internal/durable"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/internal/qcow2"
)

// progress lies beside a partial file, under its name and progressEnding.
type progress struct {
	Source, Format, Bookmark string
	Written                  int64
	Qcow2                    qcow2.Checkpoint `json:",omitzero"`
}

const progressEnding = ".json"

// findInterrupted returns the file that a download of a source into path has left, or nil. It deletes those of other
// sources. It leaves the files of other users alone, and those of a download that still runs.
func findInterrupted(path, format, source string) (found *File) {
	entries, _ := os.ReadDir(filepath.Dir(path)) // Creating the file tells what is wrong.
	for _, e := range entries {
		name := filepath.Join(filepath.Dir(path), e.Name())
		random, isBeside := strings.CutPrefix(e.Name(), filepath.Base(path)+".")
		random, isPartial := strings.CutSuffix(random, ".partial")
		if !isBeside || !isPartial || strings.Contains(random, ".") || !isOwn(name) || !isOwn(name+progressEnding) {
			continue
		}
		partial, err := platform.OpenMovable(name)
		if err != nil {
			continue
		}
		f := &File{partial: partial, path: path, format: format, source: source, saved: new(progress)}
		if platform.TryLock(partial) == nil {
			text, _ := os.ReadFile(name + progressEnding)
			if found == nil && json.Unmarshal(text, f.saved) == nil && f.saved.Source == source && f.saved.Format == format {
				found, f.written = f, f.saved.Written
				continue
			}
			_ = f.Forget() // A file that stays is found again.
		}
		f.Discard()
	}
	return found
}

func isOwn(name string) bool {
	info, err := os.Lstat(name)
	if err != nil || !info.Mode().IsRegular() {
		return false
	}
	uid, _ := platform.OwnerOf(info)
	return uid == os.Getuid()
}

// Bookmark returns the last that Reach has got, perhaps in another process, or "".
func (f *File) Bookmark() string {
	if f.saved == nil {
		return ""
	}
	return f.saved.Bookmark
}

// Partial returns the name that the file has until it is complete.
func (f *File) Partial() string { return f.partial.Name() }

// Reach makes the data durable that Put has got, so that a later download can go on from a bookmark.
func (f *File) Reach(bookmark string) error {
	now := &progress{Source: f.source, Format: f.format, Bookmark: bookmark, Written: f.written}
	if image, ok := f.content.(*qcow2.Writer); ok {
		now.Qcow2 = image.Checkpoint()
	}
	text, _ := json.Marshal(now) // It always encodes.
	err := f.partial.Sync()
	if err == nil {
		err = durable.WriteFile(f.partial.Name()+progressEnding, text)
	}
	if err == nil {
		f.saved = now
	}
	return err
}

// Forget removes the bookmark.
func (f *File) Forget() error {
	if f.saved == nil {
		return nil
	}
	f.saved = nil
	return os.Remove(f.partial.Name() + progressEnding)
}
