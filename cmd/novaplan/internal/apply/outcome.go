package apply

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/progress"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
)

// Outcome is the result of Submit. After a successful call, either Stale or Result is set.
type Outcome struct {
	Stale       *wire.Plan
	Result      *wire.Result
	Interrupted bool
}

// Summarize prints the failures and counts the operations. The outcome must have a Result.
func (o Outcome) Summarize(c *cli.Context, s *connect.Session, plan *wire.Plan) {
	failed, left := o.Result.Failed, o.Result.Left
	if plan.Empty() && o.Result.Done+len(failed)+len(left) == 0 {
		return
	}
	paint, labels := c.Palette(c.Err), progress.NewLabels(plan)
	for _, line := range labels.Failures(append(slices.Clip(failed), cancelledWithCause(o.Result)...)) {
		c.Notef("%s %s", paint.Bad("Error:"), line)
	}
	for _, line := range labels.Failures(parked(left)) {
		c.Notef("%s %s", paint.Warn("Unfinished:"), line)
	}
	if o.Result.Done+len(failed)+len(left) == 0 && plan.Blocked() {
		c.Notef("\nThe spec is applied, but not reached: its errors remain, and nothing was done on a host.")
		return
	}
	if o.Result.Done+len(failed)+len(left) == 0 {
		c.Notef("\nThe record is up to date; nothing had to be done on a host.%s", render.LeftOut(plan, paint))
		return
	}
	text := fmt.Sprintf("%s done", render.Count(o.Result.Done, "operation"))
	cancelled := 0
	for _, op := range failed {
		if op.Phase == string(state.Revoked) && op.WasCancelledByHand() {
			cancelled++
		}
	}
	if len(failed) > cancelled {
		text += fmt.Sprintf(", %d failed", len(failed)-cancelled)
	}
	if cancelled > 0 {
		text += fmt.Sprintf(", %d cancelled", cancelled)
	}
	if len(left) > 0 {
		text += fmt.Sprintf(", %d not done", len(left))
	}
	c.Notef("\n%s.%s", text, render.LeftOut(plan, paint))
	switch {
	case len(left) > 0 && o.Interrupted && s.Local != nil:
		c.Notef("The rest stays approved: the next apply goes on with it, and `novaplan cancel` withdraws it.")
	case len(failed)+len(left) > 0:
		c.Notef("`novaplan plan` shows what is left.")
	}
}

// parked returns the operations that have begun and are held up by an error.
func parked(left []wire.Operation) []wire.Operation {
	return slices.DeleteFunc(slices.Clone(left), func(o wire.Operation) bool {
		return o.Error == "" || o.Phase != string(state.Running) && o.Phase != string(state.Revoking)
	})
}

// cancelledWithCause returns the operations that were cancelled for their own reason, rather than by a user or because
// a predecessor was not done.
func cancelledWithCause(r *wire.Result) []wire.Operation {
	undone := map[string]bool{}
	for _, o := range slices.Concat(r.Failed, r.Left) {
		undone[o.ID] = true
	}
	return slices.DeleteFunc(slices.Clone(r.Left), func(o wire.Operation) bool {
		return o.Phase != string(state.Cancelled) || o.Error == "" || o.WasCancelledByHand() ||
			o.Action == string(state.Barrier) ||
			slices.ContainsFunc(o.After, func(id string) bool { return undone[id] })
	})
}
