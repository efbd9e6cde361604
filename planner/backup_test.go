package planner

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// backedUp is singleInstance with a daily backup of instance.a that keeps two copies.
func backedUp(t *testing.T) (*testFleet, *spec.Spec) {
	t.Helper()
	w, s, _, _ := singleInstance(t)
	s = edit(s, func(s *spec.Spec) { s.Instances[0].Backup = &spec.Backup{Interval: 24 * time.Hour, Keep: 2} })
	w.converge(s)
	return w, s
}

// backups lists what a plan backs up, and why.
func backups(p *plan.Plan) (all []string) {
	for i := range p.Changes {
		if ch := &p.Changes[i]; ch.Action == plan.ActScheduledCopy {
			all = append(all, fmt.Sprintf("%s: %s", ch.Address, ch.Reason.Message))
		}
	}
	return all
}

func TestBackupIsDue(t *testing.T) {
	const first, second = "instance.a: the first one", "instance.a: the last one is 24h old"
	lasting := func(change func(in *spec.Instance)) func(*testFleet, *spec.Spec) {
		return func(w *testFleet, s *spec.Spec) { change(&s.Instances[0]); w.converge(s) }
	}
	for name, c := range map[string]struct {
		before func(*testFleet, *spec.Spec) // setup, which may take a first backup
		hours  int                          // time that passes before planning
		o      plan.Options
		want   string
	}{
		"a new instance":     {nil, 23, plan.Options{}, ""},
		"for the first time": {nil, 24, plan.Options{}, first},
		"made lately":        {(*testFleet).firstBackup, 23, plan.Options{}, ""},
		"made long ago":      {(*testFleet).firstBackup, 24, plan.Options{}, second},
		"of a stopped guest": {lasting(func(in *spec.Instance) { in.State = spec.Stopped }), 24,
			plan.Options{}, first},
		"of a shelved one": {lasting(func(in *spec.Instance) { in.State = spec.Shelved }), 24,
			plan.Options{}, ""},
		"of a rescued one": {lasting(func(in *spec.Instance) { in.State = spec.Rescued }), 24,
			plan.Options{}, ""},
		"without a block":             {lasting(func(in *spec.Instance) { in.Backup = nil }), 24, plan.Options{}, ""},
		"left to who keeps the fleet": {nil, 24, plan.Options{Leave: []string{plan.ReasonBackup}}, ""},
		"failed lately":               {nil, 24, plan.Options{NoBackup: []spec.Address{"instance.a"}}, ""},
		"on hold":                     {nil, 24, plan.Options{Hold: []spec.Address{"instance.a"}}, ""},
		"something else was asked for": {nil, 24, plan.Options{Asks: []plan.Ask{{Action: plan.AskReboot, Instance: "instance.a"}}},
			""},
		"its host says nothing": {func(w *testFleet, _ *spec.Spec) {
			w.obs.Hosts[w.at("instance.a")].Reachable = false
		}, 24, plan.Options{}, ""},
		"frozen": {func(w *testFleet, _ *spec.Spec) {
			w.must(state.Command{Freeze: &state.Freeze{Instance: "instance.a", Why: "test"}})
		}, 24, plan.Options{}, ""},
		"of an earlier life": {func(w *testFleet, s *spec.Spec) {
			w.firstBackup(s)
			w.converge(edit(s, func(s *spec.Spec) { s.Instances = nil }))
			w.converge(s)
		}, 24, plan.Options{}, first},
	} {
		t.Run(name, func(t *testing.T) {
			w, s := backedUp(t)
			if c.before != nil {
				c.before(w, s)
			}
			w.passed += time.Duration(c.hours) * time.Hour
			p := Compute(w.st, w.obs, w.now(), c.o)
			if got := strings.Join(backups(p), "; "); got != c.want {
				t.Errorf("%q, want %q", got, c.want)
			}
		})
	}
}

// firstBackup advances the clock by a day and takes the first backup.
func (w *testFleet) firstBackup(s *spec.Spec) {
	w.t.Helper()
	w.passed += 24 * time.Hour
	w.converge(s)
	if w.st.Snapshots.Len() != 1 {
		w.t.Fatalf("%d backups", w.st.Snapshots.Len())
	}
}

