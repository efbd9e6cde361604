package planner

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// fill sets the observed use of every host's pool.
func (w *testFleet) fill(pool state.PoolInventory) {
	for a, o := range w.obs.Hosts {
		pool.Path = "/p"
		o.Inventory.Pools = []state.PoolInventory{pool}
		w.recordHost(a)
	}
}

// wrote gives each instance disks that are observed to hold mib of data.
func (w *testFleet) wrote(mib int64) {
	w.obs.Written = map[string]int64{}
	for _, in := range w.st.Instances.All() {
		disks := []state.Disk{{Role: "root", Path: "/p/" + in.UUID, Format: "qcow2", Bytes: in.Size.DiskMiB << 20}}
		next := *in
		next.Disks, next.Generation = disks, in.Generation+1
		w.must(state.Command{Restore: &state.RecordFound{Instances: []state.Instance{next}}})
		w.domain(&next).Generation = next.Generation
		w.obs.Written[disks[0].Path] = mib
	}
}

// TestWhatOthersTakeIsNotPromised: trash, cached images and foreign disks count, at plan time and when an operation
// starts, and the refusal has the figures.
func TestWhatOthersTakeIsNotPromised(t *testing.T) {
	for _, tc := range []struct {
		pool    state.PoolInventory
		ratio   float64
		creates int
		says    string
	}{
		{state.PoolInventory{CapacityMiB: 4096}, 1, 4,
			"disk: wants 1024 MiB, 0 of 4096 left at ratio 1 in shared pool /p" +
				"; a higher disk_allocation_ratio allows more"},
		{state.PoolInventory{CapacityMiB: 4096, OtherMiB: 1500}, 1, 2,
			"disk: wants 1024 MiB, 548 of 2596 left at ratio 1 in shared pool /p; trash, " +
				"images and other files take 1500 MiB" +
				"; a higher disk_allocation_ratio allows more"},
		{state.PoolInventory{CapacityMiB: 4096, OtherMiB: 4000}, 4, 0,
			"disk: wants 1024 MiB, shared pool /p has 96 in all; trash, images and other files take 4000 MiB"},
		{state.PoolInventory{CapacityMiB: 4096, OtherMiB: 1024}, 2, 6, ""},
		{state.PoolInventory{CapacityMiB: 4096, WrittenMiB: 4000}, 4, 4,
			"disk: wants 1024 MiB, 288 of 4384 left at ratio 4 in shared pool /p" +
				"; a higher disk_allocation_ratio allows more"},
	} {
		s := fleetSpec(2, many("web", "small", 6)...)
		s.Scheduler.Ratios.Disk = tc.ratio
		w := newTestFleet(t, s)
		w.fill(tc.pool)
		p := w.approve(s, plan.Options{})
		says := ""
		if len(p.Unplaced) > 0 {
			says = p.Unplaced[0].Placement.Nearest.Message
		}
		if p.Summary.Create != tc.creates || says != tc.says {
			t.Errorf("%+v at %g: %d created, %q; want %d, %q",
				tc.pool, tc.ratio, p.Summary.Create, says, tc.creates, tc.says)
		}
		w.run() // Start agrees
		if n := w.st.Instances.Len(); n != tc.creates {
			t.Errorf("%+v at %g: %d instances, want %d", tc.pool, tc.ratio, n, tc.creates)
		}
	}
}

// TestTrashKeepsItsSpace: a terminated instance's data stays in the pool, so its space isn't allocated again.
func TestTrashKeepsItsSpace(t *testing.T) {
	for _, tc := range []struct {
		written int64
		creates int
	}{{0, 3}, {300, 2}, {1024, 0}} {
		s := fleetSpec(2, many("web", "small", 4)...)
		w := newTestFleet(t, s)
		w.resize(4096)
		w.converge(s)
		w.wrote(tc.written)
		next := edit(s, func(s *spec.Spec) {
			s.Instances = slices.Concat(s.Instances[:1], many("late", "small", 3))
			for i := range s.Instances[1:] {
				s.Instances[1+i].NICs = []spec.NIC{{Network: "network.n", Name: "other"}} // not a rename
			}
		})
		if p := w.plan(next, plan.Options{}); p.Summary.Terminate != 3 || p.Summary.Create != tc.creates {
			t.Errorf("%d MiB written: %+v, want %d created; %+v", tc.written, p.Summary, tc.creates, p.Errors)
		}
	}
}

