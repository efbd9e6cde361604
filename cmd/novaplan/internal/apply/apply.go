package apply

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/secrets"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/spec"
)

// Folder plans the spec in dir, shows the plan, asks for approval and carries it out.
func Folder(ctx context.Context, c *cli.Context, dir string, opts *Options, command string) error {
	p, err := planning.Load(ctx, c, dir, &opts.Source, command)
	if err != nil {
		return err
	}
	if unedited := opts.Source; opts.editOnly && !opts.drains { // Only now, so that no file changes unnoticed.
		unedited.Overlay = nil
		opts.editsRevision = unedited.AppliedRevision(ctx, c, dir)
	}
	opts.NoteTargets(c)
	p.Session, err = connect.OpenWriter(ctx, p.Location, cluster.Options{Fleet: p.Spec.Fleet},
		reconcile.Options{Parallelism: opts.Parallelism})
	if err != nil {
		return err
	}
	if err := opts.qualifyAsks(p.Session); err != nil {
		_ = p.Session.Close()
		return err
	}
	if err := p.PlanAndCheck(ctx, c, opts.ToWire(), secrets.ForApply); err != nil {
		return err // The session is closed already.
	}
	defer p.Session.Close()
	a := &applier{c: c, p: p, opts: opts, command: command}
	if opts.drains && len(p.Plan.Unplaced) > 0 {
		if err := a.involveOthers(ctx); err != nil {
			return err
		}
	}
	return a.run(ctx)
}

// SavedPlan carries out the saved plan at path, or nothing if that is stale.
func SavedPlan(ctx context.Context, c *cli.Context, path string, opts *Options, command string) error {
	p, err := planning.OpenSaved(ctx, c, path, reconcile.Options{Parallelism: opts.Parallelism}, command)
	if err != nil {
		return err
	}
	defer p.Session.Close()
	if causes := p.UnseenWork(); len(causes) > 0 {
		return staleError(causes)
	}
	if err := p.ReviewCheckout(ctx); err != nil {
		return err
	}
	return (&applier{c: c, p: p, opts: opts, command: command}).run(ctx)
}

// Approved shows and carries out a plan that is part of something which the user has approved.
func Approved(ctx context.Context, c *cli.Context, p *planning.Proposal, opts planning.Options, command string) error {
	return (&applier{c: c, p: p, opts: &Options{Options: opts, AutoApprove: true}, command: command}).run(ctx)
}

// applier holds the state of one apply, from the plan to the outputs.
type applier struct {
	c       *cli.Context
	p       *planning.Proposal
	opts    *Options
	command string

	firstBase  uint64           // the revision that the first plan was made against
	unattended *wire.Unattended // nil if the user approved, or if no other apply overlapped
	approved   bool             // the controller has accepted a plan
	revision   uint64           // the one that was in force after that
	unanswered bool             // it is unknown whether it has accepted the last one
	ended      time.Time        // when the operations had ended
	leftOut    []string         // the due work that was planned or begun, but not done
}

// maxAttempts limits how often a stale plan is replaced and shown again.
const maxAttempts = 20

func (a *applier) run(ctx context.Context) error {
	defer a.undoEdits()
	a.firstBase = a.p.Plan.Base
	for range maxAttempts {
		again, err := a.attempt(ctx)
		if !again {
			return err
		}
	}
	return errors.New("the fleet changes faster than it can be planned; try again when it is quiet")
}

