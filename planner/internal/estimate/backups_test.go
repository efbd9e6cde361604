package estimate

import (
	"fmt"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

func TestBackupsAreMeasuredByEarlierOnes(t *testing.T) {
	s := &spec.Spec{Instances: []spec.Instance{{Address: "instance.db", Backup: &spec.Backup{Folder: "f", FullEvery: 3}}}}
	st, store := state.State{Desired: &state.Desired{Spec: s, Index: spec.NewIndex(s)}}, state.BackupStore{Folder: "f"}
	st.Instances = st.Instances.With("instance.db", &state.Instance{
		UUID: "u", Pool: state.Pool{Path: "rbd:vms"}, Disks: []state.Disk{{Role: "root", Path: "rbd:vms/a", Bytes: 4000}},
	})
	measure := func(action state.Action, kind state.Kind, job state.BackupJob) int64 {
		m := meter{st: st, seen: &observed.Fleet{}}
		return m.cargoOf(&state.Operation{Action: action, Kind: kind, Instance: "instance.db", Backup: &job}).disks
	}
	parent := ""
	for night, c := range []struct{ want, made int64 }{{4000, 100}, {100, 2}, {2, 3}, {105, 1}} {
		if got := measure(state.SnapshotOrBackup, state.MakeBackup, state.BackupJob{Store: store}); got != c.want {
			t.Errorf("night %d: %d bytes, want %d", night, got, c.want)
		}
		b := &state.Backup{ID: fmt.Sprint(night), UUID: "u", At: time.Unix(int64(night), 0), Store: store, Parent: parent,
			Disks: []state.BackupDisk{{Name: "root", Path: "rbd:vms/a", Bytes: 4000, FileBytes: c.made, Incremental: night > 0}}}
		st.Backups, parent = st.Backups.With(b.ID, b), b.ID
	}
	for disk, want := range map[string]int64{"": 102, "root": 102, "other": 0} {
		job := state.BackupJob{IDs: []string{"1"}, Disk: disk}
		if got := measure(state.RebuildOrRestore, state.Restore, job); got != want {
			t.Errorf("a restore of %q: %d bytes, want %d", disk, got, want)
		}
	}
}

func TestBackupsShareTheControllersLink(t *testing.T) {
	for c, want := range map[cargo]int{{}: 101, {isRelayed: true}: 400, {limit: bytesPerSecond / 10}: 1001} {
		table := newTimetable(&state.Desired{Spec: &spec.Spec{}}, 4)
		for i := range 4 {
			c.host, c.disks = spec.Address(fmt.Sprint(i)), 100*bytesPerSecond
			table.add(&state.Operation{Action: state.SnapshotOrBackup, Kind: state.MakeBackup}, c)
		}
		if got := int(table.seconds()); got != want {
			t.Errorf("%+v: got %d s", c, got)
		}
	}
}
