package main

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/spec"
)

// applyFlags are the flags of apply and destroy.
type applyFlags struct {
	planFlags
	approve     bool
	parallel    int
	parallelSet bool // Parallelism was given explicitly
	message     string
	applied     bool   // of a one-off event: the spec that was applied last counts, not the files
	purges      bool   // of a destroy: nothing is kept in the trash
	agreed      bool   // it is the rest of something that a person has confirmed as a whole
	named       string // the name that confirms it
}

// defaultParallelism is the default of -parallelism.
const defaultParallelism = 10

func addParallelismFlag(cmd *cobra.Command, n *int) {
	cmd.Flags().IntVar(n, "parallelism", defaultParallelism, "operations at once, within the spec's own limits")
}

// addSimulationFlag adds -simulate to a command that uses the record but no spec.
func addSimulationFlag(flags *pflag.FlagSet, simulate *bool) {
	flags.BoolVar(simulate, "simulate", false, "of the folder's simulation")
}

// addApprovalFlags adds the flags of every command that carries out a plan.
func addApprovalFlags(cmd *cobra.Command, f *applyFlags) {
	cmd.Flags().BoolVar(&f.approve, "auto-approve", false, "don't ask")
	addParallelismFlag(cmd, &f.parallel)
	cmd.Flags().StringVar(&f.message, "message", "", "why, for the history")
}

func newApply(c *cli) *cobra.Command {
	var flags applyFlags
	cmd := &cobra.Command{
		Use:   "apply [DIR|PLANFILE]",
		Short: "Do what plan shows, after asking",
		Long: `Apply plans, shows the plan, asks, and carries it out. With a saved plan it does exactly that, or nothing when the
fleet is not any more as the plan saw it. When somebody else applies to the same server meanwhile, it plans again; with
-auto-approve it stops rather than take back what the other one just made.

The first Ctrl-C lets running operations finish and starts none; the second one aborts them. Where a server or novaplan watch
does the work, the first one withdraws what hasn't begun, and the second one only leaves: what runs goes on. Whatever was cut off, also by
kill -9, is finished or undone by the next apply.`,
		Example: `  novaplan apply
  novaplan apply -auto-approve -json > events.ndjson
  novaplan apply fleet.plan`,
		Args: atMost(1, "one folder or saved plan"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return c.apply(cmd, folderOf(args), &flags, "apply")
		},
	}
	addPlanFlags(cmd, &flags.planFlags)
	addApprovalFlags(cmd, &flags)
	cmd.Flags().BoolVar(&flags.destroy, "destroy", false, "terminate everything in the spec")
	return cmd
}

func (c *cli) apply(cmd *cobra.Command, path string, flags *applyFlags, command string) error {
	if err := checkPlanFlags(cmd, &flags.planFlags); err != nil {
		return err
	}
	if flags.parallel < 1 {
		return usage(cmd, fmt.Sprintf("-parallelism %d: want 1 or more", flags.parallel))
	}
	if c.server() != nil && !flags.simulate && cmd.Flags().Changed("parallelism") {
		c.warnParallelism("the server")
	}
	saved := isFile(path)
	if saved && command == "destroy" {
		return usage(cmd, path+" is a file; destroy takes the folder of a spec")
	}
	if saved {
		if err := checkSaved(cmd); err != nil {
			return err
		}
	} else if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) && noFolder(path) == nil {
		return fmt.Errorf("there is no folder and no saved plan %s", path)
	}
	if flags.json && !flags.approve && !saved {
		return usage(cmd, "-json can't ask: it needs -auto-approve or a saved plan")
	}
	defer limitGarbage(garbageOfApply)()
	if saved {
		return c.applySaved(cmd.Context(), path, flags, command)
	}
	return c.applyFolder(cmd.Context(), path, flags, command)
}

// applyFolder plans the spec in dir, shows the plan, asks for approval and carries it out.
func (c *cli) applyFolder(ctx context.Context, dir string, flags *applyFlags, command string) error {
	p, err := c.prepare(ctx, dir, &flags.specFlags, command)
	if err != nil {
		return err
	}
	p.session, err = take(ctx, p.place, cluster.Options{Fleet: p.spec.Fleet},
		reconcile.Options{Parallelism: flags.parallel})
	if err != nil {
		return err
	}
	if err := p.asked(ctx, c, flags.options(), keyToKeep); err != nil {
		return err // The session is closed already.
	}
	defer p.session.close()
	return (&applying{c: c, p: p, flags: flags, command: command}).run(ctx)
}

// applySaved carries out the saved plan at path, or nothing if that is stale.
func (c *cli) applySaved(ctx context.Context, path string, flags *applyFlags, command string) error {
	p, err := c.openSaved(ctx, path, reconcile.Options{Parallelism: flags.parallel}, command)
	if err != nil {
		return err
	}
	defer p.session.close()
	return (&applying{c: c, p: p, flags: flags, command: command}).run(ctx)
}

