package lang

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/novaplan/novaplan/internal/platform"
)

// errProtected says that a file isn't to be written, though its folder would let us replace it.
var errProtected = errors.New("it is write-protected, so it stays as it is; chmod u+w lets fmt write it")

// rewrite gives a file another content and nothing else: owner, group, mode, attributes and links stay. A link is
// followed. Where a new file could take the place of the old one as it is, a crash leaves one of them whole.
func rewrite(path string, old, data []byte) error {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if info.Mode().Perm()&0o222 == 0 || !platform.Writable(path) {
		return errProtected // for root, too, who could
	}
	if platform.Replaceable(path) {
		if err := replaceFile(path, data); !errors.Is(err, fs.ErrPermission) {
			return err // a full disk would take the old content too
		}
	}
	return writeInPlace(path, old, data)
}

// replaceFile puts a new file with the owner and mode of the old one in its place.
func replaceFile(path string, data []byte) error {
	tmp, err := os.CreateTemp(filepath.Dir(path), ".fmt-*")
	if err != nil {
		return err
	}
	defer os.Remove(tmp.Name())
	_, err = tmp.Write(data)
	if err = errors.Join(err, platform.CopyAccess(tmp, path), tmp.Sync(), tmp.Close()); err != nil {
		return err
	}
	return platform.Rename(tmp.Name(), path)
}

// writeInPlace overwrites a file, and puts the old content back when that fails.
func writeInPlace(path string, old, data []byte) error {
	err := os.WriteFile(path, data, 0o600)
	if err == nil {
		return nil
	}
	if back := os.WriteFile(path, old, 0o600); back != nil {
		return fmt.Errorf("%w, and its old content couldn't be put back: %w", pathError(err), pathError(back))
	}
	return err
}
