package backup_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/spec"
)

// Faults must agree with what Open does later, and make no folder itself.
func TestFaultsForeseeOpen(t *testing.T) {
	root, other := t.TempDir(), t.TempDir()
	if err := os.WriteFile(filepath.Join(root, "file"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	server, local := backup.Folders{Root: root}, backup.Folders{Root: root, Anywhere: true}
	for _, c := range []struct {
		folders      backup.Folders
		folder, want string
	}{
		{server, "new/below", ""},
		{local, other, ""},
		{backup.Folders{}, "daily", "set backup_dir"},
		{server, other, "not below the server's backup_dir"},
		{server, "file", "has no folder"},
		{server, "file/below", "has no folder"},
		{local, filepath.Join(other, "unmounted"), "has no folder"},
		{backup.Folders{Root: filepath.Join(root, "unmounted")}, "daily", "has no folder"},
	} {
		in := &spec.Instance{Address: "instance.db", Backup: &spec.Backup{Folder: c.folder}}
		before, _ := os.ReadDir(root)
		got := c.folders.Faults(state.State{}, []*spec.Instance{in})[in.Address]
		if after, _ := os.ReadDir(root); len(after) != len(before) {
			t.Errorf("%s was made", c.folder)
		}
		_, err := c.folders.Open(c.folder, true)
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") || (got == "") != (err == nil) {
			t.Errorf("%s below %q: foreseen %q, want %q; Open: %v", c.folder, c.folders.Root, got, c.want, err)
		}
	}
}
