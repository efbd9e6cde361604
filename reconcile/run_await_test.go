package reconcile_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
)

func TestAwaitOperationsAfterTheLoopEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, true)
		l.wantInstances(1)
		l.startController()
		l.c.Halt()
		ids := l.approve()
		l.kill()
		if err := l.c.AwaitOperations(t.Context(), ids); !errors.Is(err, reconcile.ErrNotLeader) {
			t.Errorf("after the loop was stopped: %v", err)
		}

		follower := reconcile.New(reconcile.ReadOnly{At: l.rec.State()}, l.world, reconcile.Options{})
		defer follower.Close()
		go func() { _ = follower.Run(t.Context()) }()
		if err := follower.AwaitOperations(t.Context(), ids); !errors.Is(err, reconcile.ErrNotLeader) {
			t.Errorf("after the loop refused to begin: %v", err)
		}
	})
}

func TestParkedCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, true)
		id := ""
		l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
			if id == "" && step == "start" && when == operation.Before {
				id = op.ID
				l.world.SetCondition("kvm1", sim.Hung)
			}
		}
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.apply()
		if l.c.ParkedCause(id) == nil {
			t.Errorf("a parked operation has no cause\n%s", l.dump())
		}
		l.world.SetCondition("kvm1", sim.Up)
		time.Sleep(time.Hour) // virtual
		if err := l.c.ParkedCause(id); err != nil {
			t.Errorf("the cause outlives its operation: %v\n%s", err, l.dump())
		}
	})
}
