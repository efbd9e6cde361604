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
		f := newFleet(t, 1, true)
		f.wantInstances(1)
		f.startController()
		f.c.Halt()
		ids := f.approve()
		f.kill()
		if err := f.c.AwaitOperations(t.Context(), ids); !errors.Is(err, reconcile.ErrNotLeader) {
			t.Errorf("after the loop was stopped: %v", err)
		}

		follower := reconcile.New(reconcile.ReadOnly{At: f.rec.State()}, f.world, reconcile.Options{})
		defer follower.Close()
		go func() { _ = follower.Run(t.Context()) }()
		if err := follower.AwaitOperations(t.Context(), ids); !errors.Is(err, reconcile.ErrNotLeader) {
			t.Errorf("after the loop refused to begin: %v", err)
		}
	})
}

func TestParkedCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, true)
		id := ""
		f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
			if id == "" && step == "start" && when == operation.Before {
				id = op.ID
				f.world.SetCondition("kvm1", sim.Hung)
			}
		}
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.apply()
		if f.c.ParkedCause(id) == nil {
			t.Errorf("a parked operation has no cause\n%s", f.dump())
		}
		f.world.SetCondition("kvm1", sim.Up)
		time.Sleep(time.Hour) // virtual
		if err := f.c.ParkedCause(id); err != nil {
			t.Errorf("the cause outlives its operation: %v\n%s", err, f.dump())
		}
	})
}
