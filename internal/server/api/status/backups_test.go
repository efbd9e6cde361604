package status

import (
	"fmt"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
)

// The flaws are those of State.Chain, for every way to damage a tree of five backups or to lose its root.
func TestListedFlawsAreThoseOfTheChain(t *testing.T) {
	for damaged := range 1 << 6 {
		var st state.State
		for i, parent := range []string{"", "0", "1", "1", "3"} {
			b := &state.Backup{ID: fmt.Sprint(i), Parent: parent, At: time.Unix(int64(i), 0)}
			if damaged&(1<<i) != 0 {
				b.Damage = "cut short"
			}
			st.Backups = st.Backups.With(b.ID, b)
		}
		if damaged&(1<<5) != 0 {
			st.Backups = st.Backups.Without("0")
		}
		for _, got := range describeBackups(st, findBackups(st, func(*state.Backup) bool { return true })) {
			b, _ := st.Backups.Get(got.ID)
			if _, want := st.Chain(b); got.Flaw != want {
				t.Errorf("case %06b: %s has the flaw %q, want %q", damaged, b.ID, got.Flaw, want)
			}
		}
	}
}

func TestAVolumeStandsForTheGuestsThatHadIt(t *testing.T) {
	all := []*state.Backup{
		{ID: "before", Instance: "instance.db"},
		{ID: "with", Instance: "instance.db", Disks: []state.BackupDisk{{Name: "volume.data", Volume: "u1"}}},
		{ID: "other", Instance: "instance.web"},
	}
	if got := keepSubjects(all, []string{"volume.data", ""}); len(got) != 2 || got[1].ID != "with" {
		t.Errorf("kept: %+v", got)
	}
}
