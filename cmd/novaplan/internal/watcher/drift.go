package watcher

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/spec"
)

// enableDriftControl turns on drift repair in a newly opened controller, and reports if that has to wait.
func (w *watcher) enableDriftControl(c *connect.Controller) {
	c.EnableDriftControl(driftcontrol.Options{Interval: w.opts.ObserveInterval, Policy: w.opts.policy, Meter: w.drift})
	if open := c.Record.State().OpenOperations(); open > 0 {
		w.c.Notef("Not kept yet: %s of an earlier command wait for a yes (`novaplan approve`, or the next change).",
			render.Count(open, "operation"))
	}
}

// driftUpdates passes the drift controller's findings to the watcher. It has capacity 1 and keeps only the newest.
type driftUpdates chan drift.Status

// StatusChanged replaces any unread findings. Only the drift controller calls it.
func (d driftUpdates) StatusChanged(s drift.Status) {
	select {
	case <-d:
	default:
	}
	d <- s
}

// HostObserved does nothing, because the watcher has no metrics.
func (driftUpdates) HostObserved(time.Duration, bool) {}

// Planned does nothing, because the watcher has no metrics.
func (driftUpdates) Planned(driftcontrol.Origin, time.Duration, error) {}

// RepairsApproved does nothing, because the watcher has no metrics.
func (driftUpdates) RepairsApproved(drift.Kind, int) {}

// driftSummary is the drift that has been reported to the user.
type driftSummary struct {
	open   map[drift.Key]bool
	cutOff string
	waits  []string
}

// reportDrift prints the changes in drift. It skips unfinished work, which the apply has already reported.
func (w *watcher) reportDrift(s drift.Status) {
	open := map[drift.Key]bool{}
	var found, gone []string
	for i := range s.Reports {
		r := &s.Reports[i]
		if r.Kind == drift.Unfinished {
			continue
		}
		open[r.Key()] = true
		if !w.reported.open[r.Key()] {
			found = append(found, fmt.Sprintf("%s: %s (%s; %s)", r.Address, r.Message, r.Kind, policyWords[r.Policy]))
		}
	}
	for key := range w.reported.open {
		if !open[key] {
			gone = append(gone, fmt.Sprintf("%s (%s)", key.Address, key.Kind))
		}
	}
	slices.Sort(gone)
	w.noteFolded("Not as recorded: %s", found)
	w.noteFolded("As it should be again: %s", gone)
	if s.CutOff != w.reported.cutOff && s.CutOff != "" {
		w.c.Notef("Warning: %s.", s.CutOff)
	}
	w.noteFolded("Not repaired automatically: %s.", slices.DeleteFunc(slices.Clone(s.Waits), func(reason string) bool {
		return reason == s.CutOff || slices.Contains(w.reported.waits, reason)
	}))
	w.reported = driftSummary{open: open, cutOff: s.CutOff, waits: s.Waits}
}

// rememberShown notes the gaps that a printed plan has told of.
func (w *watcher) rememberShown(p *wire.Plan) {
	for _, m := range p.Errors {
		w.gaps[spec.Address(m.Address)] = true
	}
	for i := range p.Unplaced {
		w.gaps[spec.Address(p.Unplaced[i].Address)] = true
	}
	for _, a := range p.LeftAsTheyAre() {
		w.gaps[spec.Address(a)] = true
	}
}

// reportGaps prints the parts of the applied spec that have become unreachable without a save, or reachable again. An
// apply reports its own failures.
func (w *watcher) reportGaps(gaps []drift.Gap) {
	if w.active != nil {
		return
	}
	known, wasBlocked := w.gaps, w.blocked
	w.gaps, w.blocked = map[spec.Address]bool{}, nil
	var found []string
	for _, g := range gaps {
		if g.Class == drift.Undone && !g.Tries.Withdrawn || g.Code == plan.CodeHeld { // Any start holds its domain.
			continue
		}
		if !known[g.Address] && !w.gaps[g.Address] {
			found = append(found, strings.TrimPrefix(fmt.Sprintf("%s: %s", g.Address, g.Problem), ": "))
		}
		if g.Address != "" && (g.Class == drift.Refused || g.Class == drift.Unplaced) {
			w.blocked = append(w.blocked, string(g.Address))
		}
		w.gaps[g.Address] = true
	}
	w.noteFolded("Not as the spec says: %s", found)
	slices.Sort(wasBlocked)
	w.noteFolded("No longer blocked: %s", slices.DeleteFunc(slices.Compact(wasBlocked), func(a string) bool {
		return w.gaps[spec.Address(a)]
	}))
}

// noteFolded prints one line for each cause among texts.
func (w *watcher) noteFolded(format string, texts []string) {
	for _, text := range render.FoldTexts(texts) {
		w.c.Notef(format, text)
	}
}

var policyWords = map[state.DriftPolicy]string{
	state.DriftMend: "to be mended", state.DriftReport: "only reported", state.DriftIgnore: "ignored",
}

// controllerFailed delivers the error of a local controller that has stopped. Without one it returns nil, which blocks
// forever.
func (w *watcher) controllerFailed() <-chan error {
	if w.session == nil || w.session.Local == nil {
		return nil
	}
	return w.session.Local.Failed()
}

// handleControllerFailure closes a controller that has stopped. The next retry or save reopens the record.
func (w *watcher) handleControllerFailure(err error) {
	if w.active != nil {
		w.active.detach()
		w.active = nil
	}
	w.pending, w.pendingID = nil, ""
	w.closeSession()
	if err == nil {
		err = errors.New("it ended")
	}
	w.handleError(err)
}

// finishRepairs waits for running repairs after an interruption, and starts no new ones. A second signal aborts them,
// and a third leaves them to the next command.
func (w *watcher) finishRepairs(signals <-chan os.Signal, pressed cli.Interrupts) {
	if w.session == nil || w.session.Local == nil || pressed > 2 || !w.session.Local.Started() {
		return
	}
	local := w.session.Local
	local.Halt()
	ids := connect.RunningOperations(local.Record.State())
	if len(ids) == 0 {
		return
	}
	next := "aborts them"
	if pressed > 1 {
		next = "leaves at once"
	}
	w.c.Notef("Finishing the running repairs. Ctrl-C again %s.", next)
	ctx, cancel := context.WithCancel(w.base)
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- local.AwaitOperations(ctx, ids) }()
	for {
		select {
		case err := <-ended:
			w.incomplete = w.incomplete || err != nil
			return
		case s := <-signals:
			if !pressed.Add(s) {
				continue
			}
			if pressed > 2 {
				w.incomplete = true
				cancel()
				<-ended
				return
			}
			w.c.Notef("Aborting the running operations. Ctrl-C again leaves at once; `novaplan cancel` then undoes them.")
			local.Abort()
		}
	}
}
