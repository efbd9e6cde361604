package backup

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
)

func TestReadBackFindsAnotherValidFile(t *testing.T) {
	dir := t.TempDir()
	put := func(name string) ReadBack {
		readBack, err := PutDisk(t.Context(), folderStore(dir), &DiskFile{BackupPart: state.BackupPart{Stem: name}}, func(w io.Writer) error {
			_, err := io.WriteString(w, name)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		return readBack
	}
	readBack, _ := put("a"), put("b")
	if err := os.Rename(filepath.Join(dir, prefix+"b"+packedEnding), filepath.Join(dir, prefix+"a"+packedEnding)); err != nil {
		t.Fatal(err)
	}
	if err := readBack(t.Context(), folderStore(dir)); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), "another checksum") {
		t.Error(err)
	}
}
