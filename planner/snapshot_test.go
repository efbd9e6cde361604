package planner

import (
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// recordSnapshot has the record say that a snapshot was made of instance.a.
func (w *testFleet) recordSnapshot(s state.DiskSnapshot) {
	s.Host, s.Instance = w.at("instance.a"), "instance.a"
	s.Disk = state.Disk{Path: "/p/" + string(s.Address), Format: "qcow2", Bytes: 3 << 30}
	w.st.Snapshots = w.st.Snapshots.With(string(s.Address), &s)
}

// TestSnapshotComesFirst: the instance's other operations, including termination, wait for the snapshot, and so do
// instances built from it.
func TestSnapshotComesFirst(t *testing.T) {
	w, s, _, _ := singleInstance(t)
	p := w.plan(edit(s, func(s *spec.Spec) {
		s.Snapshots = []spec.Snapshot{{Address: "snapshot.last", Name: "last", Instance: "instance.a"}}
		copied := inst("b", "small")
		copied.Image = "snapshot.last"
		s.Instances = []spec.Instance{copied}
	}), plan.Options{})
	if len(p.Errors) > 0 || len(p.Operations) != 3 || p.Operations[0].Action != state.SnapshotOrBackup {
		t.Fatalf("operations %+v, errors %+v", p.Operations, p.Errors)
	}
	for _, op := range p.Operations[1:] {
		if !slices.Contains(op.After, p.Operations[0].ID) {
			t.Errorf("%s of %s doesn't wait for the snapshot", op.Action, op.Instance)
		}
	}
}

// TestSnapshotIsKept: a snapshot outlives its instance, needs a large enough flavor, keeps its host from being
// released, and is deleted with its block.
func TestSnapshotIsKept(t *testing.T) {
	w, s, _, _ := singleInstance(t)
	with := edit(s, func(s *spec.Spec) {
		s.Snapshots = []spec.Snapshot{{Address: "snapshot.x", Name: "x", Instance: "instance.gone"}}
	})
	if p := w.plan(with, plan.Options{}); !slices.Equal(codes(p.Errors), []string{plan.CodeNoInstance}) {
		t.Errorf("of an instance that there isn't: %+v", p.Errors)
	}
	w.recordSnapshot(state.DiskSnapshot{Address: "snapshot.x", Asked: true})
	if p := w.plan(s, plan.Options{}); !p.Empty() {
		t.Errorf("one that a command asked for is given up: %+v", p.Changes)
	}
	if p := w.plan(with, plan.Options{}); !effectsOf(p).Empty() || len(p.Errors) > 0 {
		t.Errorf("one that is there is made again: %+v %+v", p.Changes, p.Errors)
	}
	p := w.plan(edit(with, func(s *spec.Spec) {
		small := inst("b", "small")
		small.Image = "snapshot.x"
		s.Instances = append(s.Instances, small)
	}), plan.Options{})
	if !slices.Equal(codes(p.Errors), []string{plan.CodeFlavorTooSmall}) {
		t.Errorf("a disk of 1 GiB takes an image of 3: %+v", p.Errors)
	}
	w.recordSnapshot(state.DiskSnapshot{Address: "snapshot.x"})
	if p := w.plan(s, plan.Options{}); !slices.Equal(p.Discard, []spec.Address{"snapshot.x"}) || Judge(p, Policy{}).Auto {
		t.Errorf("without its block it stays, or goes unasked: %+v", p.Discard)
	}
}

// TestCopyMakesNoRoom: an instance being snapshotted stays on its host. An operation that needs room there waits for
// departures, not for the snapshot.
func TestCopyMakesNoRoom(t *testing.T) {
	s := fleetSpec(2, inst("a", "big"), inst("leaves", "three"))
	s.Instances[0].Host, s.Instances[1].Host = "host.h1", "host.h1"
	w := newTestFleet(t, s)
	w.converge(s)
	with := edit(s, func(s *spec.Spec) {
		s.Snapshots = []spec.Snapshot{{Address: "snapshot.x", Name: "x", Instance: "instance.a"}}
	})
	copies := w.approve(with, plan.Options{}).Operations[0].ID
	if r := w.start(copies); r != nil {
		t.Fatal(r)
	}
	p := w.approve(edit(with, func(s *spec.Spec) {
		s.Instances[1].Host = "host.h2"
		s.Instances = append(s.Instances, inst("comes", "two"))
		s.Instances[2].Host = "host.h1"
	}), plan.Options{})
	if len(p.Operations) != 2 || !slices.Equal(p.Operations[1].After, []string{p.Operations[0].ID}) {
		t.Errorf("%+v", p.Operations)
	}
}

// TestSnapshotOfOneInstance: a snapshot's name or block must refer to one instance. Otherwise the error lists the
// candidates.
func TestSnapshotOfOneInstance(t *testing.T) {
	const which = "Say which: instance.web[0], instance.web[1]"
	s := fleetSpec(2, append(many("web", "small", 2), inst("a", "small"))...)
	w := newTestFleet(t, s)
	w.converge(s)
	for name, c := range map[string]struct {
		asks []plan.Ask
		made int
		says string
	}{
		"named": {[]plan.Ask{{Instance: "instance.web", Name: "x"}}, 0, which},
		"two named": {[]plan.Ask{{Instance: "instance.web[0]", Name: "x"}, {Instance: "instance.web[1]", Name: "x"}}, 0,
			which},
		"named apart": {[]plan.Ask{{Instance: "instance.web[0]", Name: "x"}, {Instance: "instance.web[1]", Name: "y"}}, 2,
			""},
		"without names": {[]plan.Ask{{Instance: "instance.web"}}, 2, ""},
	} {
		for i := range c.asks {
			c.asks[i].Action = plan.AskSnapshot
		}
		p := Compute(w.st, w.obs, testTime, plan.Options{Asks: c.asks})
		if len(p.Operations) != c.made || len(p.Errors) > 1 || (len(p.Errors) == 1) != (c.says != "") ||
			c.says != "" && !strings.Contains(p.Errors[0].Detail[0], c.says) {
			t.Errorf("%s: %d operations, errors %+v", name, len(p.Operations), p.Errors)
		}
	}
	p := w.plan(edit(s, func(s *spec.Spec) {
		s.Snapshots = []spec.Snapshot{{Address: "snapshot.gold", Name: "gold", Instance: "instance.web"}}
	}), plan.Options{})
	if len(p.Errors) != 1 || !strings.Contains(p.Errors[0].Detail[0], which) {
		t.Errorf("of a block: %+v", p.Errors)
	}
}

// TestDestroyLeavesSnapshots checks that destroy keeps snapshots taken by command, and their host, and reports this
// without an error.
func TestDestroyLeavesSnapshots(t *testing.T) {
	s := fleetSpec(1, inst("a", "small"))
	w := newTestFleet(t, s)
	w.converge(s)
	w.recordSnapshot(state.DiskSnapshot{Address: "snapshot.x", Asked: true})
	p := w.plan(s, plan.Options{Destroy: true})
	if len(p.Errors) > 0 || !slices.Equal(codes(p.Warnings), []string{plan.CodeHoldsSnapshots}) ||
		!strings.Contains(p.Warnings[0].Summary, "h1 stays claimed: it has snapshot.x") || p.Summary.Terminate != 1 {
		t.Errorf("errors %+v, warnings %+v, %d terminated", p.Errors, p.Warnings, p.Summary.Terminate)
	}
}
