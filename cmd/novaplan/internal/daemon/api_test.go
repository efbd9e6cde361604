package daemon

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/forward"
	"github.com/novaplan/novaplan/reconcile"
)

func emptyController() *activeController {
	s := new(activeController)
	s.life, s.end = context.WithCancelCause(context.Background())
	return s
}

// untilLost is a call that goes on until its controller is lost; on the last controller it succeeds.
func untilLost(last *activeController, on *[]*activeController) func(context.Context, *activeController) error {
	return func(ctx context.Context, s *activeController) error {
		*on = append(*on, s)
		if s == last {
			return nil
		}
		<-ctx.Done()
		return ctx.Err()
	}
}

// TestReadIsRetriedOnTheNextController loses the controller during a read, and for a moment there is none.
func TestReadIsRetriedOnTheNextController(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &apiBackend{controllers: newControllerSlot()}
		first, last := emptyController(), emptyController()
		w.controllers.swap(first)
		go func() {
			time.Sleep(time.Second)
			w.controllers.swap(nil)
			time.Sleep(time.Second)
			w.controllers.swap(last)
		}()
		var on []*activeController
		if err := w.callRetrying(t.Context(), untilLost(last, &on)); err != nil {
			t.Error(err)
		}
		if len(on) != 2 || on[0] != first || on[1] != last {
			t.Errorf("it was made on %v, want on %p and %p", on, first, last)
		}
	})
}

// TestNewLeaderHoldsARequestUntilItHasItsController asks between an election and the opening of the hosts.
func TestNewLeaderHoldsARequestUntilItHasItsController(t *testing.T) {
	for name, c := range map[string]struct {
		isElected, isDone bool
		opensAfter, takes time.Duration
	}{
		"new leader":               {true, true, time.Second, 2 * time.Second},
		"leader without its hosts": {true, false, time.Minute, forward.LeaderWait},
		"follower":                 {false, false, time.Second, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := &apiBackend{controllers: newControllerSlot(), isElected: func() bool { return c.isElected }}
				leader := emptyController()
				leader.role, leader.Controller = roleLeader, new(reconcile.Controller)
				b.controllers.swap(emptyController())
				defer time.AfterFunc(c.opensAfter/2, func() { b.controllers.swap(nil) }).Stop()
				defer time.AfterFunc(c.opensAfter, func() { b.controllers.swap(leader) }).Stop()
				begun := time.Now()
				err := b.callLeader(t.Context(), func(context.Context, *activeController) error { return nil })
				if took := time.Since(begun); (err == nil) != c.isDone || took > c.takes {
					t.Errorf("error %v after %v", err, took)
				}
			})
		})
	}
}

// TestCallsEndWithoutAController: a read fails if no controller follows, and other calls are never repeated.
func TestCallsEndWithoutAController(t *testing.T) {
	for name, call := range map[string]func(context.Context, *apiBackend, func(
		context.Context, *activeController,
	) error) error{
		"no other controller": func(
			ctx context.Context, w *apiBackend, c func(context.Context, *activeController) error,
		) error {
			return w.callRetrying(ctx, c)
		},
		"no reading": func(ctx context.Context, w *apiBackend, c func(context.Context, *activeController) error) error {
			return w.callOnce(ctx, c)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := &apiBackend{controllers: newControllerSlot()}
				w.controllers.swap(emptyController())
				go func() {
					time.Sleep(time.Second)
					w.controllers.swap(nil)
				}()
				var on []*activeController
				err := call(t.Context(), w, untilLost(nil, &on))
				var why *wire.Error
				if !errors.As(err, &why) || why.Code != wire.CodeNoLeader ||
					why.Message != errLeadershipChanged.Error() {
					t.Errorf("error %v, want one that says %q", err, errLeadershipChanged)
				}
				if len(on) != 1 {
					t.Errorf("it was made %d times", len(on))
				}
			})
		})
	}
	mistake := errors.New("a mistake")
	w := &apiBackend{controllers: newControllerSlot()}
	w.controllers.swap(emptyController())
	if err := w.callRetrying(t.Context(), func(context.Context, *activeController) error {
		return mistake
	}); !errors.Is(err, mistake) {
		t.Errorf("error %v, want %v", err, mistake)
	}
}
