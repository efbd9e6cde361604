package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/progress"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/tuning"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/planner/plan"
)

// execute approves the plan and follows it to its end. Meanwhile Ctrl-C does not end the process but goes to an
// Interrupter. A closed terminal counts as the first Ctrl-C.
func (a *applier) execute(ctx context.Context) (Outcome, error) {
	var out Outcome
	work, leave := context.WithCancel(context.WithoutCancel(ctx))
	defer leave()
	signals, stopSignals := cli.NotifyInterrupts()
	defer stopSignals()

	request := a.p.ApplyRequest(a.opts.Message, a.p.GitCommit())
	request.Unattended = a.unattended
	stop := Interrupter{CLI: a.c, Session: a.p.Session, Request: request.Request, Leave: leave}
	show := a.newReporter()
	defer show.Close()
	done, approved := make(chan error, 1), make(chan struct{}, 1)
	retrying, stopRetrying := context.WithCancel(work)
	defer stopRetrying()
	go func() {
		var err error
		out, err = Submit(client.RetryUntil(work, retrying.Done()), a.p.Session, request,
			func(e wire.Event) error {
				if e.Type == wire.EventApproved {
					a.approved, a.revision = true, e.Revision
					if request.Spec != nil && e.Revision > a.p.Plan.Base {
						a.c.Applied = append(a.c.Applied, e.Revision)
					}
					approved <- struct{}{}
				}
				if o := e.Operation; e.Type == wire.EventFinished && o != nil && o.Unverified {
					a.leftOut = append(a.leftOut,
						"older backups of "+cmp.Or(o.Volume, o.Instance)+" failed verification")
				}
				if e.Result != nil {
					e.Result.LeftOut = a.p.Plan.LeftOut
				}
				return show.Report(e)
			})
		done <- err
	}()
	pressed := cli.Interrupts(0)
	for {
		select {
		case err := <-done:
			out.Interrupted = pressed > 0
			if errors.Is(err, ErrControllerGone) {
				err = fmt.Errorf("%w; the next apply goes on with it", err)
			}
			return out, err
		case <-approved:
			if pressed > 0 && a.p.Session.Local == nil { // The signal came before there was anything to withdraw.
				stop.Interrupt(work, 1)
			}
		case s := <-signals:
			stopRetrying()
			// A closed laptop must not withdraw work from a server.
			if s == platform.Hangup && a.p.Session.Local == nil {
				pressed.Add(s)
				leave()
			} else if pressed.Add(s) {
				stop.Interrupt(work, pressed)
			}
		}
	}
}

// finish runs housekeeping, prints the summary and the outputs, and returns the exit status.
func (a *applier) finish(ctx context.Context, r Outcome) error {
	interruptible := ctx
	ctx = context.WithoutCancel(ctx)
	// Housekeeping lists the whole fleet, when the heap is at its largest anyway.
	defer tuning.StopGrowing()()
	a.ended = time.Now()
	// Housekeeping waits for every host. After a stop, start or reboot, it is left to the next apply if one hangs.
	isUrgent := slices.Contains([]string{"stop", "start", "reboot"}, a.command)
	if local := a.p.Session.Local; local != nil && !r.Interrupted && !(isUrgent && local.HasLateHosts()) {
		if err := local.Housekeeping(ctx); err != nil {
			a.c.Warnf("clearing up: %v", err)
		}
		behind, err := local.UpdateReplicas(interruptible, a.c.Notef)
		if err != nil {
			a.c.Warnf("%v", err)
		}
		if behind || err != nil {
			a.leftOut = append(a.leftOut, "not every replica was updated")
		}
		if a.command == "apply" {
			a.mergeSnapshots(interruptible)
		}
	}
	if !a.opts.JSON {
		r.Summarize(a.c, a.p.Session, render.About(a.c.Guests, a.p.Plan))
	}
	a.hintRevert(r)
	a.hintRestoreAgain(r)
	if err := a.showOutputs(ctx); err != nil {
		return err
	}
	switch {
	case r.Interrupted:
		return cli.ExitCode(cli.ExitInterrupted)
	case len(r.Result.Failed)+len(r.Result.Left) > 0 || a.p.Plan.Blocked():
		return cli.ExitCode(cli.ExitFailure)
	}
	return a.checkNothingLeftOut()
}

// mergeSnapshots gives back the room of deleted snapshots, as a server does by itself.
func (a *applier) mergeSnapshots(ctx context.Context) {
	err := a.p.Session.Local.MergeSnapshots(ctx, func(base *state.Trash) {
		a.c.Notef("Merging the deleted %s. Ctrl-C leaves that to the next apply.", base.Instance)
	})
	if err != nil && ctx.Err() == nil {
		a.c.Warnf("clearing up: %v", err)
	}
}

// checkNothingLeftOut fails if a command for the whole stack has left out work that was due. Cron sees only the exit
// status.
func (a *applier) checkNothingLeftOut() error {
	o := &a.p.Request.Options
	if a.command != "apply" && a.command != "destroy" || len(o.Target)+len(o.Exclude)+len(o.Asks) > 0 {
		return nil
	}
	var left []string
	for _, m := range a.p.Plan.Warnings {
		if m.Code == plan.CodeLeftOut {
			left = append(left, m.Summary)
		}
	}
	if left = slices.Concat(left, a.leftOut); len(left) == 0 {
		return nil
	}
	return &wire.Error{Code: wire.CodeFailed, Message: "work that is due was not done", Detail: left}
}

// hintRevert prints how to restore root disks that were just replaced, since this is when users notice missing data.
func (a *applier) hintRevert(r Outcome) {
	var rebuilt []string
	for i := range a.p.Plan.Changes {
		if ch := &a.p.Plan.Changes[i]; ch.Action == "rebuild" {
			rebuilt = append(rebuilt, ch.Address)
		}
	}
	if len(rebuilt) == 0 || r.Result.Done == 0 || a.opts.JSON {
		return
	}
	a.c.Notef("What was on replaced root disks is kept for a while: %s brings it back, "+
		"`novaplan trash list` says until when.", advise.Command("revert %s", rebuilt[0]))
}

func (a *applier) newReporter() progress.Reporter {
	if a.opts.JSON {
		return progress.NewJSON(a.c.Out)
	}
	return progress.NewText(a.c, a.p.Plan)
}
