// Package backup reads and writes the files of backups, in a folder of the controller, a pool of a host or a bucket.
//
// A backup is one or more zstd-compressed qcow2 files for each disk, and a [Manifest] that is written last and deleted first.
// Files without a manifest are no backup. Begin at [Store]. DESIGN.md shows where backups are planned, made, kept and
// restored.
package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"github.com/novaplan/novaplan/internal/durable"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// ErrDamaged means that a file of a backup is missing or corrupt.
var ErrDamaged = errors.New("damaged")

// File describes a file of a store.
type File struct {
	Bytes    int64
	Modified time.Time
}

// Store is a collection of files.
type Store interface {
	// Put creates a file from the output of write. Its name is never used again. It calls write once.
	Put(ctx context.Context, name string, write func(io.Writer) error) error
	// Get copies a file to w. It returns ErrDamaged if there is none.
	Get(ctx context.Context, name string, w io.Writer) error
	// Resume is Put for a file whose content is known, and has that length. It keeps what an interrupted call has stored,
	// where it can, and tells write at which byte to begin.
	Resume(ctx context.Context, name string, length int64, write func(from int64, w io.Writer) error) error
	// Open is like Get, for a caller that needs only some ranges of the file.
	Open(ctx context.Context, name string) (Ranges, error)
	// List returns the lengths of all files by name, and of those in subfolders as DIR/NAME. It costs as much as the
	// store holds, so only a scan calls it.
	List(ctx context.Context) (map[string]int64, error)
	// Stat describes those of the named files that exist.
	Stat(ctx context.Context, names []string) (map[string]File, error)
	// ChecksUploads reports whether a successful Put proves that the store has the bytes that were written.
	ChecksUploads(ctx context.Context) bool
	// Delete removes a file if it exists.
	Delete(ctx context.Context, name string) error
}

// Folders says which folders of the controller may keep backups. The zero value allows none.
type Folders struct {
	Root string // relative folders are below it
	// Anywhere allows folders outside Root. That is for a controller that runs as the user who wrote the spec.
	Anywhere bool
	// Simulated puts all folders below Root, so that a simulation touches nothing real.
	Simulated bool
}

