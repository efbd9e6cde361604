package planner

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

func TestMovesNeedNoRoomInASharedPool(t *testing.T) {
	for name, pool := range map[string]state.PoolInventory{
		"over-promised":       {CapacityMiB: 1500},
		"smaller than a disk": {CapacityMiB: 500},
		"full":                {CapacityMiB: 4096, WrittenMiB: 96, OtherMiB: 4000},
	} {
		t.Run(name, func(t *testing.T) {
			w, s := filledFleet(t, []int{2, 2, 2, 2}, nil, nil)
			w.fill(pool)
			if c := CapacityOf(w.st, w.obs, ""); len(c.Survival.Failing) > 0 || c.Flavors[0].Now != 0 {
				t.Errorf("capacity: %+v", c)
			}
			for _, o := range []plan.Options{{Lose: []spec.Address{"host.h1"}}, {Roll: &plan.RollOptions{}}} {
				if p := Compute(w.st, w.obs, w.now(), o); len(p.Errors)+len(p.Unplaced) > 0 {
					t.Errorf("%+v: %v", o, messagesOf(p))
				}
			}
			if p := w.plan(withNew(s, 2), plan.Options{MakeRoom: true}); len(p.Operations) > 0 {
				t.Errorf("guests that move aside free nothing of the pool: %+v", p.Operations)
			}
			if p := w.maintain(plan.Options{Rebalance: &spec.Rebalance{}}); p.Summary.Live != 2 {
				t.Errorf("rebalance: %+v", p.Summary)
			}
			w.run()
			w.converge(edit(drain(s, "h1", spec.ModeDrain), func(s *spec.Spec) {
				s.Instances[3].Flavor = "flavor.g4"
			}))
			if left := w.st.Residents("host.h1"); len(left) > 0 {
				t.Errorf("%v stay on the drained host", left)
			}
		})
	}
}

// Two guests with local disks of 1024 MiB move to a pool of 500 MiB.
func TestThinLocalDisksMoveIfTheirDataFits(t *testing.T) {
	for _, tc := range []struct {
		ratio   float64
		written int64
		refusal string
	}{
		{5, 240, ""},
		{1, 240, "disk_allocation_ratio"},
		{5, 256, "its disks hold about 256 MiB, and pool /p has 244 free"},
	} {
		s := fleetSpec(2, many("web", "small", 2)...)
		s.Pools[0].Shared, s.Scheduler.Ratios.Disk = false, tc.ratio
		w := newTestFleet(t, s)
		w.converge(drain(s, "h2", spec.ModeDrain))
		w.wrote(tc.written)
		w.obs.Hosts["host.h1"].Written = w.obs.Written
		w.fill(state.PoolInventory{CapacityMiB: 500})
		s = drain(s, "h1", spec.ModeDrain)
		if tc.refusal == "" {
			if w.converge(s); len(w.st.Residents("host.h2")) != 2 {
				t.Errorf("%+v: the guests have not moved", tc)
			}
		} else if p := w.plan(s, plan.Options{}); len(p.Unplaced) == 0 ||
			!strings.Contains(p.Unplaced[0].Placement.Nearest.Message, tc.refusal) {
			t.Errorf("%+v: %v", tc, messagesOf(p))
		}
	}
}

func TestDrainChoosesAHostOnWhichAVolumeCanGrow(t *testing.T) {
	s := fleetSpec(3, inst("db", "small"))
	s.Pools[0].Shared, s.Scheduler.Multipliers = false, map[string]float64{"disk": 0}
	s.Volumes = []spec.Volume{{Address: "volume.v", Name: "v", Size: 1024}}
	s.Instances[0].Attach = []spec.Attach{{Volume: "volume.v"}}
	w := newTestFleet(t, s)
	w.obs.Hosts["host.h2"].Inventory.Pools = []state.PoolInventory{{Path: "/p", CapacityMiB: 2048}}
	w.recordHost("host.h2")
	w.converge(s)
	p := w.plan(edit(drain(s, "h1", spec.ModeDrain), func(s *spec.Spec) {
		s.Volumes = []spec.Volume{{Address: "volume.v", Name: "v", Size: 2048}}
	}), plan.Options{})
	if len(p.Operations) != 2 || p.Operations[0].To != "host.h3" {
		t.Errorf("%+v %s", p.Operations, messagesOf(p))
	}
}
