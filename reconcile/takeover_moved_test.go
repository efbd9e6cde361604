package reconcile_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/operation"
)

// TestTakeoverRecordsWhatWasMovedByHand: a manually migrated guest is recorded where it runs, even if virsh migrate
// left its old definition or an apply was attempted in between.
func TestTakeoverRecordsWhatWasMovedByHand(t *testing.T) {
	for _, left := range []bool{false, true} {
		for _, applied := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 2, true)
				f.startController()
				defer f.kill()
				f.wantInstances(2)
				f.applyOnFirst()
				in, from := f.vm(0)
				other, _ := f.vm(1)
				def := f.definitionOf(in.UUID)
				f.migrateByHand(in, from, 3-from)
				if left {
					if err := f.openHost(from).DefineDomain(t.Context(), def); err != nil {
						t.Fatal(err)
					}
				}
				if applied {
					f.approve()
				} else if p := f.plan(); len(p.Errors) != 1 ||
					!strings.Contains(strings.Join(p.Errors[0].Detail, " "), "novaplan takeover") {
					t.Errorf("errors %+v", p.Errors)
				}
				if err := f.c.Takeover(t.Context(), &f.spec, nil, "test"); err != nil {
					t.Fatal(err)
				}
				now, host := f.vm(0)
				if host != 3-from || now.Phase != state.Active || now.Generation <= in.Generation {
					t.Errorf("left=%t applied=%t: recorded on kvm%d, %s, generation %d after %d",
						left, applied, host, now.Phase, now.Generation, in.Generation)
				}
				if same, _ := f.vm(1); same != other {
					t.Errorf("what nobody moved was recorded anew: %+v", same)
				}
				f.apply()
				f.passDays(1) // the old definition goes
				f.checkPlanEmpty()
				if f.runningTotal() != 2 {
					t.Errorf("%d guests run", f.runningTotal())
				}
			})
		}
	}
}

// TestTakeoverOfWhatRunsTwice: a manually started duplicate freezes the instance and is never mistaken for the
// original.
func TestTakeoverOfWhatRunsTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.apply()
		in, from := f.vm(0)
		copied := f.definitionOf(in.UUID)
		copied.Disks = nil
		for _, err := range []error{
			f.openHost(3-from).DefineDomain(t.Context(), copied), f.openHost(3-from).StartDomain(t.Context(), in.UUID),
		} {
			if err != nil {
				t.Fatal(err)
			}
		}
		if err := f.c.Takeover(t.Context(), &f.spec, nil, "test"); err != nil {
			t.Fatal(err)
		}
		if now, _ := f.vm(0); now.Phase != state.Frozen || !strings.Contains(now.Why, "kvm1 and kvm2") {
			t.Errorf("it is %s: %s", now.Phase, now.Why)
		}
	})
}

// TestInactivePool: after a restart of its host a pool is started when something needs it, if its storage is there.
func TestInactivePool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.apply()
		f.world.SetPoolInactive("kvm1", "/srv/vms", true)
		f.wantInstances(2)
		f.apply()
		if f.checkPlanEmpty(); f.runningTotal() != 2 {
			t.Errorf("%d guests run", f.runningTotal())
		}
	})
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.startController()
		defer f.kill()
		f.world.SetPoolInactive("kvm1", "/srv/vms", true)
		f.wantInstances(1)
		p := f.plan()
		if len(p.Unplaced) != 1 || len(p.Warnings) == 0 ||
			!strings.Contains(p.Warnings[0].Summary, "pool /srv/vms of kvm1 is inactive") {
			t.Errorf("a pool that may lie under a missing mount: unplaced %+v, warnings %+v", p.Unplaced, p.Warnings)
		}
		f.world.SetPoolInactive("kvm1", "/srv/vms", false)
		f.apply()
		f.checkPlanEmpty()
	})
}

// TestAbandonedOperationThawsNothing: an operation succeeds just after a takeover has frozen its instance.
func TestAbandonedOperationThawsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
			if op.Action == state.Create && step == "verify" && when == operation.After {
				time.Sleep(time.Hour)
			}
		}
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.approve()
		time.Sleep(time.Minute)
		if len(f.rec.State().Running()) != 1 {
			t.Fatalf("the create isn't held\n%s", f.dump())
		}
		in, from := f.vm(0)
		copied := f.definitionOf(in.UUID)
		copied.Disks = nil
		f.must(f.openHost(3-from).DefineDomain(t.Context(), copied))
		f.must(f.openHost(3-from).StartDomain(t.Context(), in.UUID))
		f.mustCommit(state.Command{Outdate: &state.Outdate{Why: "an old copy"}})
		f.takeover()
		time.Sleep(2 * time.Hour)
		if now := f.only(); now.Phase != state.Frozen {
			t.Errorf("it runs twice and is %s\n%s", now.Phase, f.dump())
		}
	})
}
