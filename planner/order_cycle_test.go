package planner

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/property"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// TestCirclesInAnyOrder pins guests of full hosts to random other hosts while adding new ones, so that cycles must be
// broken through third hosts. Every start order that the graph allows must pass the record's capacity check.
func TestCirclesInAnyOrder(t *testing.T) {
	tier.Of(t, tier.CI, tier.All)
	hops := 0
	fits := func(r *rapid.T) {
		s := fleetSpec(rapid.IntRange(3, 6).Draw(r, "hosts"))
		s.Flavors = append(s.Flavors, spec.Flavor{Address: "flavor.mid", Name: "mid", VCPUs: 2, RAM: 6144, Disk: 2048})
		s.Migration = spec.Migration{ParallelPerHost: 9}
		s.Groups = []spec.ServerGroup{{Address: "server_group.apart", Name: "apart", Policy: spec.AntiAffinity}}
		s.Pools[0].Shared = rapid.Bool().Draw(r, "shared")
		s.Groups = append(s.Groups, spec.ServerGroup{
			Address: "server_group.together", Name: "together", Policy: spec.Affinity, SplitWhileMoving: true,
		})
		for n := range rapid.IntRange(2, 9).Draw(r, "guests") {
			s.Instances = append(s.Instances, randomGuest(r, s, fmt.Sprintf("a%d", n)))
		}
		w := newTestFleet(r, s)
		w.resize(rapid.SampledFrom([]int64{1 << 20, 12 << 10, 6 << 10, 4 << 10}).Draw(r, "pool"))
		w.approve(s, plan.Options{})
		w.runAtRandom(r, forever)
		for round := range 3 {
			s = edit(s, func(s *spec.Spec) {
				for i := range s.Instances {
					if rapid.IntRange(0, 2).Draw(r, "moves") > 0 {
						s.Instances[i].Host = randomHost(r, s)
					}
				}
				for n := range rapid.IntRange(0, 3).Draw(r, "new") {
					in := randomGuest(r, s, fmt.Sprintf("b%d-%d", round, n))
					if len(s.Instances) > 0 && rapid.Bool().Draw(r, "depends") {
						in.DependsOn = []spec.Address{
							s.Instances[rapid.IntRange(0, len(s.Instances)-1).Draw(r, "on")].Address,
						}
					}
					s.Instances = append(s.Instances, in)
				}
			})
			for _, op := range w.approve(s, plan.Options{}).Operations {
				if op.Reason.Code == plan.ReasonHop {
					hops++
				}
			}
			w.runAtRandom(r, rapid.SampledFrom([]int{forever, 0, 1, 3, 5}).Draw(r, "steps"))
		}
		w.runAtRandom(r, forever)
	}
	for round := 0; round < 10 && hops == 0; round++ { // Hops are rare enough for a round to have none.
		property.Check(t, fits)
	}
	if hops == 0 && !testing.Short() { // a few tries may have none
		t.Error("nothing made a hop: the test tests nothing")
	}
}

func randomGuest(r *rapid.T, s *spec.Spec, name string) spec.Instance {
	in := inst(name, rapid.SampledFrom([]string{"small", "mid", "big"}).Draw(r, "flavor"))
	in.Group = rapid.SampledFrom([]spec.Address{"", "", "server_group.together", "server_group.apart"}).Draw(r, "group")
	in.Host, in.Keypair = randomHost(r, s), spec.NewAddress("keypair", name)
	return in
}

func randomHost(r *rapid.T, s *spec.Spec) spec.Address {
	return s.Hosts[rapid.IntRange(0, len(s.Hosts)-1).Draw(r, "host")].Address
}

// TestTwoHopsOverOneHost: two cycles share one third host with room for one guest. The second guest waits until the
// first has left it.
func TestTwoHopsOverOneHost(t *testing.T) {
	s := fleetSpec(5, inst("a", "big"), inst("b", "big"), inst("c", "big"), inst("d", "big"))
	pin := func(s *spec.Spec, hosts ...spec.Address) {
		for i := range s.Instances {
			s.Instances[i].Host = hosts[i]
		}
	}
	pin(s, "host.h1", "host.h2", "host.h3", "host.h4")
	w := newTestFleet(t, s)
	w.converge(s)
	w.approve(edit(s, func(s *spec.Spec) { pin(s, "host.h2", "host.h1", "host.h4", "host.h3") }), plan.Options{})
	var visits, leaves []*state.Operation
	for _, id := range w.pending() {
		switch op, _ := w.st.Operations.Get(id); spec.Address("host.h5") {
		case op.To:
			visits = append(visits, op)
		case op.From:
			leaves = append(leaves, op)
		}
	}
	if len(visits) != 2 || len(leaves) != 2 {
		t.Fatalf("%d visits to the third host, want 2", len(visits))
	}
	for k, v := range visits {
		if other := leaves[1-k]; slices.Contains(v.After, other.ID) && visits[1-k].Instance == other.Instance {
			return
		}
	}
	t.Errorf("nothing keeps one from coming before the other has left: %+v %+v", visits[0], visits[1])
}
