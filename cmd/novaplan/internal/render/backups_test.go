package render

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

func TestBackupFlawsHaveOneLineForEachCause(t *testing.T) {
	got := BackupFlaws([]wire.Backup{
		{ID: "a"}, {ID: "b", Flaw: "b is damaged"}, {ID: "x", Flaw: "w is missing"}, {ID: "c", Flaw: "b is damaged"},
	})
	want := "\nb and 1 later backup can't be restored: b is damaged\n\nx can't be restored: w is missing\n"
	if got != want {
		t.Errorf("got %q", got)
	}
}
