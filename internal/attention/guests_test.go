package attention_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
)

func TestCrashLoopTellsItsTries(t *testing.T) {
	f := newFleet()
	f.host.Domains[0].Power, f.Drift = observed.PowerCrashed, &drift.Status{}
	for n := range 3 {
		at := f.Now.Add(time.Duration(n-3) * time.Minute)
		f.State.Operations = f.State.Operations.With(fmt.Sprint(n), &state.Operation{
			ID: fmt.Sprint(n), Instance: db, Action: state.StartUp, Phase: state.Done, Approved: at, Ended: at,
			Reason: state.Reason{Code: plan.ReasonFoundCrashed},
		})
	}
	const crashed = "it should run, but it crashed"
	const counted = crashed + ", after 3 tries in a row to bring it back"
	for _, c := range []struct {
		later time.Duration
		want  string
	}{{0, counted + "; the next try is at 00:03:00 UTC"}, {5 * time.Minute, counted}, {time.Hour, crashed}} {
		f.Now = f.Now.Add(c.later)
		if got := attention.Find(f.Input).Items[0].Problem; got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
