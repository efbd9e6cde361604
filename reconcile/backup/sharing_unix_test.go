//go:build unix

package backup_test

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/reconcile/backup"
)

func TestBackupsAreSharedOnlyWithTheGroupOfASharedFolder(t *testing.T) {
	for mode, want := range map[fs.FileMode]string{
		0o700: "700 700 600", 0o755: "700 700 600", 0o770: "770 770 640", 0o777: "770 770 640",
	} {
		root, group := t.TempDir(), os.Getegid()
		if os.Geteuid() == 0 && os.Chown(root, -1, 54321) == nil {
			group = 54321
		} else if err := os.Chown(root, -1, group); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(root, mode); err != nil {
			t.Fatal(err)
		}
		store, err := backup.Folders{Root: root}.Open("a/b", true)
		if err == nil {
			err = store.Put(t.Context(), "file", func(io.Writer) error { return nil })
		}
		if err != nil {
			t.Fatal(err)
		}
		var modes []any
		for _, name := range []string{"a", "a/b", "a/b/file"} {
			info, err := os.Stat(filepath.Join(root, name))
			if err != nil {
				t.Fatal(err)
			}
			if _, gid := platform.OwnerOf(info); info.Mode()&0o070 != 0 && gid != group {
				t.Errorf("%s in a folder of group %d is open to group %d", name, group, gid)
			}
			modes = append(modes, uint32(info.Mode().Perm()))
		}
		if got := fmt.Sprintf("%o %o %o", modes...); got != want {
			t.Errorf("below %s: got %s, want %s", mode, got, want)
		}
	}
}
