package planner

import (
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// twoTiers returns a fleet with room for a spec in which n instances of web depend on n of db.
func twoTiers(t *testing.T, n int) (*testFleet, *spec.Spec) {
	web, db := many("web", "small", n), many("db", "small", n)
	var on []spec.Address
	for i := range db {
		on, web[i].NICs, db[i].NICs = append(on, db[i].Address), nil, nil
	}
	for i := range web {
		web[i].DependsOn = on
	}
	s := fleetSpec(n/2, slices.Concat(web, db)...)
	return newTestFleet(t, s), s
}

func barriersOf(p *plan.Plan) (all []state.Operation) {
	return slices.DeleteFunc(slices.Clone(p.Operations), func(op state.Operation) bool {
		return op.Action != state.Barrier
	})
}

// checkTiers checks that each operation with an action on the later block comes after all n on the earlier one, and
// that the links are about as many as the operations.
func checkTiers(t *testing.T, p *plan.Plan, action state.Action, earlier, later string, n int) {
	t.Helper()
	links, seen := 0, 0
	awaited := map[string]map[spec.Address]bool{} // the instances of the earlier block, by operation
	for _, op := range p.Operations {
		links, awaited[op.ID] = links+len(op.After), map[spec.Address]bool{}
		for _, id := range op.After {
			for a := range awaited[id] {
				awaited[op.ID][a] = true
			}
		}
		switch {
		case op.Action != action:
		case op.Instance.Label() == earlier:
			awaited[op.ID][op.Instance] = true
		case op.Instance.Label() == later && len(awaited[op.ID]) == n:
			seen++
		}
	}
	if seen != n || links > 3*len(p.Operations) {
		t.Errorf("%s: %d of %d wait for all others; %d operations have %d links",
			action, seen, n, len(p.Operations), links)
	}
}

func TestDependsOnCostsTheSumOfTwoBlocks(t *testing.T) {
	for _, n := range []int{20, 80} {
		w, s := twoTiers(t, n)
		checkTiers(t, w.converge(s), state.Create, "db", "web", n)
		off := edit(s, func(s *spec.Spec) {
			for i := range s.Instances {
				s.Instances[i].State = spec.Stopped
			}
		})
		checkTiers(t, w.converge(off), state.Stop, "web", "db", n)
		checkTiers(t, w.converge(s), state.StartUp, "db", "web", n)
		checkTiers(t, w.plan(s, plan.Options{Destroy: true}), state.Terminate, "web", "db", n)
	}
}

func TestRestartsOfALargeBlockWaitThroughABarrier(t *testing.T) {
	w, s := twoTiers(t, 20)
	for i := range s.Instances[20:] {
		s.Instances[20+i].Ready = &spec.Ready{Agent: true}
	}
	w.converge(s)
	checkTiers(t, w.plan(edit(s, func(s *spec.Spec) {
		for i := range s.Instances {
			s.Instances[i].Flavor = "flavor.two"
		}
	}), plan.Options{}), state.Resize, "db", "web", 20)
}

func TestThePreviousLevelGetsTheSamePlanWithoutBarriers(t *testing.T) {
	w, s := twoTiers(t, 20)
	with := w.plan(s, plan.Options{})
	w.st.Level = state.Floor
	without := w.plan(s, plan.Options{})
	if len(barriersOf(with)) != 1 || len(barriersOf(without)) != 0 || with.Digest != without.Digest ||
		with.Summary != without.Summary {
		t.Errorf("barriers %v and %v, summaries %+v and %+v",
			barriersOf(with), barriersOf(without), with.Summary, without.Summary)
	}
	if w.st.CheckLevel(s, with.Operations) == nil || w.st.CheckLevel(s, without.Operations) != nil {
		t.Error("only the plan with a barrier needs the new level")
	}
	w.converge(s)
}

func TestABarrierPassesOnWhatEndsADependency(t *testing.T) {
	for name, end := range map[string]func(w *testFleet, id string){
		"failed": func(w *testFleet, id string) {
			w.start(id)
			w.must(state.Command{Finish: &state.Finish{Operation: id, Epoch: 1, Error: "no"}})
		},
		"cancelled": func(w *testFleet, id string) {
			w.must(state.Command{Cancel: &state.Cancel{Operations: []string{id}, Reason: state.CancelledByHand}})
		},
	} {
		w, s := twoTiers(t, 20)
		p := w.approve(s, plan.Options{})
		barrier := barriersOf(p)[0]
		for _, op := range p.Operations {
			if op.Action == state.ClaimHost {
				w.start(op.ID)
				w.finish(op.ID)
			}
		}
		if refused := w.start(barrier.ID); refused == nil || refused.Code != state.NotReady {
			t.Fatalf("the barrier was passed early: %v", refused)
		}
		end(w, barrier.After[3])
		w.run()
		for _, op := range w.st.Operations.All() {
			namesCause := strings.HasPrefix(op.Error, barrier.After[3]+", which it comes after")
			if op.Instance.Label() == "web" && (op.Phase != state.Cancelled || !namesCause) {
				t.Fatalf("%s: %s is %s: %s", name, op.Instance, op.Phase, op.Error)
			}
		}
		if n := w.st.Instances.Len(); n != 19 {
			t.Errorf("%s: %d instances", name, n)
		}
	}
}

func TestALaterPlanKeepsOrWithdrawsABarrier(t *testing.T) {
	w, s := twoTiers(t, 20)
	first := w.approve(s, plan.Options{})
	again := w.replan()
	if len(again.Operations)+len(again.Cancel) > 0 || again.Summary.Seconds != first.Summary.Seconds ||
		slices.ContainsFunc(again.Changes, func(ch plan.Change) bool { return ch.Address.Kind() == "barrier" }) {
		t.Errorf("while it is pending: %+v", again)
	}
	fewer := edit(s, func(s *spec.Spec) {
		s.Instances = s.Instances[:39]
		for i := range s.Instances[:20] {
			s.Instances[i].DependsOn = s.Instances[i].DependsOn[:19]
		}
	})
	p := w.approve(fewer, plan.Options{})
	if len(p.Cancel) != 22 { // the last of db, the barrier, and all of web
		t.Errorf("withdrawn: %v", p.Cancel)
	}
	w.run()
	w.checkConverged()

	w, s = twoTiers(t, 20)
	id := barriersOf(w.approve(s, plan.Options{}))[0].ID
	w.approve(edit(s, func(s *spec.Spec) { s.Instances = s.Instances[20:] }), plan.Options{})
	if op, _ := w.st.Operations.Get(id); op.Phase != state.Cancelled {
		t.Errorf("nothing waits for the barrier, and it is %s", op.Phase)
	}
}

func TestACycleInLargeBlocksCostsOneDependency(t *testing.T) {
	w, s := twoTiers(t, 20)
	w.converge(s)
	for _, in := range w.st.Instances.All() {
		w.domain(in).Power = observed.PowerOff
	}
	circle := edit(s, func(s *spec.Spec) { s.Instances[20].DependsOn = []spec.Address{"instance.web[0]"} })
	p := w.plan(circle, plan.Options{})
	if !slices.Equal(codes(p.Errors), []string{plan.CodeCircular}) {
		t.Errorf("%+v", p.Errors)
	}
	for _, op := range p.Operations {
		if op.Instance.Label() == "web" && len(op.After) != 20 {
			t.Errorf("%s comes after %v", op.Instance, op.After)
		}
	}
}

func TestTheGrowthOfADependencyIsShownBriefly(t *testing.T) {
	w, s := twoTiers(t, 20)
	w.converge(s)
	_, larger := twoTiers(t, 21)
	p := w.plan(larger, plan.Options{})
	at := slices.IndexFunc(p.Changes, func(ch plan.Change) bool { return ch.Address == "instance.web[7]" })
	want := plan.AttributeChange{
		Name: "depends_on", Old: "[instance.db[0] and 19 more]", New: "[instance.db[0] and 19 more, instance.db[20]]",
	}
	if got := p.Changes[at].Attributes; !slices.Equal(got, []plan.AttributeChange{want}) {
		t.Errorf("%+v", got)
	}
}
