package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/names"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/progress"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/escape"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/spec"
)

func newCancel(c *cli.Context) *cobra.Command {
	x := &canceller{c: c}
	var source planning.Source
	cmd := &cobra.Command{
		Use:   "cancel [ADDRESS|OPERATION]...",
		Short: "Stop an apply, or some of its operations",
		Long: `Cancel stops work that is under way. It withdraws operations that haven't begun, along with those that
depend on them, and undoes running ones. An operation that is too far along to be undone is finished
instead. Cancel waits, and reports what became of each. The exit code is 1 if an operation can't end
yet.

Name a guest, a host, an address, or the ID of an operation or request. Without an argument it cancels
everything, and asks first if the work comes from several requests.

Cancel doesn't change the spec, so the next apply starts the work again unless you take your edit back.
A server or novaplan watch doesn't restart it by itself, except for repairs and scheduled work.`,
		Example: "  novaplan cancel\n  novaplan cancel instance.db\n  novaplan cancel 12-3",
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if x.format != "table" && x.format != "json" {
				return cli.UsageError(cmd, fmt.Sprintf("-o %s: want table or json", x.format))
			}
			for i := range args {
				args[i] = cli.RequoteKey(args[i])
			}
			x.location = source.Locate(c, ".", cmd.Name())
			x.session, err = connect.OpenOwner(cmd.Context(), x.location)
			if err != nil {
				return err
			}
			defer x.close()
			files := source.Names(cmd.Context(), c, ".", cmd.Name()).Files
			if err := x.resolveNames(cmd.Context(), args, files); err != nil {
				return err
			}
			return x.run(cmd.Context(), args)
		},
	}
	addSimulationFlag(cmd.Flags(), &source.Simulate)
	cmd.Flags().BoolVar(&x.approve, "auto-approve", false, "go ahead without asking for confirmation")
	cmd.Flags().StringVarP(&x.format, "output", "o", "table", "print in this `FORMAT`: table or json")
	return cmd
}

const (
	cancelPoll     = 250 * time.Millisecond
	cancelPatience = time.Minute // for a new leader, or for the record's lock
	cancelRows     = 20          // of a list that is only an overview
)

// canceller is one run of cancel.
type canceller struct {
	c        *cli.Context
	approve  bool
	format   string
	location connect.Location
	session  *connect.Session // nil after its controller has gone
}

func (x *canceller) close() {
	if x.session != nil {
		_ = x.session.Close() // The record has all that was done.
		x.session = nil
	}
}

// call calls f with a session, and again if the controller goes away: an apply exits with its last operation.
func (x *canceller) call(ctx context.Context, f func(*connect.Session) error) error {
	for began := time.Now(); ; {
		var err error
		if x.session == nil {
			x.session, err = connect.OpenOwner(ctx, x.location)
		}
		if err == nil {
			if err = f(x.session); err == nil || x.session.Local != nil {
				return err
			}
		}
		passing := []string{wire.CodeNoLeader, wire.CodeUnavailable, wire.CodeBusy, wire.CodeCanceled}
		if refusal, ok := errors.AsType[*wire.Error](err); ok && !slices.Contains(passing, refusal.Code) ||
			time.Since(began) > cancelPatience || loop.Sleep(ctx, cancelPoll) != nil {
			return err
		}
		x.close()
	}
}

func (x *canceller) send(
	ctx context.Context, req wire.CancelOperationsRequest,
) (ops []wire.CancelledOperation, err error) {
	req.By = cli.UserAtHost()
	err = x.call(ctx, func(s *connect.Session) error {
		answer, err := s.CancelOperations(ctx, req)
		ops = answer.Operations
		return err
	})
	return ops, err
}

// resolveNames replaces the names of guests and hosts by their addresses. The ID of an operation or request comes first.
func (x *canceller) resolveNames(ctx context.Context, targets []string, files names.Source) error {
	r := names.Resolver{Kinds: []string{"host"}, Files: files, Record: func() (d *names.Directory, err error) {
		err = x.call(ctx, func(s *connect.Session) (err error) {
			d, err = planning.NamesInRecord(ctx, s, targets)
			return err
		})
		return d, err
	}}
	for i, word := range targets {
		if names.IsAddress(word) {
			continue
		}
		_, err := x.send(ctx, wire.CancelOperationsRequest{Targets: []string{word}, DryRun: true})
		unknown, ok := errors.AsType[*wire.Error](err)
		if !ok || unknown.Code != wire.CodeNotFound {
			if _, dotted := spec.ParseAddress(word); dotted != nil { // The controller takes db.example for an address.
				continue
			}
		}
		a, err := r.Address(word)
		if e, isAnswer := errors.AsType[*wire.Error](err); isAnswer && ok && e.Code == wire.CodeNotFound {
			unknown.Detail = append(e.Detail, unknown.Detail...)
			return unknown
		} else if err != nil {
			return err
		}
		targets[i] = string(a)
	}
	return nil
}

