package reconcile_test

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/reconcile"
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
