package specdir

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/spec/lang"
)

// Edits are changes to the files of a folder. A command plans with Overlay, calls Write once the user has agreed, and
// calls Undo if the controller then refuses. So a command that does nothing leaves the folder as it was.
type Edits struct {
	Overlay map[string][]byte // files as they would be, for Loader.Overlay
	Lines   []string          // each edit of an existing file in words
	// Folder is the evaluation of the folder with Overlay, if finding the edits has taken one.
	Folder  *lang.Folder
	files   []lang.Formatted // Before is nil for a new file
	written int              // how many of the files are written
}

// Create adds a new file in dir. Write never lets it replace one.
func (e *Edits) Create(dir, name string, content []byte) {
	if e.Overlay == nil {
		e.Overlay = map[string][]byte{}
	}
	e.Overlay[name] = content
	e.files = append(e.files, lang.Formatted{Path: filepath.Join(dir, name), After: content})
}

// Names returns the names of the files that change. e may be nil.
func (e *Edits) Names() (names []string) {
	if e != nil {
		for _, f := range e.files {
			names = append(names, filepath.Base(f.Path))
		}
	}
	return names
}

// IsWritten reports whether the folder has the edits. e may be nil.
func (e *Edits) IsWritten() bool { return e != nil && e.written > 0 }

// Write writes all files or none, and none if the command is interrupted. A second call does nothing.
func (e *Edits) Write(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	for ; e.written < len(e.files); e.written++ {
		if err := changeFile(e.files[e.written]); err != nil {
			if kept := e.Undo(); kept != nil {
				return errors.Join(err, kept)
			}
			return fmt.Errorf("%w; nothing was written", err)
		}
	}
	return nil
}

// Undo takes back what Write has done, except in a file that somebody has changed since.
func (e *Edits) Undo() (err error) {
	for _, f := range e.files[:e.written] {
		f.Before, f.After = f.After, f.Before
		if failed := changeFile(f); failed != nil {
			err = errors.Join(err, fmt.Errorf("the edit stays in %w", failed))
		}
	}
	e.written = 0
	return err
}

func changeFile(f lang.Formatted) (err error) {
	switch {
	case f.Before == nil:
		err = createFile(f.Path, f.After)
	case f.After == nil:
		err = removeFile(f.Path, f.Before)
	default:
		return f.Write()
	}
	if err != nil {
		return fmt.Errorf("%s: %w", f.Path, render.WithoutPath(err))
	}
	return nil
}

func createFile(path string, content []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		_ = os.Remove(path) // The write error takes precedence.
	}
	return err
}

func removeFile(path string, content []byte) error {
	if now, err := os.ReadFile(path); err != nil || !bytes.Equal(now, content) {
		return cmp.Or(err, errors.New("it was changed meanwhile"))
	}
	return os.Remove(path)
}
