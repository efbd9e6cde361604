package firstspec

import (
	"math"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/observe/discover"
)

// The first of two hosts has a guest with one disk, and both have 200 GiB free.
func TestDiskRatiosAllowADrain(t *testing.T) {
	for name, tc := range map[string]struct {
		size, written int64 // GiB
		shared        bool
		want          [2]float64
	}{
		"sparse":        {4100, 100, false, [2]float64{20, 40}},
		"shared":        {4100, 100, true, [2]float64{20, 20}},
		"small":         {100, 0, false, [2]float64{0.5, 0.5}},
		"too much data": {700, 300, false, [2]float64{2, 0}},
	} {
		fleet, folder := &discover.Fleet{Hosts: []*discover.Host{{}, {}}}, &discover.Folder{Path: "/p"}
		for _, h := range fleet.Hosts {
			folder.Views = append(folder.Views,
				&discover.View{Host: h, Size: hypervisor.PoolInfo{Capacity: 500 << 30, Available: 200 << 30}})
		}
		if !tc.shared {
			folder.Views[1].Storage = 1
		}
		folder.Views[0].Files = []hypervisor.FoundFile{{Volume: hypervisor.Volume{Name: "a", Allocated: tc.written << 30}}}
		folder.Guests = []*discover.Guest{{Host: fleet.Hosts[0],
			Found: hypervisor.Found{Disks: []hypervisor.FoundDisk{{Path: "/p/a", Bytes: tc.size << 30}}}}}
		fleet.Folders = []*discover.Folder{folder}
		for i, got := range fitDiskRatios(fleet) {
			var written text
			if got.write(&written); math.Abs(got.least-tc.want[i]) > 1e-9 || (written.Len() > 0) != (tc.want[i] > 1) {
				t.Errorf("%s, host %d: %g, want %g; it writes %q", name, i, got.least, tc.want[i], written.String())
			}
		}
	}
}
