package main

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/render"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/reconcile"
)

// keeps makes the controller keep the fleet as the spec in force says, beside carrying out what is approved. It begins
// at once, unless an earlier command left operations open: those wait for somebody's word.
func (c *controller) keeps(how reconcile.Keeping) {
	awake, rest := context.WithCancel(context.Background())
	c.rest = rest
	c.run = func(ctx context.Context) error {
		return together(ctx, c.Controller.Run, func(ctx context.Context) error {
			keeping, stop := context.WithCancel(ctx)
			defer stop()
			defer context.AfterFunc(awake, stop)()
			err := c.Keep(keeping, how)
			if awake.Err() != nil {
				<-ctx.Done() // what runs is still to be finished
			}
			return err
		})
	}
	if c.record.State().OpenOperations() == 0 {
		c.start()
	}
}

// keeps makes a controller that watch has just opened keep the fleet, or says why not yet.
func (w *watching) keeps(c *controller) {
	c.keeps(reconcile.Keeping{Interval: w.flags.look, Policy: w.flags.policy, Meter: w.stands})
	if open := c.record.State().OpenOperations(); open > 0 {
		w.c.note("Not kept yet: %s of an earlier command wait for a yes (novaplan approve, or the next change).",
			render.Count(open, "operation"))
	}
}

// latest hands on how the fleet stands; only the newest counts. It holds one.
type latest chan drift.Standing

// Stands replaces what nobody took yet. Only the keeper calls it.
func (l latest) Stands(s drift.Standing) {
	select {
	case <-l:
	default:
	}
	l <- s
}

// Looked counts nothing.
func (latest) Looked(time.Duration, bool) {}

// Planned counts nothing.
func (latest) Planned(reconcile.Origin, time.Duration, error) {}

// Mending counts nothing.
func (latest) Mending(drift.Kind, int) {}

// stood is what was said last of how the fleet stands.
type stood struct {
	open   map[drift.Key]bool
	cutOff string
	waits  []string
}

// drifted says what is new about how the fleet stands. What an apply left undone was said when it was.
func (w *watching) drifted(s drift.Standing) {
	open := map[drift.Key]bool{}
	for i := range s.Reports {
		r := &s.Reports[i]
		if r.Kind == drift.Unfinished {
			continue
		}
		open[r.Key()] = true
		if !w.told.open[r.Key()] {
			w.c.note("Not as recorded: %s: %s (%s; %s)", r.Address, r.Message, r.Kind, policyWords[r.Policy])
		}
	}
	for key := range w.told.open {
		if !open[key] {
			w.c.note("As it should be again: %s (%s)", key.Address, key.Kind)
		}
	}
	if s.CutOff != w.told.cutOff && s.CutOff != "" {
		w.c.note("Warning: %s.", s.CutOff)
	}
	for _, why := range s.Waits {
		if why != s.CutOff && !slices.Contains(w.told.waits, why) {
			w.c.note("Not mended by itself: %s.", why)
		}
	}
	w.told = stood{open: open, cutOff: s.CutOff, waits: s.Waits}
}

var policyWords = map[state.DriftPolicy]string{
	state.DriftMend: "to be mended", state.DriftReport: "only reported", state.DriftIgnore: "ignored",
}

// lost is told when the controller in this process has ended by itself; nil, which never tells, when there is none.
func (w *watching) lost() <-chan error {
	if w.session == nil || w.session.local == nil {
		return nil
	}
	return w.session.local.Failed()
}

// reopen gives up a controller that has ended. The next try, or the next save, opens the record again.
func (w *watching) reopen(err error) {
	if w.work != nil {
		w.work.leave()
		w.work = nil
	}
	w.waiting, w.id = nil, ""
	w.hangUp()
	if err == nil {
		err = errors.New("it ended")
	}
	w.trouble(err)
}

// finish lets what the keeper began end: an interruption means that nothing else is begun. The second signal aborts it,
// the third one leaves it to the next command.
func (w *watching) finish(signals <-chan os.Signal, pressed presses) {
	if w.session == nil || w.session.local == nil || pressed > 2 || !w.session.local.Started() {
		return
	}
	local := w.session.local
	local.Halt()
	ids := runningOperations(local.record.State())
	if len(ids) == 0 {
		return
	}
	next := "aborts it"
	if pressed > 1 {
		next = "leaves at once"
	}
	w.c.note("Finishing what was begun to mend the fleet. Ctrl-C again %s.", next)
	ctx, cancel := context.WithCancel(w.base)
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- local.Settle(ctx, ids) }()
	for {
		select {
		case err := <-ended:
			w.cutOff = w.cutOff || err != nil
			return
		case s := <-signals:
			if !pressed.count(s) {
				continue
			}
			if pressed > 2 {
				w.cutOff = true
				cancel()
				<-ended
				return
			}
			w.c.note("Aborting what runs. Ctrl-C again leaves at once; the next apply clears up.")
			local.Abort()
		}
	}
}
