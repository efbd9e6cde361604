package reconcile_test

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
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
				ask(planner.Ask{Action: planner.AskUndelete, Instance: c.ask})(l)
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
		ask(planner.Ask{Action: planner.AskUndelete, Instance: "instance.vm"})(l)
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
		ask(planner.Ask{Action: planner.AskUndelete, Instance: "instance.vm"})(l)
		l.apply()
		if op := l.lastOperation(state.Create); op.Phase != state.Failed || strings.Contains(op.Error, "missing") ||
			len(op.Tried) > 0 {
			t.Errorf("%s after %v: %s", op.Phase, op.Tried, op.Error)
		}
	})
}
