package reconcile_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation"
)

// TestTakeoverRecordsWhatWasMovedByHand: a manually migrated guest is recorded where it runs, even if virsh migrate
// left its old definition or an apply was attempted in between.
func TestTakeoverRecordsWhatWasMovedByHand(t *testing.T) {
	for _, left := range []bool{false, true} {
		for _, applied := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 2, true)
				l.startController()
				defer l.kill()
				l.wantInstances(2)
				l.applyOnFirst()
				in, from := l.vm(0)
				other, _ := l.vm(1)
				def := l.definitionOf(in.UUID)
				l.migrateByHand(in, from, 3-from)
				if left {
					if err := l.openHost(from).DefineDomain(t.Context(), def); err != nil {
						t.Fatal(err)
					}
				}
				if applied {
					l.approve()
				} else if p := l.plan(); len(p.Errors) != 1 ||
					!strings.Contains(strings.Join(p.Errors[0].Detail, " "), "novaplan takeover") {
					t.Errorf("errors %+v", p.Errors)
				}
				if err := l.c.Takeover(t.Context(), &l.spec, nil, "test"); err != nil {
					t.Fatal(err)
				}
				now, host := l.vm(0)
				if host != 3-from || now.Phase != state.Active || now.Generation <= in.Generation {
					t.Errorf("left=%t applied=%t: recorded on kvm%d, %s, generation %d after %d",
						left, applied, host, now.Phase, now.Generation, in.Generation)
				}
				if same, _ := l.vm(1); same != other {
					t.Errorf("what nobody moved was recorded anew: %+v", same)
				}
				l.apply()
				l.passDays(1) // the old definition goes
				l.checkPlanEmpty()
				if l.runningTotal() != 2 {
					t.Errorf("%d guests run", l.runningTotal())
				}
			})
		}
	}
}

// TestTakeoverOfWhatRunsTwice: a manually started duplicate freezes the instance and is never mistaken for the
// original.
func TestTakeoverOfWhatRunsTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, false)
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.apply()
		in, from := l.vm(0)
		copied := l.definitionOf(in.UUID)
		copied.Disks = nil
		for _, err := range []error{
			l.openHost(3-from).DefineDomain(t.Context(), copied), l.openHost(3-from).StartDomain(t.Context(), in.UUID),
		} {
			if err != nil {
				t.Fatal(err)
			}
		}
		if err := l.c.Takeover(t.Context(), &l.spec, nil, "test"); err != nil {
			t.Fatal(err)
		}
		if now, _ := l.vm(0); now.Phase != state.Frozen || !strings.Contains(now.Why, "kvm1 and kvm2") {
			t.Errorf("it is %s: %s", now.Phase, now.Why)
		}
	})
}

func (l *lab) definitionOf(uuid string) (def hypervisor.Definition) {
	for _, d := range l.world.Truth().Domains {
		if d.UUID == uuid {
			def = d.Definition
		}
	}
	return def
}

// TestInactivePool: after a restart of its host a pool is started when something needs it, if its storage is there.
func TestInactivePool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.apply()
		l.world.SetPoolInactive("kvm1", "/srv/vms", true)
		l.wantInstances(2)
		l.apply()
		if l.checkPlanEmpty(); l.runningTotal() != 2 {
			t.Errorf("%d guests run", l.runningTotal())
		}
	})
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.startController()
		defer l.kill()
		l.world.SetPoolInactive("kvm1", "/srv/vms", true)
		l.wantInstances(1)
		p := l.plan()
		if len(p.Unplaced) != 1 || len(p.Warnings) == 0 ||
			!strings.Contains(p.Warnings[0].Summary, "pool /srv/vms of kvm1 is inactive") {
			t.Errorf("a pool that may lie under a missing mount: unplaced %+v, warnings %+v", p.Unplaced, p.Warnings)
		}
		l.world.SetPoolInactive("kvm1", "/srv/vms", false)
		l.apply()
		l.checkPlanEmpty()
	})
}

// TestAbandonedOperationThawsNothing: an operation succeeds just after a takeover has frozen its instance.
func TestAbandonedOperationThawsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, false)
		l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
			if op.Action == state.Create && step == "verify" && when == operation.After {
				time.Sleep(time.Hour)
			}
		}
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.approve()
		time.Sleep(time.Minute)
		if len(l.rec.State().Running()) != 1 {
			t.Fatalf("the create isn't held\n%s", l.dump())
		}
		in, from := l.vm(0)
		copied := l.definitionOf(in.UUID)
		copied.Disks = nil
		l.must(l.openHost(3-from).DefineDomain(t.Context(), copied))
		l.must(l.openHost(3-from).StartDomain(t.Context(), in.UUID))
		l.mustCommit(state.Command{Outdate: &state.Outdate{Why: "an old copy"}})
		l.takeover()
		time.Sleep(2 * time.Hour)
		if now := l.only(); now.Phase != state.Frozen {
			t.Errorf("it runs twice and is %s\n%s", now.Phase, l.dump())
		}
	})
}
