package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/durable"
	"github.com/novaplan/novaplan/spec/lang"
)

// writeExportFolder makes dir, which must not exist, and returns once it is on the disk with all files. After an error
// it is gone again.
func writeExportFolder(dir string, files []wire.ExportFile) (err error) {
	dir = filepath.Clean(dir)
	if err := os.Mkdir(dir, 0o777); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			_ = os.RemoveAll(dir) // The first error is the one to report.
		}
	}()
	inFolders := map[string]string{"": dir} // one entry of each folder to flush
	for _, file := range files {
		name, err := filepath.Localize(file.Path)
		if err != nil {
			return fmt.Errorf("%q: %w", file.Path, err)
		}
		path := filepath.Join(dir, name)
		if err := writeExportFile(path, file); err != nil {
			return err
		}
		inFolders[filepath.Dir(path)] = path
	}
	for _, path := range inFolders {
		err = errors.Join(err, durable.SyncFolder(path))
	}
	return err
}

func writeExportFile(path string, file wire.ExportFile) error {
	content, mode := file.Content, fs.FileMode(0o666)
	if file.Secret {
		mode = 0o600
	} else if strings.HasSuffix(path, lang.SpecSuffix) {
		formatted, diags := lang.Format(file.Path, content)
		if content = formatted; diags.HasErrors() {
			return diags
		}
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	return errors.Join(err, f.Sync(), f.Close())
}