// attempt shows the plan, obtains approval and carries it out. It returns true if the plan was stale.
func (a *applier) attempt(ctx context.Context) (again bool, err error) {
	if a.opts.Purge {
		a.p.Plan = asPurge(a.p.Plan)
	}
	if a.opts.editOnly {
		a.p.Plan = a.asEditPlan(a.p.Plan)
	}
	plan := a.p.Plan
	if err := a.showPlan(); err != nil {
		return false, err
	}
	// A spec that is blocked entirely is not recorded either, so the last good one stays applied.
	if len(plan.Refused()) > 0 || plan.Blocked() && plan.Empty() {
		a.c.Notef("\nNothing was done.")
		a.adviseOnOthers()
		if a.hasOverlapped(ctx) {
			a.c.Notef("Somebody else applied at the same time (`novaplan history`). Get that change into your files " +
				"first:\nanything that is gone from the spec may only be missing from your copy.")
		}
		return false, cli.ExitCode(cli.ExitFailure)
	}
	if a.opts.editOnly {
		if err := checkEditOnly(plan, a.command); err != nil {
			return false, err
		}
	}
	if a.p.Request.From != (wire.From{}) {
		for _, line := range irreversibleChanges(plan) {
			a.c.Notef("! %s", line)
		}
	}
	if err := a.obtainApproval(ctx); err != nil {
		return false, err
	}
	if err := a.p.UploadImages(ctx, a.c); err != nil {
		return false, err
	}
	if err := a.writeEdits(ctx); err != nil {
		return false, err
	}
	r, err := a.execute(ctx)
	a.unanswered = err != nil && !isRefusal(err)
	if err != nil {
		return false, err
	}
	if r.Stale != nil && r.Interrupted {
		return false, context.Canceled
	}
	if r.Stale != nil {
		return a.handleStale(ctx, r.Stale)
	}
	if a.p.IsWhole() || a.opts.editsRevision > 0 && a.opts.editsRevision == plan.Base {
		a.p.NoteApplied(ctx, a.revision)
	}
	for i := range plan.Changes {
		if ch := &plan.Changes[i]; a.opts.editOnly && ch.Action == a.command {
			a.opts.powered = append(a.opts.powered, spec.Address(ch.Address).Local())
		}
	}
	a.opts.foundBusy = a.opts.drains && hasBusyGuests(plan, a.opts.Target)
	if err := a.finish(ctx, r); err != nil || !a.opts.Purge {
		return false, err
	}
	return false, a.purgeAll(ctx)
}

func (a *applier) showPlan() error {
	if a.opts.JSON {
		return json.NewEncoder(a.c.Out).Encode(wire.Event{
			FormatVersion: wire.EventFormat, Type: wire.EventPlan, At: time.Now().UTC(), Plan: a.p.Shown(),
		})
	}
	return a.p.Show(a.c, &a.opts.Options)
}

// confirm asks the user to approve the plan that was shown.
func (a *applier) confirm(ctx context.Context) error {
	if a.opts.Purge {
		return a.confirmPurge(ctx)
	}
	question := "Do this?"
	if a.opts.hasEdits() {
		question = "Make the edit, and do this?"
	}
	if a.command == "destroy" || a.opts.Destroy {
		question = "Really terminate all of this?"
		if stack := a.p.Session.Stack; stack != "" {
			question = "Really terminate all of this in stack " + stack + "?"
		}
	}
	return a.c.Confirm(ctx, "\n%s", question)
}

// handleStale switches to the current plan. A saved plan fails instead, because the user approved exactly that one.
func (a *applier) handleStale(ctx context.Context, plan *wire.Plan) (again bool, err error) {
	causes := a.p.ExplainStale(ctx, plan)
	if a.p.Saved {
		return false, staleError(causes)
	}
	if a.opts.drains && a.p.Request.Options.EditsOnly && a.findOtherWork(plan) != "" {
		return false, errors.New("the fleet changed meanwhile, and nothing was done; run the drain again")
	}
	if a.p.Folder != nil && !a.p.Request.Options.Destroy {
		specdir.RefuseMisnamed(plan, a.p.Folder.Beside())
	}
	a.c.Notef("\nThe fleet changed meanwhile and nothing was done yet:\n  %s\nThis is the plan now:\n",
		strings.Join(causes, "\n  "))
	a.p.Plan = plan
	err = a.p.ReviewCheckout(ctx)
	return err == nil, err
}

// staleError refuses a saved plan for one or more causes.
func staleError(causes []string) error {
	return &wire.Error{
		Code: wire.CodeStale, Message: "the saved plan is stale: " + causes[0],
		Detail: append(causes[1:], "Nothing was changed. Save a new plan with novaplan plan -out, and review that."),
	}
}
