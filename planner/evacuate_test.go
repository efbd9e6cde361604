package planner

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/property"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// fenceHost powers off a host and marks it fenced in the spec.
func (w *testFleet) fenceHost(s *spec.Spec, host string) *spec.Spec {
	h := w.obs.Hosts[spec.NewAddress("host", host)]
	h.Reachable = false
	for i := range h.Domains {
		h.Domains[i].Power = observed.PowerOff
	}
	return drain(s, host, spec.ModeFenced)
}

// reviveHost lets a host answer again, and be used.
func (w *testFleet) reviveHost(s *spec.Spec, host string) *spec.Spec {
	w.obs.Hosts[spec.NewAddress("host", host)].Reachable = true
	return drain(s, host, spec.ModeActive)
}

// A dead host's instances on shared disks are recreated on other hosts in their desired state. Nothing else moves, and
// the host starts nothing when it returns.
func TestEvacuate(t *testing.T) {
	s := fleetSpec(3, many("vm", "small", 6)...)
	w := newTestFleet(t, s)
	w.converge(s)
	s = edit(s, func(s *spec.Spec) {
		s.Instances[0].State, s.Instances[1].State, s.Instances[0].Locked = spec.Paused, spec.Stopped, "audit"
		for i := range s.Instances[:3] {
			s.Instances[i].Host = ""
		}
	})
	w.converge(edit(s, func(s *spec.Spec) { s.Instances[0].Locked = "" }))
	w.converge(s)
	host := strings.TrimPrefix(string(w.at("instance.vm[0]")), "host.")
	was := map[spec.Address]spec.Address{}
	for _, in := range s.Instances {
		was[in.Address] = w.at(in.Address)
	}
	s = w.fenceHost(s, host)
	p := w.converge(s)
	if p.Summary.Evacuate != 2 || p.Summary.Live+p.Summary.Cold != 0 || p.Summary.Unseen != 0 {
		t.Errorf("summary %+v", p.Summary)
	}
	for _, in := range s.Instances {
		now := w.at(in.Address)
		if (was[in.Address] == spec.Address("host."+host)) == (now == was[in.Address]) {
			t.Errorf("%s was on %s and is on %s", in.Address, was[in.Address], now)
		}
	}
	vm, _ := w.st.Instances.Get("instance.vm[0]")
	if d := w.domain(vm); d.Power != observed.PowerPaused {
		t.Errorf("vm[0] is %s", d.Power)
	}
	p = w.plan(w.reviveHost(s, host), plan.Options{})
	if len(p.Operations) != 0 || !slices.Contains(codes(p.Warnings), plan.CodeStaleCopy) {
		t.Errorf("when it is back: %+v %+v", p.Operations, p.Warnings)
	}
}

// An instance whose resize was waiting for room gets its new size in the evacuation itself.
func TestEvacuatedWithItsNewSize(t *testing.T) {
	s := fleetSpec(2, inst("a", "small"))
	s.Instances[0].Host = "host.h1"
	w := newTestFleet(t, s)
	w.converge(s)
	s = edit(s, func(s *spec.Spec) { s.Instances[0].Host, s.Instances[0].Flavor = "", "flavor.big" })
	if got := describeResize(w.converge(w.fenceHost(s, "h1"))); !strings.HasPrefix(got, "migrate resize ") {
		t.Errorf("got %q", got)
	}
	w.checkConverged()
}

// While servers are upgraded, a guest that fits only with its new size waits, and doesn't hold up the others.
func TestEvacuationDuringUpgrade(t *testing.T) {
	for level, want := range map[uint32]int{state.Floor: 1, state.Level: 2} {
		s := fleetSpec(2, inst("a", "big"), inst("b", "small"))
		s.Instances[0].Host, s.Instances[1].Host = "host.h1", "host.h1"
		w := newTestFleet(t, s)
		w.converge(s)
		w.st.Level = level
		w.obs.Hosts["host.h2"].Inventory.Foreign = state.Usage{MemoryMiB: 8192}
		s = edit(s, func(s *spec.Spec) {
			s.Instances[0].Host, s.Instances[1].Host, s.Instances[0].Flavor = "", "", "flavor.two"
		})
		p := w.plan(w.fenceHost(s, "h1"), plan.Options{})
		moves := slices.DeleteFunc(slices.Clone(p.Operations), func(op state.Operation) bool { return !op.Kind.FromDead() })
		if err := w.st.CheckLevel(s, p.Operations); err != nil || len(moves) != want {
			t.Errorf("level %d: %d guests are evacuated, want %d; %v", level, len(moves), want, err)
		}
	}
}

