package planner

import (
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// shelved returns a fleet in which instance.a is shelved.
func shelved(t *testing.T) (*testFleet, *spec.Spec, *state.Instance) {
	w, s, was, _ := singleInstance(t)
	s = edit(s, func(s *spec.Spec) { s.Instances[0].State = spec.Shelved })
	w.converge(s)
	return w, s, was
}

// keepsImages puts the images of instance.a in one host's pool and returns that host.
func (w *testFleet) keepsImages() spec.Address {
	had, _ := w.st.Shelved.Get("instance.a")
	local := *had
	local.Pool.Shared, local.Replica = false, nil
	w.st.Shelved = w.st.Shelved.With("instance.a", &local)
	return local.Host
}

// TestShelvedAndBack: a shelved instance uses no host capacity, keeps its address, and returns as the same incarnation.
func TestShelvedAndBack(t *testing.T) {
	w, s, was := shelved(t)
	for _, h := range w.st.Hosts.All() {
		if h.Used != (state.Usage{}) || w.st.PoolUsed(h.Address, was.Pool) != 0 {
			t.Errorf("%s still counts %+v, %d MiB in its pool", h.Address, h.Used, w.st.PoolUsed(h.Address, was.Pool))
		}
	}
	s = edit(s, func(s *spec.Spec) { s.Instances = append(s.Instances, inst("b", "small")) })
	w.converge(s)
	if b, _ := w.st.Instances.Get("instance.b"); b.NICs[0].IP == was.NICs[0].IP {
		t.Errorf("b has the address of what is shelved, %s", b.NICs[0].IP)
	}
	p := w.approve(edit(s, func(s *spec.Spec) { s.Instances[0].State = spec.Running }), plan.Options{})
	if len(p.Errors) > 0 || len(p.Operations) != 1 || p.Operations[0].Kind != state.Unshelve {
		t.Fatalf("%+v %+v", p.Operations, p.Errors)
	}
	w.run()
	w.checkConverged()
	now, _ := w.st.Instances.Get("instance.a")
	if now.UUID != was.UUID || now.Generation <= was.Generation || !slices.Equal(now.NICs, was.NICs) ||
		w.st.Shelved.Len() != 0 {
		t.Errorf("it was %+v and is %+v", was, now)
	}
}

// TestShelvedMakesRoom: an operation that needs the room of an instance being shelved waits for the shelving.
func TestShelvedMakesRoom(t *testing.T) {
	w, s, _, _ := singleInstance(t)
	full := edit(s, func(s *spec.Spec) {
		s.Hosts = s.Hosts[:1]
		s.Scheduler.MaxInstances = 1
	})
	w.converge(full)
	p := w.plan(edit(full, func(s *spec.Spec) {
		s.Instances[0].State = spec.Shelved
		s.Instances = append(s.Instances, inst("b", "two"))
	}), plan.Options{})
	if len(p.Operations) != 2 || p.Operations[0].Action != state.Shelve ||
		!slices.Contains(p.Operations[1].After, p.Operations[0].ID) {
		t.Errorf("operations %+v, unplaced %+v, errors %+v", p.Operations, p.Unplaced, p.Errors)
	}
}

// TestWhatShelvingRefuses covers the cases that are impossible or could lose data.
func TestWhatShelvingRefuses(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*testFleet, *spec.Spec)
		ask    *plan.Ask
		code   string
		says   string
	}{
		"its images are out of reach": {func(w *testFleet, s *spec.Spec) {
			w.obs.Hosts[w.keepsImages()].Reachable = false
			s.Instances[0].State = spec.Running
		}, nil, plan.CodeHostUnreachable, "its images are on"},
		"its block got another name": {func(_ *testFleet, s *spec.Spec) {
			s.Instances[0].Address = "instance.other"
		}, nil, plan.CodeLikelyRename, "instance.a"},
		"its host leaves": {func(w *testFleet, s *spec.Spec) {
			from := w.keepsImages()
			s.Hosts = slices.DeleteFunc(s.Hosts, func(h spec.Host) bool { return h.Address == from })
		}, nil, plan.CodeHoldsSnapshots, "still holds images of instance.a"},
		"it is to be forgotten": {func(_ *testFleet, s *spec.Spec) {
			s.Instances, s.Removed = nil, []spec.Removed{{From: "instance.a"}}
		}, nil, plan.CodeTransition, "can't be forgotten"},
		"it must not go": {func(w *testFleet, s *spec.Spec) {
			protected := edit(s, func(s *spec.Spec) { s.Instances[0].Lifecycle.PreventDestroy = true })
			w.converge(protected)
			s.Instances = nil
		}, nil, plan.CodePreventDestroy, "prevent_destroy"},
		"reboot": {func(*testFleet, *spec.Spec) {}, &plan.Ask{Action: plan.AskReboot, Instance: "instance.a"}, plan.CodeTransition,
			"it is shelved"},
	} {
		t.Run(name, func(t *testing.T) {
			w, s, _ := shelved(t)
			next := edit(s, func(s *spec.Spec) { c.change(w, s) })
			o := plan.Options{}
			if c.ask != nil {
				o.Asks = []plan.Ask{*c.ask}
			}
			p := w.plan(next, o)
			said := slices.ContainsFunc(p.Errors, func(m plan.Message) bool {
				return m.Code == c.code && strings.Contains(m.Summary, c.says)
			})
			if !said || len(p.Operations) > 0 || len(p.Discard) > 0 {
				t.Errorf("operations %+v, discards %v, errors %+v", p.Operations, p.Discard, p.Errors)
			}
		})
	}
}
