package lang

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/novaplan/novaplan/internal/durable"
	"github.com/novaplan/novaplan/internal/platform"
)

// errProtected means that a file is write-protected, even though its folder may allow replacing it.
var errProtected = errors.New("it is write-protected, so it stays as it is; chmod u+w lets novaplan write it")

// Write replaces the file by After, unless its content is no longer Before.
func (f Formatted) Write() error {
	now, err := os.ReadFile(f.Path)
	if err == nil && !bytes.Equal(now, f.Before) {
		err = errors.New("it was changed meanwhile")
	}
	if err == nil {
		err = rewriteFile(f.Path, f.Before, f.After)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", f.Path, unwrapPathError(err))
	}
	return nil
}

// rewriteFile replaces the content of a file and preserves its owner, group, mode, attributes and links. It follows a
// symbolic link. If a new file can preserve all of these, the replacement is atomic; otherwise the file is overwritten.
func rewriteFile(path string, old, data []byte) error {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if info.Mode().Perm()&0o222 == 0 || !platform.Writable(path) {
		return errProtected // This applies to root too, who could write the file.
	}
	if platform.Replaceable(path) {
		if err := replaceFile(path, data); !errors.Is(err, fs.ErrPermission) {
			return err // Don't fall back: on a full disk, overwriting would lose the old content.
		}
	}
	return writeInPlace(path, old, data)
}

// replaceFile atomically replaces path by a new file with the same owner and mode.
func replaceFile(path string, data []byte) error {
	return durable.WriteFileWith(path, data, func(f *os.File, path string) error {
		if err := platform.CopyAccess(f, path); err != nil {
			return err
		}
		return durable.Install(f, path)
	})
}

// writeInPlace overwrites a file, and puts the old content back when that fails.
func writeInPlace(path string, old, data []byte) error {
	err := os.WriteFile(path, data, 0o600)
	if err == nil {
		return nil
	}
	if back := os.WriteFile(path, old, 0o600); back != nil {
		return fmt.Errorf("%w, and its old content couldn't be put back: %w",
			unwrapPathError(err), unwrapPathError(back))
	}
	return err
}
