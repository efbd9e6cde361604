package doctor

import (
	"context"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec/hardware"
)

// unpreparedHost has no hugetlbfs, a device without an IOMMU, and two that share a group.
type unpreparedHost struct{ domainHost }

func (*unpreparedHost) CheckHugePages(context.Context, int64) (string, error) {
	return "no hugetlbfs", nil
}

func (*unpreparedHost) ListDevices(context.Context) ([]hardware.Device, error) {
	return []hardware.Device{
		{Address: "0000:01:00.0", IOMMUGroup: hardware.Unknown}, {Address: "0000:02:00.0"}, {Address: "0000:02:00.1"},
	}, nil
}

func TestMissingHardwareIsNamed(t *testing.T) {
	c := newChecker(1)
	s := &c.Spec.Hosts[0]
	c.hosts = sameHost{host: &unpreparedHost{domainHost{
		domain: hypervisor.Domain{Name: "old", Power: hypervisor.PowerRunning},
	}}}
	c.infos[s.Address] = hypervisor.HostInfo{Topology: hardware.Simulate(4, 1024, hardware.Shape{Pages2M: 8}, s.Hardware)}
	s.Hardware = hardware.Config{
		DedicatedSet: []int{3, 4, 5}, ReservedPages: []hardware.ReservedPages{{SizeKiB: 2048, Count: 9}},
		DeviceSpecs: []hardware.DeviceSpec{{Address: "0000:01:00.0"}, {Address: "0000:02:00.0"}, {Vendor: "10de"}},
	}
	got := c.checkTopology(t.Context(), s)
	for i, want := range []string{
		"CPUs 4-5 are absent", "old may run", "fewer than 9", "no hugetlbfs", "no IOMMU", "with 0000:02:00.1", "matches no",
	} {
		if i >= len(got) || !strings.Contains(got[i].Detail, want) || got[i].Status == planner.CheckOK {
			t.Fatalf("check %d doesn't complain of %q: %+v", i, want, got)
		}
	}
}
