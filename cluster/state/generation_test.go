package state

import (
	"testing"
	"time"
)

// A failed migration may have stamped a domain with the next generation, and a failed return with one for each host.
// The stored disks must get a higher one, and the guest that comes back the one after that.
func TestGenerationsAreNotUsedAgain(t *testing.T) {
	for kind, leave := range map[Kind]Action{Unshelve: Shelve, Undelete: Terminate} {
		t.Run(string(kind), func(t *testing.T) {
			m := machineWithSpec(t, fleet(2, 1))
			m.must(Command{RaiseLevel: &RaiseLevel{Level: levelTeams}})
			create := createOp("1", web0, h0)
			create.Build.TrashRetention = time.Hour
			in := m.begin(create)
			in.Disks = []Disk{{Role: "root", Path: "/p/root", Format: "qcow2"}}
			m.must(Command{Finish: &Finish{Operation: "1", Epoch: 1, Build: &in}})
			m.begin(Operation{ID: "move", Action: Migrate, Kind: Cold, Instance: web0, From: h0, To: h1})
			m.must(finish("move", "no answer"))
			m.begin(actionOp("2", leave, web0))
			m.must(Command{Finish: &Finish{Operation: "2", Epoch: 1, Images: []DiskImage{{Disk: Disk{Path: "/p/i"}}}}})

			back := Operation{ID: "3", Action: Create, Kind: kind, Instance: web0, To: h0, Build: &in}
			first := m.begin(back).Generation
			if first != in.Generation+3 {
				t.Errorf("generation %d follows the migration's %d", first, in.Generation+1)
			}
			m.must(Command{Retarget: &Retarget{Operation: "3", Epoch: 1, To: h1}})
			m.must(finish("3", "no host took it"))
			back.ID = "4"
			if next := m.begin(back).Generation; next != first+3 {
				t.Errorf("generation %d follows %d and %d", next, first, first+1)
			}
		})
	}
}

// The host that a migration has tried first may hold a domain with the same generation as the guest.
func TestShelvedImagesAreNewerThanEveryTriedHost(t *testing.T) {
	m := machineWithSpec(t, fleet(3, 1))
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelTeams}})
	m.begin(createOp("1", web0, h0))
	m.must(finish("1", ""))
	m.begin(Operation{ID: "2", Action: Migrate, Kind: Cold, Instance: web0, From: h0, To: h1})
	m.must(Command{Retarget: &Retarget{Operation: "2", Epoch: 1, To: h2}})
	m.must(finish("2", ""))
	moved := m.begin(actionOp("3", Shelve, web0))
	m.must(Command{Finish: &Finish{Operation: "3", Epoch: 1, Images: []DiskImage{{Disk: Disk{Path: "/p/i"}}}}})
	if s, _ := m.st.Shelved.Get(string(web0)); s.Instance.Generation <= moved.Generation {
		t.Errorf("the images have generation %d, and the migration had %d", s.Instance.Generation, moved.Generation)
	}
}

// begin approves and starts an operation, and returns its instance.
func (m *machine) begin(op Operation) Instance {
	c := m.approval(nil, op)
	c.Approve.Request = op.ID
	m.must(c)
	m.must(start(op.ID))
	in, _ := m.st.Instances.Get(string(op.Instance))
	return *in
}
