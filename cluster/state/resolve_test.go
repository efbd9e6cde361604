package state

import (
	"testing"

	"github.com/novaplan/novaplan/spec"
)

func TestResolveEndsTheOperationAndTrashesTheRest(t *testing.T) {
	m := machineWithSpec(t, fleet(2, 1))
	m.approve(nil, createOp("1", web0, h0))
	m.run("1")
	m.approve(nil, migrateOp("2", web0, h0, h1))
	m.must(start("2"))
	old, _ := m.st.Instances.Get(string(web0))
	kept, other := *old, HostedDisk{h1, old.Pool, Disk{Role: "root", Path: "/other"}}
	kept.Generation, kept.Disks = old.Generation+2, []Disk{{Role: "root", Path: "/kept"}}
	c := &Resolve{Generation: old.Generation, Kept: kept, Litter: []HostedDisk{other, kept.Hosted(kept.Disks[0])}}
	m.st.Level = levelTeams
	m.mustRefuse(NotReady, Command{Resolve: c})
	m.st.Level = levelRealSize
	m.mustRefuse(WrongPhase, Command{Resolve: c}) // It doesn't know of the operation.
	c.Operation = "2"
	m.must(Command{Resolve: c})
	m.mustRefuse(WrongPhase, Command{Resolve: c})
	if in, _ := m.st.Instances.Get(string(web0)); in.Phase != Frozen || m.st.Busy(web0) != nil || m.st.Trash.Len() != 1 {
		t.Fatalf("%+v, with %d entries in the trash", in, m.st.Trash.Len())
	}
	for _, trash := range m.st.Trash.All() {
		if trash.Disks[0] != other.Disk || trash.Expires.Sub(trash.At) < spec.DefaultTrashRetention {
			t.Errorf("%+v", trash)
		}
	}
}
