package client

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"unicode/utf8"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// ReadFolder returns the files of a spec folder and its subfolders, for the Written of a plan or an apply. It leaves
// out names that begin with a dot, such as .git. The files must be UTF-8, because they travel as JSON strings.
func ReadFolder(folder fs.FS) (wire.Written, error) {
	files := map[string]string{}
	err := fs.WalkDir(folder, ".", func(path string, entry fs.DirEntry, err error) error {
		hidden := err == nil && path != "." && strings.HasPrefix(entry.Name(), ".")
		switch {
		case hidden && entry.IsDir():
			return fs.SkipDir
		case err != nil, hidden, entry.IsDir():
			return err
		}
		content, err := fs.ReadFile(folder, path)
		if err == nil && !utf8.Valid(content) {
			err = errors.New(path + " isn't UTF-8 text")
		}
		files[path] = string(content)
		return err
	})
	if err != nil {
		return wire.Written{}, fmt.Errorf("read the spec folder: %w", err)
	}
	return wire.Written{Files: files}, nil
}
