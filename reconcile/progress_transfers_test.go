package reconcile

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
)

func TestTransferFigures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, op := &Controller{feed: newProgressFeed()}, state.Operation{ID: "1"}
		follow := c.Follow(t.Context())
		for done := range int64(201) {
			c.feed.send(planner.Progress{
				At: time.Now(), Operation: op, Step: "copying", Done: done, Total: 6200, Remaining: 6200 - done,
			})
			<-time.After(10 * time.Millisecond)
		}
		c.feed.send(planner.Progress{Operation: op, Step: state.StepWarning})
		if synctest.Wait(); len(follow) != 12 {
			t.Errorf("two seconds and a warning gave %d reports", len(follow))
		}
		if p := c.Transfer("1"); p == nil || p.Rate != 100 || p.TimeLeft != time.Minute {
			t.Errorf("while it copies: %+v", p)
		}
		<-time.After(time.Minute)
		if p := c.Transfer("1"); p == nil || p.Done != 200 || p.Rate != 0 || p.TimeLeft != 0 {
			t.Errorf("while it stands still: %+v", p)
		}
		if c.feed.send(planner.Progress{Operation: op}); c.Transfer("1") != nil {
			t.Error("the copy outlasts its operation")
		}
	})
}
