package planner

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// A deleted volume returns as the same incarnation, even if it had a successor. The newest is restored first.
func TestUndeleteVolume(t *testing.T) {
	with := edit(fleetSpec(2), func(s *spec.Spec) {
		s.Volumes = []spec.Volume{
			{Address: "volume.data", Name: "data", Size: 1024, Pool: "pool.p",
				TrashRetention: spec.DefaultTrashRetention},
		}
	})
	w := newTestFleet(t, with)
	gone := edit(with, func(s *spec.Spec) { s.Volumes = nil })
	undelete := func() *state.Volume {
		t.Helper()
		o := plan.Options{Asks: []plan.Ask{{Action: plan.AskUndelete, Instance: "volume.data"}}}
		if p := w.approve(with, o); len(p.Errors) > 0 || len(p.Operations) != 1 ||
			p.Operations[0].Kind != state.Undelete {
			t.Fatalf("%+v %+v", p.Operations, p.Errors)
		}
		w.run()
		w.checkConverged()
		v, _ := w.st.Volumes.Get("volume.data")
		return v
	}
	w.converge(with)
	first, _ := w.st.Volumes.Get("volume.data")
	w.converge(gone)
	if again := undelete(); *again != *first {
		t.Errorf("it was %+v and is %+v", first, again)
	}

	w.converge(gone)
	w.approve(with, plan.Options{Fresh: []spec.Address{plan.FreshAll}})
	w.run()
	second, _ := w.st.Volumes.Get("volume.data")
	w.converge(gone)
	if again := undelete(); *again != *second || second.UUID == first.UUID {
		t.Errorf("of %s and %s came back %s", first.UUID, second.UUID, again.UUID)
	}
	if w.st.Trash.Len() != 1 {
		t.Errorf("%d in the trash, want the first life only", w.st.Trash.Len())
	}
}

// Replacing a deleted volume with an empty one needs approval. Afterwards the plan explains how to recover the old
// data.
func TestDeletedVolumeWithASuccessor(t *testing.T) {
	data := spec.Volume{
		Address: "volume.data", Name: "data", Size: 1024, Pool: "pool.p", TrashRetention: spec.DefaultTrashRetention,
	}
	none := fleetSpec(2)
	with := edit(none, func(s *spec.Spec) { s.Volumes = []spec.Volume{data} })
	w := newTestFleet(t, with)
	w.converge(with)
	first, _ := w.st.Volumes.Get("volume.data")
	w.converge(none)

	smaller := edit(none, func(s *spec.Spec) { s.Volumes = []spec.Volume{data}; s.Volumes[0].Size = 512 })
	if p := w.plan(smaller, plan.Options{Unasked: true}); Judge(p, Policy{Auto: AutoSafe}).Auto || len(p.Operations) != 1 {
		t.Errorf("nobody is asked about %+v", p.Operations)
	}
	create := w.approve(with, plan.Options{Fresh: []spec.Address{"volume.data"}}).Operations[0].ID
	w.start(create)
	w.must(state.Command{Finish: &state.Finish{Operation: create, Epoch: 1, Error: "no space left"}})
	if p := w.plan(with, plan.Options{Unasked: true}); !Judge(p, Policy{Auto: AutoSafe}).Auto || len(p.Operations) != 1 {
		t.Errorf("after a creation that somebody agreed to and that failed: %+v, %+v", p.Operations, Judge(p, Policy{}))
	}
	w.converge(with)
	o := plan.Options{Asks: []plan.Ask{{Action: plan.AskUndelete, Instance: "volume.data"}}}
	if p := w.plan(with, o); len(p.Errors) != 1 || len(p.Errors[0].Detail) != 2 {
		t.Errorf("undeleted beside its successor: %+v", p.Errors)
	}

	other := data
	other.Address, other.Name = "volume.other", "other"
	w.converge(edit(none, func(s *spec.Spec) {
		s.Volumes = []spec.Volume{other}
		s.Moved = []spec.Moved{{From: "volume.data", To: "volume.other"}}
	}))
	w.approve(edit(none, func(s *spec.Spec) { s.Volumes = []spec.Volume{data, other} }), o)
	w.run()
	w.checkConverged()
	if back, ok := w.st.Volumes.Get("volume.data"); !ok || back.UUID != first.UUID || w.st.Volumes.Len() != 2 {
		t.Errorf("%+v came back, want %+v", back, first)
	}
}

// A trashed file already occupies its space, so it can be restored in a full pool.
func TestUndeleteVolumeInAFullPool(t *testing.T) {
	with := edit(fleetSpec(1), func(s *spec.Spec) {
		s.Volumes = []spec.Volume{
			{Address: "volume.data", Name: "data", Size: 6000, Pool: "pool.p",
				TrashRetention: spec.DefaultTrashRetention},
		}
	})
	w := newTestFleet(t, with)
	w.resize(10000)
	w.converge(with)
	w.converge(edit(with, func(s *spec.Spec) { s.Volumes = nil }))
	for a, o := range w.obs.Hosts {
		o.Inventory.Pools[0].OtherMiB = 6000
		w.recordHost(a)
	}
	p := w.approve(with, plan.Options{Asks: []plan.Ask{{Action: plan.AskUndelete, Instance: "volume.data"}}})
	if len(p.Errors) > 0 || len(p.Operations) != 1 {
		t.Fatalf("%+v %+v", p.Operations, p.Errors)
	}
	w.run()
	w.checkConverged()
}

// If an instance can't be undeleted, its volume isn't either. With its block in force, the controller would create a
// new instance on the old volume.
func TestUndeleteAllOrNothing(t *testing.T) {
	with := edit(fleetSpec(1, inst("a", "small")), func(s *spec.Spec) {
		s.Volumes = []spec.Volume{
			{Address: "volume.data", Name: "data", Size: 1024, Pool: "pool.p",
				TrashRetention: spec.DefaultTrashRetention},
		}
		s.Instances[0].Attach = []spec.Attach{{Volume: "volume.data"}}
		s.Instances[0].TrashRetention = spec.DefaultTrashRetention
	})
	w := newTestFleet(t, with)
	w.converge(with)
	in, _ := w.st.Instances.Get("instance.a")
	built := *in
	built.Disks = append(built.Disks, state.Disk{Role: "root", Path: "/p/root.qcow2"})
	w.st.Instances = w.st.Instances.With("instance.a", &built)
	w.converge(edit(with, func(s *spec.Spec) { s.Instances, s.Volumes = nil, nil }))
	o := plan.Options{Asks: []plan.Ask{{Action: plan.AskUndelete, Instance: "instance.a"}}}
	if p := w.plan(with, o); p.Blocked() != nil || len(p.Operations) != 2 {
		t.Errorf("%+v, %v", p.Operations, p.Blocked())
	}
	cordoned := edit(with, func(s *spec.Spec) { s.Hosts[0].Mode = spec.ModeCordon })
	w.converge(edit(cordoned, func(s *spec.Spec) { s.Instances, s.Volumes = nil, nil }))
	if p := w.plan(cordoned, o); p.Blocked() == nil {
		t.Errorf("half of it comes back: %+v", p.Operations)
	}
}
