package reconcile_test

import (
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// TestUndeleteAtTheLastMoment: an undelete requested a minute before expiry keeps the disks, however long it takes.
func TestUndeleteAtTheLastMoment(t *testing.T) {
	for name, c := range map[string]struct {
		ask spec.Address
		is  func(state.State) string // returns the current incarnation
	}{
		"instance": {"instance.vm", func(st state.State) string {
			if in, ok := st.Instances.Get("instance.vm[0]"); ok {
				return in.UUID
			}
			return ""
		}},
		"volume": {"volume.data", func(st state.State) string {
			if v, ok := st.Volumes.Get("volume.data[0]"); ok {
				return v.UUID
			}
			return ""
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 1, false)
				l.startController()
				defer func() { l.kill() }()
				l.wantInstances(1)
				l.volumes(1024, 0)
				l.apply()
				wanted, was := l.copySpec(), c.is(l.rec.State())
				l.volumes(0)
				l.apply()
				l.wantInstances(0)
				l.apply()
				time.Sleep(spec.DefaultTrashRetention - time.Minute)
				l.spec = wanted
				if name == "volume" {
					l.spec.Instances = nil
				}
				ask(plan.Ask{Action: plan.AskUndelete, Instance: c.ask})(l)
				l.approve()
				l.kill()
				time.Sleep(time.Hour)
				l.startController()
				if err := l.c.Housekeeping(t.Context()); err != nil {
					t.Error(err)
				}
				time.Sleep(time.Minute)
				l.apply()
				if is := c.is(l.rec.State()); is != was {
					t.Errorf("%q is there, want %s back\n%s", is, was, l.dump())
				}
				l.checkPlanEmpty()
			})
		})
	}
}

// TestHostDiesInAnUndelete: an undelete's leftovers on a dead host, including the disks, are removed when the host
// returns.
func TestHostDiesInAnUndelete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, true)
		var once sync.Once
		l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
			if op.Kind == state.Undelete && step == "start" && when == operation.Before {
				once.Do(func() { l.world.SetCondition("kvm1", sim.Down) })
			}
		}
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.apply()
		l.wantInstances(0)
		l.apply()
		l.wantInstances(1)
		ask(plan.Ask{Action: plan.AskUndelete, Instance: "instance.vm"})(l)
		l.approve()
		time.Sleep(time.Minute)
		l.wantInstances(0)
		l.setMode(1, spec.ModeFenced)
		l.apply()
		l.world.SetCondition("kvm1", sim.Up)
		l.setMode(1, spec.ModeActive)
		l.apply()
		l.passDays(3)
		if domains := l.world.Truth().Domains; len(domains) > 0 || l.rec.State().Trash.Len() > 0 {
			t.Errorf("%d domains, %d things in the trash\n%s", len(domains), l.rec.State().Trash.Len(), l.dump())
		}
		l.checkPlanEmpty()
	})
}

// TestUndeleteStaysWithItsDisks: if the host refuses to start the instance, no other host is tried, because it would
// report the disks missing.
func TestUndeleteStaysWithItsDisks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, false)
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.apply()
		l.wantInstances(0)
		l.apply()
		l.wantInstances(1)
		l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "StartDomain"})
		ask(plan.Ask{Action: plan.AskUndelete, Instance: "instance.vm"})(l)
		l.apply()
		if op := l.lastOperation(state.Create); op.Phase != state.Failed || strings.Contains(op.Error, "missing") ||
			len(op.Tried) > 0 {
			t.Errorf("%s after %v: %s", op.Phase, op.Tried, op.Error)
		}
	})
}

// TestUndeletedDiskIsOrdinary: an undelete takes its disks out of the trash. A migration right afterwards deletes the
// source's file before the entry would have expired, and the guest keeps its data.
func TestUndeletedDiskIsOrdinary(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		l.applyOnFirst()
		root, written := l.only().Disks[0].Path, l.writeAll(1)
		l.wantInstances(0)
		l.apply()
		if !slices.Contains(l.trashedFiles(), root) {
			t.Fatalf("the trash has %v, want %s", l.trashedFiles(), root)
		}
		l.wantInstances(1)
		ask(plan.Ask{Action: plan.AskUndelete, Instance: "instance.vm"})(l)
		l.apply()
		if files := l.trashedFiles(); len(files) > 0 || l.only().Disks[0].Path != root {
			t.Fatalf("after the undelete, it has %v, and the trash has %v", l.only().Disks, files)
		}
		l.applyEach(drainFirst)
		l.checkSees("after the migration", written)
		if _, err := l.world.ReadFile("kvm1", root); err == nil || l.only().Host == "host.kvm1" {
			t.Errorf("it is on %s, and reading its old file gives %v", l.only().Host, err)
		}
	})
}

// TestReturnWithoutFiles: if the files of a block that is back are gone, nothing empty takes their place unasked, and
// the failure names the command that leads out.
func TestReturnWithoutFiles(t *testing.T) {
	for lost, action := range map[spec.Address]state.Action{
		"instance.vm[0]": state.Create, "volume.data[0]": state.CreateVolume,
	} {
		t.Run(lost.Kind(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 1, false)
				l.startController()
				defer l.kill()
				l.wantInstances(1)
				l.volumes(1024, 0)
				l.apply()
				wanted := l.copySpec()
				l.wantInstances(0)
				l.volumes(0)
				l.apply()
				l.loseTrashOf(lost)
				l.spec = wanted
				l.apply()
				op := l.lastOperation(action)
				if op.Kind != state.Undelete || !strings.Contains(op.Error, advise.Command("apply -fresh %s", lost)) {
					t.Fatalf("%s is %s: %s", op.Kind, op.Phase, op.Error)
				}
				l.applyFresh(lost)
				l.checkVolumes()
				l.checkPlanEmpty()
			})
		})
	}
}

// loseTrashOf deletes the files that the trash has of an address, on the first host.
func (l *lab) loseTrashOf(a spec.Address) {
	for _, trash := range l.rec.State().Trash.All() {
		for _, d := range trash.Disks {
			if trash.Instance == a {
				pool := hypervisor.Pool{Path: path.Dir(d.Path)}
				l.must(l.openHost(1).DeleteVolume(l.t.Context(), pool, path.Base(d.Path)))
			}
		}
	}
}

// applyFresh does what apply -fresh does.
func (l *lab) applyFresh(a spec.Address) {
	wanted, opts := l.copySpec(), plan.Options{Fresh: []spec.Address{a}}
	plan, _, err := l.c.Plan(l.t.Context(), &wanted, opts)
	l.must(err)
	approved, err := l.c.Approve(l.t.Context(), planner.Approval{
		Spec: &wanted, Options: opts, Base: plan.Base, Digest: plan.Digest, By: "test", Request: "fresh",
	})
	l.must(err)
	l.must(l.c.AwaitOperations(l.t.Context(), approved.Operations))
}
