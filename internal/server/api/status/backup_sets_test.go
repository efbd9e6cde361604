package status

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
)

func TestBackupSetsFollowRenamesAndOfferNoFlawedBackup(t *testing.T) {
	var st state.State
	st.Instances = st.Instances.With("instance.new", &state.Instance{Address: "instance.new", Name: "new", UUID: "u1"})
	at := func(hour int) time.Time { return time.Date(2026, 1, 1, hour, 0, 0, 0, time.UTC) }
	for _, b := range []*state.Backup{
		{ID: "a", Instance: "instance.old", UUID: "u1", At: at(1)},
		{ID: "b", Instance: "instance.new", UUID: "u1", At: at(2), Damage: "cut short"},
		{ID: "c", Instance: "instance.new", UUID: "u1", At: at(3), Parent: "b"},
		{ID: "d", Instance: "shop/instance.copy", UUID: "u1", At: at(4), Guest: state.BackupGuest{Name: "copy"}},
	} {
		b.Disks = []state.BackupDisk{{StoredBytes: 10}}
		st.Backups = st.Backups.With(b.ID, b)
	}
	where := state.BackupStore{}.String()
	want := []wire.BackupSet{
		{
			Address: "instance.new", Name: "new", Backups: 3, Flawed: 2, StoredBytes: 30, Newest: at(1), Backup: "a",
			Where: where,
		},
		{
			Address: "shop/instance.copy", Name: "copy", Gone: true, Backups: 1, StoredBytes: 10, Newest: at(4),
			Backup: "d", Where: where,
		},
	}
	if diff := cmp.Diff(want, BackupSets(st, at(5), Options{}.owns)); diff != "" {
		t.Errorf("sets (-want +got):\n%s", diff)
	}
	if got := BackupsIn(st, "instance.new"); len(got) != 3 || got[0].ID != "a" {
		t.Errorf("backups: %+v", got)
	}
}
