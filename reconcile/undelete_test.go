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
				f := newFleet(t, 1, false)
				f.startController()
				defer func() { f.kill() }()
				f.wantInstances(1)
				f.volumes(1024, 0)
				f.apply()
				wanted, was := f.copySpec(), c.is(f.rec.State())
				f.volumes(0)
				f.apply()
				f.wantInstances(0)
				f.apply()
				time.Sleep(spec.DefaultTrashRetention - time.Minute)
				f.spec = wanted
				if name == "volume" {
					f.spec.Instances = nil
				}
				ask(plan.Ask{Action: plan.AskUndelete, Instance: c.ask})(f)
				f.approve()
				f.kill()
				time.Sleep(time.Hour)
				f.startController()
				if err := f.c.Housekeeping(t.Context()); err != nil {
					t.Error(err)
				}
				time.Sleep(time.Minute)
				f.apply()
				if is := c.is(f.rec.State()); is != was {
					t.Errorf("%q is there, want %s back\n%s", is, was, f.dump())
				}
				f.checkPlanEmpty()
			})
		})
	}
}

// TestHostDiesInAnUndelete: an undelete's leftovers on a dead host, including the disks, are removed when the host
// returns.
func TestHostDiesInAnUndelete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, true)
		var once sync.Once
		f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
			if op.Kind == state.Undelete && step == "start" && when == operation.Before {
				once.Do(func() { f.world.SetCondition("kvm1", sim.Down) })
			}
		}
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.apply()
		f.wantInstances(0)
		f.apply()
		f.wantInstances(1)
		ask(plan.Ask{Action: plan.AskUndelete, Instance: "instance.vm"})(f)
		f.approve()
		time.Sleep(time.Minute)
		f.wantInstances(0)
		f.setMode(1, spec.ModeFenced)
		f.apply()
		f.world.SetCondition("kvm1", sim.Up)
		f.setMode(1, spec.ModeActive)
		f.apply()
		f.passDays(3)
		if domains := f.world.Truth().Domains; len(domains) > 0 || f.rec.State().Trash.Len() > 0 {
			t.Errorf("%d domains, %d things in the trash\n%s", len(domains), f.rec.State().Trash.Len(), f.dump())
		}
		f.checkPlanEmpty()
	})
}

// TestUndeleteStaysWithItsDisks: if the host refuses to start the instance, no other host is tried, because it would
// report the disks missing.
func TestUndeleteStaysWithItsDisks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.apply()
		f.wantInstances(0)
		f.apply()
		f.wantInstances(1)
		f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "StartDomain"})
		ask(plan.Ask{Action: plan.AskUndelete, Instance: "instance.vm"})(f)
		f.apply()
		if op := f.lastOperation(state.Create); op.Phase != state.Failed || strings.Contains(op.Error, "missing") ||
			len(op.Tried) > 0 {
			t.Errorf("%s after %v: %s", op.Phase, op.Tried, op.Error)
		}
	})
}

// TestUndeletedDiskIsOrdinary: an undelete takes its disks out of the trash. A migration right afterwards deletes the
// source's file before the entry would have expired, and the guest keeps its data.
func TestUndeletedDiskIsOrdinary(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		f.applyOnFirst()
		root, written := f.only().Disks[0].Path, f.writeAll(1)
		f.wantInstances(0)
		f.apply()
		if !slices.Contains(f.trashedFiles(), root) {
			t.Fatalf("the trash has %v, want %s", f.trashedFiles(), root)
		}
		f.wantInstances(1)
		ask(plan.Ask{Action: plan.AskUndelete, Instance: "instance.vm"})(f)
		f.apply()
		if files := f.trashedFiles(); len(files) > 0 || f.only().Disks[0].Path != root {
			t.Fatalf("after the undelete, it has %v, and the trash has %v", f.only().Disks, files)
		}
		f.applyEach(drainFirst)
		f.checkSees("after the migration", written)
		if _, err := f.world.ReadFile("kvm1", root); err == nil || f.only().Host == "host.kvm1" {
			t.Errorf("it is on %s, and reading its old file gives %v", f.only().Host, err)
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
				f := newFleet(t, 1, false)
				f.startController()
				defer f.kill()
				f.wantInstances(1)
				f.volumes(1024, 0)
				f.apply()
				wanted := f.copySpec()
				f.wantInstances(0)
				f.volumes(0)
				f.apply()
				f.loseTrashOf(lost)
				f.spec = wanted
				f.apply()
				op := f.lastOperation(action)
				if op.Kind != state.Undelete || !strings.Contains(op.Error, advise.Command("apply -fresh %s", lost)) {
					t.Fatalf("%s is %s: %s", op.Kind, op.Phase, op.Error)
				}
				f.applyFresh(lost)
				f.checkVolumes()
				f.checkPlanEmpty()
			})
		})
	}
}

// loseTrashOf deletes the files that the trash has of an address, on the first host.
func (f *fleet) loseTrashOf(a spec.Address) {
	for _, trash := range f.rec.State().Trash.All() {
		for _, d := range trash.Disks {
			if trash.Instance == a {
				pool := hypervisor.Pool{Path: path.Dir(d.Path)}
				f.must(f.openHost(1).DeleteVolume(f.t.Context(), pool, path.Base(d.Path)))
			}
		}
	}
}

// applyFresh does what apply -fresh does.
func (f *fleet) applyFresh(a spec.Address) {
	wanted, opts := f.copySpec(), plan.Options{Fresh: []spec.Address{a}}
	plan, _, err := f.c.Plan(f.t.Context(), &wanted, opts)
	f.must(err)
	approved, err := f.c.Approve(f.t.Context(), planner.Approval{
		Spec: &wanted, Options: opts, Base: plan.Base, Digest: plan.Digest, By: "test", Request: "fresh",
	})
	f.must(err)
	f.must(f.c.AwaitOperations(f.t.Context(), approved.Operations))
}