func (x *canceller) run(ctx context.Context, targets []string) error {
	ops, err := x.send(ctx, wire.CancelOperationsRequest{Targets: targets, All: len(targets) == 0, DryRun: true})
	if err != nil {
		return err
	}
	ops = slices.DeleteFunc(ops, func(o wire.CancelledOperation) bool { return state.Phase(o.Phase).Final() })
	if len(targets) == 0 {
		err = x.confirm(ctx, ops)
	}
	switch {
	case err != nil:
	case len(ops) > 0:
		x.c.Notef("Cancelling %s ...", render.Count(len(ops), "operation"))
		ops, err = x.cancelAndWait(ctx, ops)
	case len(targets) > 0:
		x.c.Notef("Nothing is under way for %s.", strings.Join(targets, ", "))
	default:
		x.c.Notef("Nothing is under way.")
	}
	if err != nil {
		return err
	}
	if x.format == "json" {
		err = render.WriteJSON(x.c.Out, wire.Cancellation{Operations: ops})
	}
	if i := slices.IndexFunc(ops, func(o wire.CancelledOperation) bool { return o.Waits != "" }); i >= 0 {
		return fmt.Errorf("operation %s stays cancelled, but can't end yet; once the cause is gone, %s ends it",
			ops[i].ID, advise.Command("cancel %s", ops[i].ID))
	}
	if x.format != "json" && len(ops) > 0 {
		x.showStillWanted(ctx)
	}
	return err
}

// confirm asks before the work of several requests is cancelled, because some may be another person's.
func (x *canceller) confirm(ctx context.Context, ops []wire.CancelledOperation) error {
	var firsts []wire.CancelledOperation
	counts := map[string]int{}
	for _, o := range ops {
		counts[o.Request]++
		if counts[o.Request] == 1 {
			firsts = append(firsts, o)
		}
	}
	if len(firsts) < 2 || x.approve {
		return nil
	}
	for _, o := range firsts {
		x.c.Notef("Request %s has %s, beginning with %s", o.Request, render.Count(counts[o.Request], "operation"),
			progress.Labels{}.Describe(&o.Operation))
	}
	return x.c.Confirm(ctx, "Cancel all %d requests?", len(firsts))
}

// cancelAndWait returns the operations once each has ended or can't go on.
func (x *canceller) cancelAndWait(
	ctx context.Context, open []wire.CancelledOperation,
) (settled []wire.CancelledOperation, err error) {
	for len(open) > 0 && err == nil {
		var req wire.CancelOperationsRequest
		for _, o := range open {
			req.Targets = append(req.Targets, o.ID)
		}
		if open, err = x.send(ctx, req); err != nil {
			break
		}
		open = slices.DeleteFunc(open, func(o wire.CancelledOperation) bool {
			if !state.Phase(o.Phase).Final() && o.Waits == "" {
				return false
			}
			if settled = append(settled, o); x.format != "json" {
				fmt.Fprintf(x.c.Out, "%s: %s\n", progress.Labels{}.Describe(&o.Operation), escape.Line(describeCancelled(o)))
			}
			return true
		})
		if len(open) > 0 {
			err = loop.Sleep(ctx, cancelPoll)
		}
	}
	slices.SortFunc(settled, func(a, b wire.CancelledOperation) int { return state.CompareIDs(a.ID, b.ID) })
	return settled, err
}

func describeCancelled(o wire.CancelledOperation) string {
	switch state.Phase(o.Phase) {
	case state.Cancelled:
		return "withdrawn before it began"
	case state.Revoked:
		return "undone (" + o.Error + ")"
	case state.Done:
		return "finished, because it was past its point of no return"
	case state.Failed:
		return "failed: " + o.Error
	}
	return "waits: " + o.Waits
}

// showStillWanted lists the changes that the applied spec still asks for.
func (x *canceller) showStillWanted(ctx context.Context) {
	var plan *wire.Plan
	if err := x.call(ctx, func(s *connect.Session) (err error) {
		plan, err = s.Plan(ctx, wire.PlanRequest{})
		return err
	}); err != nil || plan.Blocked() {
		x.c.Notef("\nThe spec is unchanged. `novaplan plan` shows what it still asks for.")
		return
	}
	changes := slices.DeleteFunc(plan.Changes, func(ch wire.Change) bool { return ch.Action == "continue" })
	if len(changes) == 0 {
		x.c.Notef("\nThe spec asks for nothing more.")
		return
	}
	x.c.Notef("\nThe spec still asks for:")
	for _, ch := range changes[:min(len(changes), cancelRows)] {
		x.c.Notef("  %s %s%s", ch.Action, ch.Address, strings.TrimSuffix(": "+escape.Line(ch.Reason.Message), ": "))
	}
	if len(changes) > cancelRows {
		x.c.Notef("  and %d more", len(changes)-cancelRows)
	}
	x.c.Notef("Take the edit back, or the next `novaplan apply` begins that again.")
}
