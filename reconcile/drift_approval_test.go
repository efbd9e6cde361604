package reconcile_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
)

// slowApproval is a record in which an approval takes as long as that of a large fleet.
type slowApproval struct{ reconcile.Record }

func (s slowApproval) Propose(ctx context.Context, c state.Command) (state.Result, error) {
	if c.Approve != nil {
		<-time.After(10 * time.Second)
	}
	return s.Record.Propose(ctx, c)
}

// An approval records its hosts before its revision. A drift controller that observes them in between doesn't know
// their pools yet.
func TestDriftControllerKeepsPoolsOfRunningApproval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 3, false)
		l.record = slowApproval{l.rec}
		l.startController()
		defer l.kill()
		ctx, stop := context.WithCancel(t.Context())
		kept := make(chan error)
		go func() { kept <- l.c.RunDriftController(ctx, driftcontrol.Options{}) }()
		defer func() { stop(); <-kept }()
		l.wantInstances(6)
		if err := l.c.AwaitOperations(ctx, l.approve()); err != nil || l.runningTotal() != 6 {
			t.Errorf("%d of 6 guests run: %v\n%s", l.runningTotal(), err, l.dump())
		}
	})
}