// TestWhatIsNotEvacuated covers the reasons for not evacuating an instance.
func TestWhatIsNotEvacuated(t *testing.T) {
	for name, c := range map[string]struct {
		change func(w *testFleet, s *spec.Spec)
		code   string
		says   string
	}{
		"it runs there": {func(w *testFleet, _ *spec.Spec) {
			w.obs.Hosts["host.h1"].Reachable, w.obs.Hosts["host.h1"].Domains[0].Power = true, observed.PowerRunning
		}, plan.CodeFencedRuns, "h1 is marked as fenced"},
		"local disk": {func(_ *testFleet, s *spec.Spec) {
			s.Pools = slices.Clone(s.Pools)
			s.Pools[0].Shared = false
		}, plan.CodeFenced, "instance.a"},
		"it left the spec": {func(_ *testFleet, s *spec.Spec) { s.Instances = nil }, plan.CodeFenced, "instance.a"},
		"pinned":           {func(_ *testFleet, s *spec.Spec) { s.Instances[0].Host = "host.h1" }, plan.CodePinned, "h1"},
		"no room": {func(w *testFleet, _ *spec.Spec) {
			w.obs.Hosts["host.h2"].Inventory.Foreign = state.Usage{MemoryMiB: 16384}
		}, plan.CodeNoValidHost, "1 short of memory"},
		"the others are dead too": {func(w *testFleet, _ *spec.Spec) {
			w.obs.Hosts["host.h2"].Reachable = false
		}, plan.CodeNoValidHost, "2 unreachable or out of service"},
		"only silent": {func(_ *testFleet, s *spec.Spec) {
			s.Hosts[0].Mode = spec.ModeActive
		}, plan.CodeHostUnreachable, "mode = \"fenced\""},
		"it may have moved late": {func(w *testFleet, _ *spec.Spec) {
			op := &state.Operation{
				ID: "0-1", Action: state.Migrate, Kind: state.Live, Instance: "instance.a", From: "host.h1",
				To:    "host.h2",
				Phase: state.Failed, Started: testTime,
			}
			w.st.Operations = w.st.Operations.With(op.ID, op)
			w.st = w.st.Reindex()
			w.obs.Hosts["host.h2"].Reachable = false
		}, plan.CodeMissing, "it may be on h2"},
	} {
		t.Run(name, func(t *testing.T) {
			w, s, _, _ := singleInstance(t)
			dead := w.fenceHost(s, "h1")
			c.change(w, dead)
			p := w.plan(dead, plan.Options{})
			var said []string
			for _, m := range append(p.Errors, p.Warnings...) {
				said = append(said, m.Code+": "+m.Summary+" "+strings.Join(m.Detail, " "))
			}
			for _, u := range p.Unplaced {
				said = append(said, u.Reason.Code+": "+u.Reason.Message)
			}
			if !slices.ContainsFunc(said, func(s string) bool {
				return strings.HasPrefix(s, c.code+":") && strings.Contains(s, c.says)
			}) {
				t.Errorf("said %q", said)
			}
			if len(p.Operations) > 0 {
				t.Errorf("operations %+v", p.Operations)
			}
		})
	}
}

// When a host is unfenced, pending evacuations are withdrawn, and the record refuses to start them.
func TestTheWordIsTakenBack(t *testing.T) {
	w, s, _, _ := singleInstance(t)
	p := w.approve(w.fenceHost(s, "h1"), plan.Options{})
	if len(p.Operations) != 1 || p.Operations[0].Kind != state.Evacuate {
		t.Fatalf("%+v", p.Operations)
	}
	back := w.reviveHost(s, "h1")
	if again := w.plan(back, plan.Options{}); !slices.Equal(again.Cancel, []string{p.Operations[0].ID}) {
		t.Errorf("withdrawn: %v", again.Cancel)
	}
	w.st = Propose(w.st, back, plan.Options{})
	if r := w.start(p.Operations[0].ID); r == nil || r.Code != state.WrongPhase {
		t.Errorf("it begins: %+v", r)
	}
}

// TestDeadHostsAreEvacuatedSafely lets hosts of small, crowded fleets die: after every step of every plan no host is
// overcommitted and no group's policy is broken, and the second plan does nothing.
func TestDeadHostsAreEvacuatedSafely(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	property.Check(t, func(r *rapid.T) {
		s := randomFleet(r)
		s.Pools[0].Shared = true
		w := newTestFleet(r, s)
		for round := range rapid.IntRange(1, 2).Draw(r, "rounds") {
			s = mutate(r, s, round)
			w.approve(s, plan.Options{AllowPartial: true})
			w.runAtRandom(r, forever)
			for _, h := range s.Hosts {
				if rapid.IntRange(0, 2).Draw(r, "dies") == 0 {
					s = w.fenceHost(s, h.Name)
				}
			}
			p := w.approve(s, plan.Options{AllowPartial: true})
			w.convergeAtRandom(r, s, plan.Options{AllowPartial: true})
			if again := Compute(w.st, w.obs, testTime, plan.Options{AllowPartial: true}); !again.Empty() {
				r.Fatalf("second plan: %+v %+v\nfirst: %+v", again.Changes, again.Operations, p.Operations)
			}
			for _, h := range s.Hosts {
				s = w.reviveHost(s, h.Name)
				w.sweep()
			}
		}
	})
}

// sweep removes the definitions that evacuations left behind.
func (w *testFleet) sweep() {
	for a, h := range w.obs.Hosts {
		h.Domains = slices.DeleteFunc(h.Domains, func(d observed.Domain) bool {
			in, ok := w.st.Instances.Get(string(d.Address))
			return !ok || in.Host != a
		})
	}
}
