package backup

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/novaplan/novaplan/internal/platform"
)

// Backups are private to the user who makes them, unless their folder is open to its group for reading and writing.
// Then they belong to that group, so that servers with different user IDs can share the folder. Nobody else ever gets
// access, whatever the folder or the umask allows.

// shareWithGroup gives a new file or folder to the group of the folder that contains it, if that one is shared. A
// failure leaves it private, which Faults finds on the other servers.
func shareWithGroup(f *os.File, mode fs.FileMode) {
	parent, err := os.Stat(filepath.Dir(f.Name()))
	if err != nil || parent.Mode()&0o070 != 0o070 {
		return
	}
	// The mode has no setgid bit, which the packaged service may not set.
	if _, gid := platform.OwnerOf(parent); gid >= 0 && f.Chown(-1, gid) == nil {
		_ = f.Chmod(mode)
	}
}

// makeFolder makes a folder and its missing parents.
func makeFolder(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) || dir == filepath.Dir(dir) {
		return err
	}
	if err := makeFolder(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); errors.Is(err, fs.ErrExist) {
		return nil
	} else if err != nil {
		return err
	}
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	shareWithGroup(f, 0o770)
	return f.Close()
}
