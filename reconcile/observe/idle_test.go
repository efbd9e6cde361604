package observe

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// TestEvidence: a pool is used when its storage is known to be there, and never when its folder may be what lies under
// a missing mount.
func TestEvidence(t *testing.T) {
	const system, disk = 250 << 10, 4 << 20 // MiB: the host's own disk, and one that is mounted
	folder, mounts := &hypervisor.IdlePool{Name: "default"}, &hypervisor.IdlePool{Name: "nfs", Mounts: true}
	was := func(size int64) *state.PoolInventory { return &state.PoolInventory{CapacityMiB: size} }
	ours := map[string]bool{"np-1-root-0.qcow2": true, "np-2-root-0.qcow2": true}
	files := func(names ...string) (all []hypervisor.Volume) {
		for _, name := range names {
			all = append(all, hypervisor.Volume{Name: name})
		}
		return all
	}
	tests := []struct {
		name  string
		seen  evidence
		doubt string // a part of it, "" for none
	}{
		{"active and never seen before", evidence{size: system, root: system}, ""},
		{"active, as always", evidence{size: disk, before: was(disk), ours: ours}, ""},
		{"active, its mount gone", evidence{size: system, root: system, before: was(disk), ours: ours},
			"none of the 2 files that the record has there is there"},
		{"active, its disk replaced", evidence{size: 2 * disk, root: system, before: was(disk), ours: ours}, ""},
		{"active, and the system disk grew", evidence{
			size: 2 * system, root: 2 * system, before: was(system), ours: ours, files: files("np-1-root-0.qcow2"),
		}, ""},
		{"active, its files deleted", evidence{size: system, root: system, before: was(system), ours: ours}, ""},
		{"active, a size that wanders", evidence{
			size: system - 100, root: system - 100, before: was(system), ours: ours, files: files("np-1-root-0.qcow2"),
		}, ""},

		{"inactive, with our disks", evidence{
			idle: folder, size: system, root: system, ours: ours, files: files("np-2-root-0.qcow2"),
		}, ""},
		{"inactive, without them", evidence{idle: folder, size: system, root: system, ours: ours},
			"none of the 2 files"},
		{"inactive, without them, somebody's there", evidence{idle: folder, size: system, root: system, ours: ours,
			files: files("old.iso")}, "none of the 2 files"},
		{"inactive and empty, as large as ever",
			evidence{idle: folder, size: system, root: system, before: was(system)}, ""},
		{"inactive and empty, smaller than ever", evidence{idle: folder, size: system, root: system, before: was(disk)},
			"its folder is empty"},
		{"inactive, and another's files where a disk was", evidence{idle: folder, size: system, root: system,
			before: was(disk), files: files("old.iso")}, "which it wasn't"},
		{"inactive and new, with files", evidence{idle: folder, size: system, root: system, files: files("debian.iso")},
			""},
		{"inactive and new, empty, on a mount", evidence{idle: folder, size: disk, root: system}, ""},
		{"inactive and new, empty, on the system disk", evidence{idle: folder, size: system, root: system},
			"its folder is empty"},
		{"inactive, its folder gone", evidence{idle: folder, root: system, before: was(disk)}, "its folder is missing"},
		{"inactive, one that mounts", evidence{idle: mounts, before: was(disk)}, ""},
		{"inactive, one that mounts and nobody knows", evidence{idle: mounts},
			"its size shows only once it is started"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			if got := test.seen.doubt(); (got == "") != (test.doubt == "") || !strings.Contains(got, test.doubt) {
				t.Errorf("in doubt because %q, want %q", got, test.doubt)
			}
		})
	}
}
