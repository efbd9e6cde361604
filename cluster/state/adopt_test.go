package state

import (
	"testing"

	"github.com/novaplan/novaplan/spec"
)

const adoptedUUID = "0a0a0a0a-0000-4000-8000-000000000001"

func adoptOp(id string) Operation {
	const old = "instance.old"
	return Operation{ID: id, Action: Adopt, Instance: old, To: h0, Build: &Instance{
		Address: old, UUID: adoptedUUID, Domain: "old", Size: Size{VCPUs: 64, MemoryMiB: 1 << 30, DiskMiB: 1},
		Pool: Pool{Path: "/vms"}, Found: &Found{Document: []byte("xml"), Digest: "one"},
		Disks: []Disk{
			{Role: "root", Path: "/vms/old.qcow2", Format: "qcow2", Found: true},
			{Role: DiskData, Path: "/iso/a.iso", Format: "raw", Pool: Pool{Path: "/iso"}, Found: true, Borrowed: true},
		},
	}}
}

// exerciseAdoption adopts a guest that is too large for its host, follows an external snapshot, and terminates it.
func exerciseAdoption(t *testing.T) *machine {
	s := fleet(2, 0)
	m := machineWithSpec(t, s)
	refresh := Refresh{Instance: "instance.old", UUID: adoptedUUID, Generation: 1, Found: Found{Digest: "two"},
		Disks: []Disk{
			{Role: "root", Path: "/snaps/old.1", Format: "qcow2", Found: true},
			{Role: DiskData, Path: "/iso/a.iso", Format: "raw", Found: true, Borrowed: true},
		}}
	m.mustRefuse(NotReady, m.approval(s, adoptOp("2-1")))
	m.mustRefuse(NotReady, Command{Refresh: &refresh})
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelAdoption}})
	s.Instances = []spec.Instance{{Address: "instance.old", Adopt: &spec.Adopt{UUID: adoptedUUID}}}

	approve := func(s *spec.Spec, ops ...Operation) {
		c := m.approval(s, ops...)
		c.Approve.Request = ops[0].ID
		m.must(c)
	}
	approve(s, adoptOp("2-1"))
	m.must(start("2-1"))
	m.must(finish("2-1", "it was changed"))
	if m.st.Instances.Len() > 0 || m.st.Trash.Len() > 0 {
		t.Errorf("a failed adoption leaves %d instances and %d in the trash", m.st.Instances.Len(), m.st.Trash.Len())
	}
	approve(s, adoptOp("3-1"), Operation{ID: "3-2", Action: Adopt, Kind: Again, Instance: "instance.old"})
	m.run("3-1")
	m.must(start("3-2"))
	m.must(Command{Refresh: &refresh})
	m.must(finish("3-2", "its host is gone"))
	outdated := refresh
	outdated.Generation = 0
	m.must(Command{Refresh: &outdated})
	if in, _ := m.st.Instances.Get("instance.old"); in == nil || in.Phase != Active || in.Found.Digest != "one" {
		t.Fatalf("after a look during an operation and an outdated one: %+v", in)
	}

	m.must(Command{Refresh: &refresh})
	approve(fleet(2, 0), Operation{ID: "4-1", Action: Terminate, Instance: "instance.old", From: h0})
	m.run("4-1")
	trash, _ := m.st.Trash.Get(adoptedUUID)
	if files := trash.Files(); len(files) != 1 || files[0].Path != "/snaps/old.1" || trash.Pool.Path != "/snaps" {
		t.Errorf("the trash would delete %+v in %+v", files, trash.Pool)
	}
	return m
}

func TestAdoption(t *testing.T) { exerciseAdoption(t) }
