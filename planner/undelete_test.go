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

// A terminated instance returns as the same incarnation, with its disks, its MAC address, and its IP address if still
// free.
func TestUndelete(t *testing.T) {
	for name, taken := range map[string]bool{"its address is free": false, "its address is taken": true} {
		t.Run(name, func(t *testing.T) {
			w, s, was, _ := singleInstance(t)
			disks := []state.Disk{{Role: "root", Path: "/p/root.qcow2"}}
			with := *was
			with.Disks, with.TrashRetention = disks, 24*time.Hour
			w.st.Instances = w.st.Instances.With("instance.a", &with)
			w.converge(edit(s, func(s *spec.Spec) { s.Instances = nil }))
			if taken {
				other := inst("b", "two")
				other.NICs = []spec.NIC{{Network: "network.n", FixedIP: was.NICs[0].IP}}
				w.converge(edit(s, func(s *spec.Spec) { s.Instances = []spec.Instance{other} }))
				s = edit(s, func(s *spec.Spec) { s.Instances = append(s.Instances, other) })
			}
			o := plan.Options{Asks: []plan.Ask{{Action: plan.AskUndelete, Instance: "instance.a"}}}
			p := w.approve(s, o)
			if len(p.Errors) > 0 || len(p.Operations) != 1 || p.Operations[0].Kind != state.Undelete {
				t.Fatalf("%+v %+v", p.Operations, p.Errors)
			}
			w.run()
			w.checkConverged()
			now, _ := w.st.Instances.Get("instance.a")
			if now.UUID != was.UUID || now.Generation <= was.Generation || !slices.Equal(now.Disks, disks) ||
				w.st.Trash.Len() != 0 {
				t.Errorf("it was %+v and is %+v, %d in the trash", was, now, w.st.Trash.Len())
			}
			if now.NICs[0].MAC != was.NICs[0].MAC || (now.NICs[0].IP == was.NICs[0].IP) == taken {
				t.Errorf("it had %+v and has %+v", was.NICs, now.NICs)
			}
		})
	}
}

// TestWhatCanNotBeUndeleted covers refused undeletes and the plan's advice for each.
func TestWhatCanNotBeUndeleted(t *testing.T) {
	for name, c := range map[string]struct {
		there, block bool
		later        time.Duration
		code, says   string
	}{
		"it is there":                 {there: true, block: true, code: plan.CodeNotInTrash, says: "it is there"},
		"it has no block":             {code: plan.CodeNotInSpec, says: `instance "a" {`},
		"its disks are being deleted": {block: true, later: 25 * time.Hour, code: plan.CodeNotInTrash, says: "no disks"},
	} {
		t.Run(name, func(t *testing.T) {
			w, s, was, _ := singleInstance(t)
			with := *was
			with.Disks, with.TrashRetention = []state.Disk{{Role: "root", Path: "/p/root.qcow2"}}, 24*time.Hour
			w.st.Instances = w.st.Instances.With("instance.a", &with)
			without := edit(s, func(s *spec.Spec) { s.Instances = nil })
			if !c.there {
				w.converge(without)
			}
			if !c.block {
				s = without
			}
			o := plan.Options{Asks: []plan.Ask{{Action: plan.AskUndelete, Instance: "instance.a"}}}
			p := Compute(Propose(w.st, s, o), w.obs, testTime.Add(c.later), o)
			if len(p.Operations) > 0 || len(p.Errors) != 1 || p.Errors[0].Code != c.code ||
				!strings.Contains(p.Errors[0].Summary+strings.Join(p.Errors[0].Detail, "\n"), c.says) {
				t.Errorf("%+v %+v", p.Operations, p.Errors)
			}
		})
	}
}

// terminated returns a fleet whose instances had disks and are in the trash, and the spec that has them.
func terminated(t *testing.T, n int) (*testFleet, *spec.Spec) {
	t.Helper()
	s := fleetSpec(2, many("web", "small", n)...)
	for i := range s.Instances {
		s.Instances[i].TrashRetention = spec.DefaultTrashRetention
	}
	w := newTestFleet(t, s)
	w.converge(s)
	for a, in := range w.st.Instances.All() {
		built := *in
		built.Disks = []state.Disk{{Role: "root", Path: "/p/" + in.UUID}}
		w.st.Instances = w.st.Instances.With(a, &built)
	}
	w.converge(edit(s, func(s *spec.Spec) { s.Instances = nil }))
	return w, s
}

// Undeleting a block restores those of its instances that are in the trash.
func TestUndeleteBlock(t *testing.T) {
	w, s := terminated(t, 3)
	o := plan.Options{Asks: []plan.Ask{{Action: plan.AskUndelete, Instance: "instance.web[1]"}}}
	w.approve(edit(s, func(s *spec.Spec) { s.Instances = s.Instances[1:2] }), o)
	w.run()
	o.Asks[0].Instance = "instance.web"
	if p := w.approve(s, o); p.Blocked() != nil || len(p.Operations) != 2 {
		t.Fatalf("%+v, %v", p.Operations, p.Blocked())
	}
	w.run()
	w.checkConverged()
	if p := w.plan(s, o); p.Blocked() == nil {
		t.Errorf("nothing is left to undelete, and nobody says so: %+v", p)
	}
}

// After a failed undelete, the controller tries that again, and creates no empty replacement.
func TestUndeleteThatFailed(t *testing.T) {
	w, s := terminated(t, 1)
	if p := w.plan(s, plan.Options{Unasked: true}); !Judge(p, Policy{Auto: AutoSafe}).Auto {
		t.Errorf("somebody is asked about new instances: %+v", p.Changes)
	}
	p := w.approve(s, plan.Options{Asks: []plan.Ask{{Action: plan.AskUndelete, Instance: "instance.web"}}})
	id := p.Operations[0].ID
	if r := w.start(id); r != nil {
		t.Fatal(r)
	}
	w.must(state.Command{Finish: &state.Finish{Operation: id, Epoch: 1, Error: "a disk is missing"}})
	next := Compute(w.st, w.obs, w.now(), plan.Options{Unasked: true})
	if len(next.Operations) != 1 || next.Operations[0].Kind != state.Undelete {
		t.Errorf("%+v is done unasked", next.Operations)
	}
}
