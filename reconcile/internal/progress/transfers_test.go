package progress_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/internal/progress"
)

func TestTransferFigures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		feed, op := progress.NewFeed(), state.Operation{ID: "1"}
		follow := feed.Follow(t.Context())
		for done := range int64(201) {
			feed.Send(planner.Progress{
				At: time.Now(), Operation: op, Step: "copying", Done: done, Total: 6200, Remaining: 6200 - done,
			})
			<-time.After(10 * time.Millisecond)
		}
		feed.Send(planner.Progress{Operation: op, Step: state.StepWarning})
		if synctest.Wait(); len(follow) != 12 {
			t.Errorf("two seconds and a warning gave %d reports", len(follow))
		}
		if p := feed.Transfer("1"); p == nil || p.Rate != 100 || p.TimeLeft != time.Minute {
			t.Errorf("while it copies: %+v", p)
		}
		<-time.After(time.Minute)
		if p := feed.Transfer("1"); p == nil || p.Done != 200 || p.Rate != 0 || p.TimeLeft != 0 {
			t.Errorf("while it stands still: %+v", p)
		}
		if feed.Send(planner.Progress{Operation: op}); feed.Transfer("1") != nil {
			t.Error("the copy outlasts its operation")
		}
	})
}
