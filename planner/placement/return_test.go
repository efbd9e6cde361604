package placement

import (
	"fmt"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// trashedFleet returns hosts with so many GiB of memory, whose pool is filled by 2 GiB of trash.
func trashedFleet(pool state.Pool, memory ...int64) *Index {
	var hosts []*Host
	for i, gib := range memory {
		hosts = append(hosts, &Host{
			Address: spec.Address(fmt.Sprint("host.h", i+1)),
			Pools:   []Pool{{Path: pool.Dir(), Shared: pool.Shared, Room: state.Room{SizeMiB: 2048, OtherMiB: 2048}}},
			Limits: state.Effective{
				VCPUs: 8, MemoryMiB: gib << 10, Ratios: spec.Ratios{CPU: 1, RAM: 1, Disk: 1},
				MaxIOOps: 8, MaxInstances: 50,
			},
		})
	}
	return NewIndex(New(spec.Scheduler{}), NewFleet(hosts, make([]state.Usage, len(hosts))))
}

// returning returns requests with so many GiB of memory, each for 1 GiB of the trash.
func returning(pool state.Pool, memory ...int64) (rs []*Request) {
	for k, gib := range memory {
		rs = append(rs, &Request{
			Instance: spec.Address(fmt.Sprint("instance.g", k)), Pool: pool, Returns: true,
			Size: state.Size{VCPUs: 1, MemoryMiB: gib << 10, DiskMiB: 1024},
		})
	}
	return rs
}

func TestSearchLetsReturnsUseTheirTrash(t *testing.T) {
	for _, pool := range []state.Pool{{Path: "/p"}, {Path: "/s", Shared: true}} {
		found := trashedFleet(pool, 2, 1).Search(returning(pool, 1, 2), NewBudget(SearchWork))
		if found.Outcome != Found || found.Steps == 0 {
			t.Errorf("%s: %+v", pool.Path, found)
		}
	}
}

func TestIndexSeesReturnsFillSharedPool(t *testing.T) {
	pool := state.Pool{Path: "/s", Shared: true}
	if hosts := trashedFleet(pool, 4, 4, 4).PickEach(returning(pool, 1, 1, 1)); hosts[1] < 0 || hosts[2] >= 0 {
		t.Errorf("the pool has room for two, but the hosts are %v", hosts)
	}
}