// TestBackupsAreKept: the configured number of backups is kept, under descriptive names. They outlive the block and the
// instance until discarded, and other instances can boot from them.
func TestBackupsAreKept(t *testing.T) {
	w, s := backedUp(t)
	for range 3 {
		w.passed += 24 * time.Hour
		w.converge(s)
	}
	names := func() (all []spec.Address) {
		for _, s := range w.st.Snapshots.All() {
			all = append(all, s.Address)
		}
		return all
	}
	want := []spec.Address{"snapshot.a-backup-20261125T090000Z", "snapshot.a-backup-20261126T090000Z"}
	if got := names(); !slices.Equal(got, want) {
		t.Errorf("there are %v, want %v", got, want)
	}
	for _, change := range []func(*spec.Spec){
		func(s *spec.Spec) { s.Instances[0].Backup = nil },
		func(s *spec.Spec) { s.Instances = nil },
	} {
		w.passed += 24 * time.Hour
		w.converge(edit(s, change))
	}
	if got := names(); !slices.Equal(got, want) {
		t.Errorf("without their instance there are %v", got)
	}
	w.converge(edit(s, func(s *spec.Spec) {
		s.Snapshots = []spec.Snapshot{{Address: want[0], Name: "old", Instance: "instance.a"}}
		s.Instances = []spec.Instance{inst("copy", "small")}
		s.Instances[0].Image = want[0]
	}))
	p := Compute(w.st, w.obs, w.now(), plan.Options{Asks: []plan.Ask{{Action: plan.AskDiscard, Instance: want[1]}}})
	if !slices.Equal(p.Discard, want[1:]) || len(p.Errors) > 0 {
		t.Errorf("discards %v, errors %+v", p.Discard, p.Errors)
	}
}

// TestBackupComesLast: a backup runs after a drain, but before its disk is replaced.
func TestBackupComesLast(t *testing.T) {
	for name, c := range map[string]struct {
		change func(w *testFleet, s *spec.Spec)
		want   []state.Action
	}{
		"drain": {func(w *testFleet, s *spec.Spec) {
			for i := range s.Hosts {
				if s.Hosts[i].Address == w.at("instance.a") {
					s.Hosts[i].Mode = spec.ModeDrain
				}
			}
		}, []state.Action{state.Migrate, state.SnapshotOrBackup}},
		"another image": {func(_ *testFleet, s *spec.Spec) {
			s.Images = append(slices.Clone(s.Images),
				spec.Image{Address: "image.j", Name: "j", Location: "/j", Format: "qcow2"})
			s.Instances[0].Image = "image.j"
		}, []state.Action{state.SnapshotOrBackup, state.RebuildOrRestore}},
	} {
		w, s := backedUp(t)
		w.passed += 24 * time.Hour
		p := w.plan(edit(s, func(s *spec.Spec) { c.change(w, s) }), plan.Options{})
		var did []state.Action
		for _, op := range p.Operations {
			did = append(did, op.Action)
		}
		if !slices.Equal(did, c.want) || !slices.Equal(p.Operations[1].After, []string{p.Operations[0].ID}) {
			t.Errorf("%s: %+v", name, p.Operations)
		}
	}
}

// TestBackupsNeedNoWord: backups need no approval, and one becoming due doesn't make a plan stale. The drift controller
// starts one on each host.
func TestBackupsNeedNoWord(t *testing.T) {
	s := fleetSpec(3, many("web", "small", 9)...)
	for i := range s.Instances {
		s.Instances[i].Backup = &spec.Backup{Interval: 24 * time.Hour, Keep: 1}
	}
	w := newTestFleet(t, s)
	w.converge(s)
	more := edit(s, func(s *spec.Spec) { s.Instances = append(s.Instances, inst("new", "small")) })
	seen := w.plan(more, plan.Options{})
	if next := NextBackup(w.st, w.now()); !next.Equal(testTime.Add(24 * time.Hour)) {
		t.Errorf("the next is due %v", next)
	}
	w.passed += 24 * time.Hour
	if p := w.plan(more, plan.Options{}); p.Digest != seen.Digest || len(backups(p)) != 9 {
		t.Errorf("it is another plan with %d backups", len(backups(p)))
	}
	if next := NextBackup(w.st, w.now()); !next.IsZero() {
		t.Errorf("all are due, and the next is %v", next)
	}
	p := Compute(w.st, w.obs, w.now(), plan.Options{Unasked: true})
	if v := Judge(p, Policy{Auto: AutoNone, Cap: Cap{Count: 1}}); !v.Auto ||
		len(p.Operations) != len(s.Hosts) {
		t.Errorf("%d operations, %+v", len(p.Operations), v)
	}
}
