package operation

import (
	"reflect"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// TestLabels: a label round-trips, and its name changes only with the data needed to rebuild a lost record.
func TestLabels(t *testing.T) {
	host, err := sim.New(sim.Options{}).Open(t.Context(),
		hypervisor.Target{Name: "a", URI: "sim://a", DiskMiB: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	at := time.Unix(1e9, 0).UTC()
	snapshot := state.DiskSnapshot{Address: "snapshot.s", Disk: state.Disk{Path: "/p/np-s.qcow2"}, At: at}
	shelved := state.Shelved{
		Instance: state.Instance{Address: "instance.a"},
		Images:   []state.DiskImage{{Disk: state.Disk{Path: "/p/np-a.qcow2"}}}, At: at,
	}
	volume := state.Volume{Address: "volume.v", Path: "/p/np-v.qcow2"}
	for _, l := range []Label{
		SnapshotLabel(state.State{ClusterID: "c"}, &snapshot), ShelvedLabel(state.State{ClusterID: "c"}, &shelved),
		VolumeLabel(state.State{ClusterID: "c"}, &volume),
	} {
		pool := hypervisor.Pool{Path: "/p", Shared: true}
		if err := l.Write(t.Context(), host, pool); err != nil {
			t.Fatal(err)
		}
		if got, err := ReadLabel(t.Context(), host, pool, l.Name()); err != nil || !reflect.DeepEqual(*got, l) {
			t.Errorf("wrote %+v, read %+v, %v", l, got, err)
		}
	}
	later, grown, renamed := snapshot, volume, volume
	later.At = at.Add(time.Hour)
	grown.Bytes, grown.Instance, grown.Host = 1<<30, "instance.a", "host.b"
	renamed.Address = "volume.w"
	var st state.State
	if SnapshotLabel(st, &snapshot).Name() != SnapshotLabel(st, &later).Name() ||
		VolumeLabel(st, &volume).Name() != VolumeLabel(st, &grown).Name() {
		t.Error("a label has another name though it says the same")
	}
	if VolumeLabel(st, &volume).Name() == VolumeLabel(st, &renamed).Name() {
		t.Error("a label has the same name and says something else")
	}
}
