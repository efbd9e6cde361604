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
		f := newFleet(t, 3, false)
		f.record = slowApproval{f.rec}
		f.startController()
		defer f.kill()
		ctx, stop := context.WithCancel(t.Context())
		kept := make(chan error)
		go func() { kept <- f.c.RunDriftController(ctx, driftcontrol.Options{}) }()
		defer func() { stop(); <-kept }()
		f.wantInstances(6)
		if err := f.c.AwaitOperations(ctx, f.approve()); err != nil || f.runningTotal() != 6 {
			t.Errorf("%d of 6 guests run: %v\n%s", f.runningTotal(), err, f.dump())
		}
	})
}
