package state

import (
	"testing"

	"github.com/novaplan/novaplan/spec"
)

// TestRestoreOfWhatIsInPools: snapshots and shelved instances that were found are recorded, a shelved one in place of
// the older instance on a host, and never in place of a newer one.
func TestRestoreOfWhatIsInPools(t *testing.T) {
	m := machineWithSpec(t, fleet(2, 1))
	image := []DiskImage{{Disk: Disk{Role: "root", Path: "/p/image"}}}
	shelved := func(uuid string, generation uint64) Command {
		return Command{
			Restore: &RecordFound{
				Shelved: []Shelved{
					{Instance: Instance{Address: web0, UUID: uuid, Incarnation: 1, Generation: generation}, Host: h0,
						Images: image},
				},
			},
		}
	}
	placed := func(generation uint64) Command {
		return Command{
			Restore: &RecordFound{
				Instances: []Instance{
					{Address: web0, UUID: "u", Incarnation: 1, Generation: generation, Host: h0, Size: small},
				},
			},
		}
	}
	snapshot := func(file string) Command {
		return Command{
			Restore: &RecordFound{Snapshots: []DiskSnapshot{{Address: "snapshot.s", Host: h0, Disk: Disk{Path: file}}}},
		}
	}
	m.mustRefuse(Invalid, Command{
		Restore: &RecordFound{Shelved: []Shelved{{Instance: Instance{Address: web0, UUID: "u"}, Host: h0}}},
	})
	m.must(placed(3))
	m.mustRefuse(Invalid, shelved("u", 2))
	m.mustRefuse(Invalid, shelved("twin", 9))
	m.must(shelved("u", 3))
	h, _ := m.st.Hosts.Get(string(h0))
	if lives, _ := m.st.Lives.Get(string(web0)); m.st.Instances.Len() != 0 || m.st.Shelved.Len() != 1 || lives != 1 ||
		h.Used != (Usage{}) {
		t.Errorf("%d on hosts, %d shelved, %d lives, %+v used", m.st.Instances.Len(), m.st.Shelved.Len(), lives, h.Used)
	}
	m.must(placed(4))
	if kept, ok := m.st.Trash.Get("u@g3"); m.st.Instances.Len() != 1 || m.st.Shelved.Len() != 0 || !ok ||
		kept.Disks[0].Path != "/p/image" {
		t.Errorf("%d on hosts, %d shelved, its images: %+v", m.st.Instances.Len(), m.st.Shelved.Len(), kept)
	}
	m.must(snapshot("/p/s"))
	m.must(snapshot("/p/s"))
	m.mustRefuse(Invalid, snapshot("/p/other"))
	if s, ok := m.st.Snapshots.Get("snapshot.s"); !ok || s.Address != spec.Address("snapshot.s") {
		t.Errorf("%+v", s)
	}
}