// isFile tells a saved plan from a folder.
func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

// applying is one apply, from the plan to the outputs.
type applying struct {
	c       *cli
	p       *planned
	flags   *applyFlags
	command string

	firstBase  uint64           // the revision that the first plan was made against
	unattended *wire.Unattended // nil: a person has agreed, or nobody else has applied meanwhile
}

// attempts is how often a plan that became stale is shown and asked about again.
const attempts = 20

func (a *applying) run(ctx context.Context) error {
	a.firstBase = a.p.plan.Base
	for range attempts {
		again, err := a.once(ctx)
		if !again {
			return err
		}
	}
	return errors.New("the fleet changes faster than it can be planned; try again when it is quiet")
}

// once shows the plan, asks and carries it out. It reports true when the plan was stale.
func (a *applying) once(ctx context.Context) (again bool, err error) {
	if a.flags.purges {
		a.p.plan = withoutTrash(a.p.plan)
	}
	plan := a.p.plan
	if err := a.show(); err != nil {
		return false, err
	}
	// A spec of which nothing can be done doesn't come into force either: the last good one stays.
	if len(plan.Refused()) > 0 || plan.Blocked() && plan.Empty() {
		a.c.note("\nNothing was done.")
		if plan.Base > a.firstBase {
			a.c.note(
				"Somebody else applied at the same time (novaplan history). Get that change into your files first.")
		}
		return false, exit(exitError)
	}
	if a.p.request.From != (wire.From{}) {
		for _, line := range irreversible(plan) {
			a.c.note("! %s", line)
		}
	}
	if err := a.agree(ctx); err != nil {
		return false, err
	}
	r, err := a.carryOut(ctx)
	if err != nil {
		return false, err
	}
	if r.stale != nil && r.interrupted {
		return false, context.Canceled
	}
	if r.stale != nil {
		return a.stale(r.stale)
	}
	if err := a.conclude(ctx, r); err != nil || !a.flags.purges {
		return false, err
	}
	return false, a.purgeAll(ctx)
}

func (a *applying) show() error {
	if a.flags.json {
		return json.NewEncoder(a.c.Out).Encode(wire.Event{
			FormatVersion: wire.EventFormat, Type: wire.EventPlan, At: time.Now().UTC(), Plan: a.p.plan,
		})
	}
	return a.p.show(a.c, &a.flags.planFlags)
}

// ask wants a yes to the plan that was shown.
func (a *applying) ask(ctx context.Context) error {
	if a.flags.purges {
		return a.askPurge(ctx)
	}
	question := "Do this?"
	if a.command == "destroy" || a.flags.destroy {
		question = "Really terminate all of this?"
	}
	return a.c.confirm(ctx, "\n%s", question)
}

// stale takes the plan as it is now. A saved plan is refused instead: somebody agreed to it and nothing else.
func (a *applying) stale(plan *wire.Plan) (again bool, err error) {
	if a.p.saved {
		e := &wire.Error{
			Code: "stale", Message: "the saved plan is stale: the fleet or its record changed since it was made",
			Detail: []string{"Nothing was changed. Plan again, and look at what is different now."},
		}
		return false, e
	}
	if a.p.folder != nil && !a.p.request.Options.Destroy {
		refuseMisnamed(plan, a.p.folder.Beside())
	}
	a.c.note("\nThe fleet changed meanwhile and nothing was done yet. This is the plan now:\n")
	a.p.plan = plan
	return true, nil
}

// applyRequest returns a request, with a new ID, that approves the plan. The message and commit go into the history.
func (p *planned) applyRequest(message, commit string) wire.ApplyRequest {
	id := make([]byte, 8)
	_, _ = rand.Read(id) // crypto/rand never fails.
	return wire.ApplyRequest{
		Spec: p.request.Spec, From: p.request.From, Options: p.request.Options,
		Base: p.plan.Base, Digest: p.plan.Digest,
		By: operator(), Message: message, Commit: commit, Request: hex.EncodeToString(id),
	}
}

// withSpec returns a proposal for another spec in the same session, with the request encoded and no plan yet.
func (p *planned) withSpec(ctx context.Context, c *cli, s *spec.Spec) (*planned, error) {
	other := &planned{session: p.session, spec: s, place: p.place}
	if other.place.simulate {
		other.place.rewire(s)
	}
	if err := c.contents().identifyAll(ctx, s, other.place.mode()); err != nil {
		return nil, err
	}
	return other, other.send(ctx, keyToLook)
}

// operator names who approves, as the history shows it.
func operator() string {
	host, err := os.Hostname()
	if err != nil {
		return user()
	}
	return user() + "@" + host
}
