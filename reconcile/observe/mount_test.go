package observe

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// TestEvidence: a pool is used only if its storage is known to be present, never if its directory may be an unmounted
// mount point.
func TestEvidence(t *testing.T) {
	const system, disk = 250 << 10, 4 << 20 // MiB: the host's own disk, and one that is mounted
	folder, mounts := &hypervisor.InactivePool{Name: "default"}, &hypervisor.InactivePool{Name: "nfs", Mounts: true}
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
		seen  mountEvidence
		doubt string // expected substring; empty for no doubt
	}{
		{"active and never seen before", mountEvidence{size: system, root: system}, ""},
		{"active, as always", mountEvidence{size: disk, before: was(disk), recordedFiles: ours}, ""},
		{"active, its mount gone", mountEvidence{size: system, root: system, before: was(disk), recordedFiles: ours},
			"none of the 2 recorded files is there"},
		{"active, its dataset gone from a root on ZFS",
			mountEvidence{size: system, root: system - 9, before: was(disk), recordedFiles: ours}, "isn't mounted"},
		{"active, its disk replaced",
			mountEvidence{size: 2 * disk, root: system, before: was(disk), recordedFiles: ours}, ""},
		{"active, and the system disk grew", mountEvidence{
			size: 2 * system, root: 2 * system, before: was(system), recordedFiles: ours,
			files: files("np-1-root-0.qcow2"),
		}, ""},
		{"active, its files deleted",
			mountEvidence{size: system, root: system, before: was(system), recordedFiles: ours}, ""},
		{"active, a size that wanders", mountEvidence{
			size: system - 100, root: system - 100, before: was(system), recordedFiles: ours,
			files: files("np-1-root-0.qcow2"),
		}, ""},

		{"inactive, with our disks", mountEvidence{
			idle: folder, size: system, root: system, recordedFiles: ours, files: files("np-2-root-0.qcow2"),
		}, ""},
		{"inactive, without them", mountEvidence{idle: folder, size: system, root: system, recordedFiles: ours},
			"none of the 2 recorded files"},
		{"inactive, without them, somebody's there",
			mountEvidence{idle: folder, size: system, root: system, recordedFiles: ours,
				files: files("old.iso")}, "none of the 2 recorded files"},
		{"inactive and empty, as large as ever",
			mountEvidence{idle: folder, size: system, root: system, before: was(system)}, ""},
		{"inactive and empty, smaller than ever",
			mountEvidence{idle: folder, size: system, root: system, before: was(disk)},
			"its folder is empty"},
		{"inactive, and another's files where a disk was", mountEvidence{idle: folder, size: system, root: system,
			before: was(disk), files: files("old.iso")}, "which it wasn't"},
		{"inactive and new, with files",
			mountEvidence{idle: folder, size: system, root: system, files: files("debian.iso")},
			""},
		{"inactive and new, empty, on a mount", mountEvidence{idle: folder, size: disk, root: system}, ""},
		{"inactive and new, empty, on the system disk", mountEvidence{idle: folder, size: system, root: system},
			"its folder is empty"},
		{"inactive, its folder gone", mountEvidence{idle: folder, root: system, before: was(disk)},
			"its folder is missing"},
		{"inactive, one that mounts", mountEvidence{idle: mounts, before: was(disk)}, ""},
		{"inactive, one that mounts and nobody knows", mountEvidence{idle: mounts},
			"its size shows only once it is started"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			if got := test.seen.reasonForDoubt(); (got == "") != (test.doubt == "") ||
				!strings.Contains(got, test.doubt) {
				t.Errorf("in doubt because %q, want %q", got, test.doubt)
			}
		})
	}
}

// A dataset's size follows the writes of its neighbours, and the record must not follow each of them.
func TestWanderingSizeIsRecordedOnlyIfItMatters(t *testing.T) {
	dataset := func(free int64) state.PoolInventory {
		return state.PoolInventory{CapacityMiB: 100<<10 + free, AvailableMiB: free, WrittenMiB: 100 << 10}
	}
	for _, c := range []struct{ recorded, seen, want int64 }{
		{500 << 10, 500<<10 - 30, 500 << 10}, {500 << 10, 498 << 10, 498 << 10}, {900, 870, 870},
	} {
		if got := suppressJitter(new(dataset(c.recorded)), dataset(c.seen)); got != dataset(c.want) {
			t.Errorf("%+v: %+v", c, got)
		}
	}
}

func TestFirstWritesAreRecorded(t *testing.T) {
	empty := state.PoolInventory{CapacityMiB: 500 << 10, AvailableMiB: 500 << 10}
	used := state.PoolInventory{CapacityMiB: 500 << 10, AvailableMiB: 500<<10 - 9, WrittenMiB: 9}
	if got := suppressJitter(&empty, used); got != used {
		t.Errorf("got %+v", got)
	}
	pool := observedPool{pool: &spec.Pool{}, listed: true}
	pool.info.Capacity, pool.info.Available, pool.files.bytes = 1<<30, 1<<29, 4096
	if got := pool.inventory(nil); got.WrittenMiB != 1 {
		t.Errorf("4 KiB pass for %d MiB", got.WrittenMiB)
	}
}