// Open returns the store of a folder. With create, it makes a missing one below Root. It never makes another: that may
// be on a file system that isn't mounted.
func (f Folders) Open(folder string, create bool) (Store, error) {
	dir, _, err := f.resolve(folder)
	if err != nil {
		return nil, err
	}
	err = folderStore(dir).await(context.Background(), lookupPatience, func() error {
		if _, creatable, _ := f.locate(folder); create && creatable {
			if err := makeFolder(dir); err != nil {
				return err
			}
		}
		if info, err := os.Stat(dir); err != nil || !info.IsDir() {
			return noFolder(dir)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return folderStore(dir), nil
}

// locate returns the path of a folder, and whether it may be made if it is missing: it is below Root, which exists.
func (f Folders) locate(folder string) (dir string, creatable bool, err error) {
	dir, inside, err := f.resolve(folder)
	if err != nil {
		return "", false, err
	}
	_, err = os.Stat(f.Root)
	return dir, inside && (err == nil || f.Simulated), nil
}

// resolve returns the path of a folder, and whether that is below Root. It looks at no file.
func (f Folders) resolve(folder string) (dir string, inside bool, err error) {
	root, err := filepath.Abs(f.Root)
	if f.Root == "" || err != nil {
		return "", false, errors.New("this controller has no folder for backups: set backup_dir in server.hcl")
	}
	dir = filepath.FromSlash(folder)
	switch {
	case f.Simulated:
		dir = filepath.Join(root, filepath.Clean("/"+strings.ReplaceAll(dir, ":", "")))
	case !filepath.IsAbs(dir):
		dir = filepath.Join(root, dir)
	}
	below, err := filepath.Rel(root, dir)
	inside = err == nil && filepath.IsLocal(below)
	if !inside && !f.Anywhere {
		return "", false, fmt.Errorf("folder %s is not below the server's backup_dir: change one of them", folder)
	}
	return dir, inside, nil
}

func noFolder(dir string) error {
	return fmt.Errorf("the controller has no folder %s: make or mount it", dir)
}

type folderStore string

// unfinished ends the name of a file in a folder until it is complete.
const unfinished = ".part"

func (s folderStore) Put(ctx context.Context, name string, write func(io.Writer) error) error {
	path := filepath.Join(string(s), name)
	var f *os.File
	err := s.await(ctx, lookupPatience, func() (err error) {
		if f, err = os.OpenFile(path+unfinished, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600); err == nil {
			shareWithGroup(f, 0o640)
		}
		return err
	})
	if err != nil {
		return err
	}
	if err = write(&awaitedFile{ctx: ctx, folder: s, file: f}); err == nil {
		err = s.await(ctx, dataPatience, func() error {
			// Inspect compares the time with the controller's clock, and would read the file again if a NAS's were ahead.
			_ = os.Chtimes(f.Name(), time.Time{}, time.Now())
			return durable.Install(f, path)
		})
	}
	if err != nil { // The first error is the one to report.
		s.cleanUp(ctx, func() error { return errors.Join(f.Close(), os.Remove(f.Name())) })
	}
	return err
}

func (s folderStore) Resume(ctx context.Context, name string, _ int64, write func(int64, io.Writer) error) error {
	return putAnew(ctx, s, name, write)
}

// putAnew is Resume for a store that keeps nothing of an interrupted call.
func putAnew(ctx context.Context, s Store, name string, write func(int64, io.Writer) error) error {
	if err := s.Delete(ctx, name); err != nil {
		return err
	}
	return s.Put(ctx, name, func(w io.Writer) error { return write(0, w) })
}

func (s folderStore) Get(ctx context.Context, name string, w io.Writer) error {
	return s.getRange(ctx, name, 0, math.MaxInt64, w)
}

func (s folderStore) Open(ctx context.Context, name string) (Ranges, error) {
	return openByStat(ctx, s, name, func(ctx context.Context, offset, length int64, w io.Writer) error {
		return s.getRange(ctx, name, offset, length, w)
	})
}

func (s folderStore) getRange(ctx context.Context, name string, offset, length int64, w io.Writer) error {
	var f *os.File
	err := s.await(ctx, lookupPatience, func() (err error) {
		if f, err = os.Open(filepath.Join(string(s), name)); err == nil && offset > 0 {
			_, err = f.Seek(offset, io.SeekStart)
		}
		return err
	})
	if errors.Is(err, fs.ErrNotExist) {
		return missing(name)
	}
	if err != nil {
		return err
	}
	_, err = io.CopyBuffer(w, io.LimitReader(&awaitedFile{ctx: ctx, folder: s, file: f}, length), make([]byte, 256<<10))
	s.cleanUp(ctx, f.Close)
	return err
}

func (s folderStore) List(ctx context.Context) (map[string]int64, error) {
	var subfolders []string
	sizes := map[string]int64{}
	err := s.await(ctx, dataPatience, func() error {
		entries, err := os.ReadDir(string(s))
		for _, e := range entries {
			if e.IsDir() && hypervisor.IsSubfolder(e.Name()) {
				subfolders = append(subfolders, e.Name())
			} else if info, err := e.Info(); err == nil && info.Mode().IsRegular() {
				sizes[e.Name()] = info.Size()
			}
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	for _, dir := range subfolders {
		if err := listSubfolder(ctx, folderStore(filepath.Join(string(s), dir)), dir, sizes); err != nil {
			return nil, err
		}
	}
	return sizes, nil
}

// listSubfolder adds the files of a subfolder to a result of List.
func listSubfolder(ctx context.Context, sub Store, dir string, sizes map[string]int64) error {
	files, err := sub.List(ctx)
	for name, length := range files {
		sizes[path.Join(dir, name)] = length
	}
	return err
}

func (s folderStore) Stat(ctx context.Context, names []string) (map[string]File, error) {
	files := map[string]File{}
	err := s.await(ctx, lookupPatience, func() error {
		for _, name := range names {
			switch info, err := os.Stat(filepath.Join(string(s), name)); {
			case err == nil && info.Mode().IsRegular():
				files[name] = File{info.Size(), info.ModTime()}
			case err != nil && !errors.Is(err, fs.ErrNotExist):
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return files, nil
}

func (folderStore) ChecksUploads(context.Context) bool { return false }

func (s folderStore) Delete(ctx context.Context, name string) error {
	return s.await(ctx, dataPatience, func() error {
		for _, file := range []string{name, name + unfinished} {
			if err := os.Remove(filepath.Join(string(s), file)); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
		return nil
	})
}

func missing(name string) error { return fmt.Errorf("%w: %s is missing", ErrDamaged, name) }

// counter counts the bytes that are written to it.
type counter int64

func (c *counter) Write(p []byte) (int, error) {
	*c += counter(len(p))
	return len(p), nil
}

var errReaderLeft = errors.New("more data than was expected")

// pipe connects a producer to a consumer, and returns the first error.
func pipe(produce func(io.Writer) error, consume func(io.Reader) error) error {
	r, w := io.Pipe()
	produced := make(chan error, 1)
	go func() {
		err := produce(w)
		produced <- err
		w.CloseWithError(err)
	}()
	err := consume(r)
	select {
	case first := <-produced:
		if first != nil {
			return first
		}
		return err
	default:
	}
	r.CloseWithError(errReaderLeft)
	if late := <-produced; err == nil {
		return late
	}
	return err
}