// TestWhatIsWrittenDecidesNoPlace: guests write all the time. A plan that replaces one has to be the same a moment
// later, as long as everything fits.
func TestWhatIsWrittenDecidesNoPlace(t *testing.T) {
	s := fleetSpec(3, many("web", "small", 3)...)
	s.Pools[0].Shared = false
	s.Scheduler.Multipliers = map[string]float64{"disk": 1, "ram": 0, "cpu": 0}
	w := newTestFleet(t, s)
	w.converge(s)
	next := edit(s, func(s *spec.Spec) {
		s.Instances = slices.Concat(s.Instances[:2], many("late", "small", 1))
		s.Instances[2].NICs = []spec.NIC{{Network: "network.n", Name: "other"}} // not a rename
	})
	var hosts []string
	for _, mib := range []int64{0, 1024} {
		w.wrote(mib)
		for a, o := range w.obs.Hosts { // each host reports its own local pool
			o.Written = w.obs.Written
			w.recordHost(a)
		}
		p := w.plan(next, plan.Options{})
		if p.Summary.Terminate != 1 || p.Summary.Create != 1 {
			t.Fatalf("%+v %+v", p.Summary, p.Errors)
		}
		for _, op := range p.Operations {
			if op.Action == state.Create {
				hosts = append(hosts, string(op.To))
			}
		}
	}
	if hosts[0] != hosts[1] {
		t.Errorf("it goes to %s, and to %s once the one before has written", hosts[0], hosts[1])
	}
}

// TestNoCoresLeft: a host that keeps all of its cores for itself takes nothing; one that reports none passes, as in
// Nova.
func TestNoCoresLeft(t *testing.T) {
	for reserved, want := range map[int]int{7: 1, 8: 0, 9: 0} {
		s := fleetSpec(1, inst("a", "small"))
		s.Hosts[0].ReservedCPUs = reserved
		if p := newTestFleet(t, s).plan(s, plan.Options{}); p.Summary.Create != want ||
			want == 0 && !strings.Contains(p.Unplaced[0].Reason.Message, "1 unreachable or out of service") {
			t.Errorf("%d of 8 cores are reserved: %+v %+v", reserved, p.Summary, p.Unplaced)
		}
	}
	s := fleetSpec(1, inst("a", "small"))
	w := newTestFleet(t, s)
	w.obs.Hosts["host.h1"].Inventory.VCPUs = 0
	if p := w.plan(s, plan.Options{}); p.Summary.Create != 1 {
		t.Errorf("a host that reports no cores: %+v", p.Unplaced)
	}
}

// wroteLocally is like wrote, for local pools.
func (w *testFleet) wroteLocally(mib int64) {
	w.wrote(mib)
	for a, o := range w.obs.Hosts {
		o.Written = w.obs.Written
		w.recordHost(a)
	}
}

// TestSourceKeepsItsSpace: the space of files that a cold migration keeps at its source isn't allocated again.
func TestSourceKeepsItsSpace(t *testing.T) {
	for _, tc := range []struct {
		written int64
		creates int
	}{{0, 1}, {1024, 0}} {
		s := imageFleet(2, false, inst("a", "small"))
		s.Instances[0].Host, s.Instances[0].State = "host.h1", spec.Stopped
		s.Instances[0].Resize = &spec.Resize{Confirm: spec.ConfirmManual, Window: time.Hour}
		w := newTestFleet(t, s)
		w.resize(1024)
		w.converge(s)
		w.wroteLocally(tc.written)
		p := w.plan(edit(s, func(s *spec.Spec) {
			b := inst("b", "small")
			b.Pool, b.Host = "pool.p", "host.h1"
			s.Instances[0].Host = "host.h2"
			s.Instances = append(s.Instances, b)
		}), plan.Options{})
		if p.Summary.Create != tc.creates {
			t.Errorf("%d MiB written: %+v, want %d created", tc.written, p.Summary, tc.creates)
		}
	}
}

// TestKeptCopiesKeepTheirSpace: terminating an instance with an unconfirmed resize also moves its pre-resize copies to
// the trash.
func TestKeptCopiesKeepTheirSpace(t *testing.T) {
	w, s := unconfirmedResize(t, spec.RevertResize)
	w.resize(2048)
	w.wroteLocally(1024)
	w.obs.Hosts["host.h1"].Written["/p/kept.qcow2"] = 1024
	p := w.plan(edit(s, func(s *spec.Spec) {
		b := inst("b", "small")
		b.Pool, b.Host, b.NICs[0].Name = "pool.p", "host.h1", "other" // not a rename
		s.Instances = []spec.Instance{b}
	}), plan.Options{})
	if p.Summary.Terminate != 1 || p.Summary.Create != 0 {
		t.Errorf("%+v %+v", p.Summary, p.Errors)
	}
}
