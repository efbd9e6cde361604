package roll

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/apply"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile"
)

// Options are the flags of novaplan roll.
type Options struct {
	planning.Options
	Command                    string
	Timeout                    time.Duration // for a host to be back, or to come to rest before its service
	NoReboot, NoRebalance      bool
	AutoApprove, DryRun, Abort bool
}

// driver is one run of the command.
type driver struct {
	c       *cli.Context
	opts    *Options
	at      connect.Location
	session *connect.Session
	roll    *wire.Roll        // as of the last step
	said    map[string]string // the last printed reason for waiting, by host
	locked  *os.File          // see lock
}

// Run begins, continues, shows or aborts a roll.
func Run(ctx context.Context, c *cli.Context, opts *Options) (err error) {
	ctx, cancel := cli.WithHangup(ctx)
	defer cancel()
	d := &driver{c: c, opts: opts, at: opts.Locate(c, ".", "roll"), said: map[string]string{}}
	if opts.DryRun {
		d.session, err = connect.OpenExisting(ctx, d.at)
	} else {
		d.session, err = connect.OpenShared(ctx, d.at, reconcile.Options{})
	}
	if err != nil {
		return err
	}
	defer d.session.Close()
	if !opts.DryRun {
		d.locked, err = d.lock(ctx)
		if err != nil {
			return err
		}
		defer d.locked.Close()
	}
	d.roll, err = d.session.Roll(ctx)
	if err != nil {
		return err
	}
	switch {
	case d.roll.Version != 0:
		err = d.takeOver(ctx)
	case opts.Abort:
		err = errors.New("no roll is in progress")
	default:
		err = d.begin(ctx)
	}
	if err != nil || opts.DryRun || opts.Abort {
		return err
	}
	defer d.showPresence(ctx)()
	return d.explainStop(ctx, d.drive(ctx))
}

// presenceInterval is how often the controller hears that the command still runs, also while it waits for a person.
const presenceInterval = 10 * time.Second

// showPresence keeps the roll from counting as interrupted until leave is called. Errors are ignored: a lost report
// only makes a wrong item appear, or a right one late.
func (d *driver) showPresence(ctx context.Context) (leave func()) {
	report := func(ctx context.Context, state string) {
		ctx, cancel := context.WithTimeout(ctx, presenceInterval/2)
		defer cancel()
		_ = d.session.ReportRollCommand(ctx, state)
	}
	ctx, stop := context.WithCancel(ctx)
	var reporting sync.WaitGroup
	reporting.Go(func() {
		for report(ctx, "runs"); loop.Sleep(ctx, presenceInterval) == nil; {
			report(ctx, "runs")
		}
	})
	return func() {
		stop()
		if reporting.Wait(); d.roll.Version != 0 {
			report(context.WithoutCancel(ctx), "ended")
		}
	}
}

// begin shows the waves, asks, and has them recorded.
func (d *driver) begin(ctx context.Context) error {
	p, err := planning.InForce(ctx, d.session, d.at, &d.opts.Options)
	if err == nil {
		err = p.Show(d.c, &d.opts.Options)
	}
	switch {
	case err != nil:
		return err
	case p.Plan.Blocked():
		return cli.ExitCode(cli.ExitFailure)
	case len(p.Plan.Waves) == 0:
		return errors.New("the applied spec has no host to service")
	case d.opts.DryRun:
		return nil
	}
	var hosts []string
	for _, wave := range p.Plan.Waves {
		hosts = append(hosts, wave.Hosts...)
	}
	if err := d.checkCommand(ctx, hosts); err != nil {
		return err
	}
	noReboot := d.opts.NoReboot
	if d.session.Peer.Mode == string(state.Sim) && !noReboot {
		d.c.Notef("Simulated hosts don't reboot, so no reboot is waited for.")
		noReboot = true
	}
	if !d.opts.NoRebalance {
		d.c.Notef("After the last wave the fleet is rebalanced, with further live moves.")
	}
	if err := d.confirm(ctx, "Do this?"); err != nil {
		return err
	}
	return d.step(ctx, planner.RollBegin, wire.RollRequest{
		Options: &p.Request.Options, Digest: p.Plan.Digest, NoReboot: noReboot, NoRebalance: d.opts.NoRebalance,
	})
}

// takeOver shows the roll that is in progress, and continues or aborts it.
func (d *driver) takeOver(ctx context.Context) error {
	if d.opts.JSON {
		return render.WriteJSON(d.c.Out, d.roll)
	}
	if err := render.Roll(d.c.Out, d.roll, d.c.Layout()); err != nil || d.opts.DryRun {
		return err
	}
	if d.opts.Abort {
		return d.abort(ctx)
	}
	if !slices.Equal(d.opts.Roll.Hosts, d.roll.Named) && len(d.opts.Roll.Hosts) > 0 {
		return &wire.Error{Code: wire.CodeInvalid, Message: "that roll was begun for other hosts than these",
			Detail: []string{"Without hosts, `novaplan roll` continues it. `novaplan roll -abort` ends it."}}
	}
	if err := d.checkCommand(ctx, names(d.roll.Hosts)); err != nil {
		return err
	}
	d.c.Notef("\nIt keeps the waves that it began with, and the guests that it may stop.")
	if err := d.confirm(ctx, "Continue it here?"); err != nil {
		return err
	}
	return d.step(ctx, planner.RollResume, wire.RollRequest{NoReboot: d.opts.NoReboot, NoRebalance: d.opts.NoRebalance})
}

func (d *driver) abort(ctx context.Context) error {
	if err := d.confirm(ctx, "End it? Its hosts take guests again, so none may be about to reboot."); err != nil {
		return err
	}
	if err := d.step(ctx, planner.RollEnd, wire.RollRequest{}); err != nil {
		return err
	}
	d.c.Notef("\nThe roll is ended. `novaplan apply` starts guests that it has stopped, " +
		"and `novaplan rebalance` evens out the hosts.")
	return nil
}

func (d *driver) confirm(ctx context.Context, question string) error {
	if d.opts.AutoApprove {
		return nil
	}
	if d.opts.Command != "" && !d.opts.Abort {
		d.c.Notef("For each host, this runs here: %s", d.opts.Command)
	}
	return d.c.Confirm(ctx, "\n%s", question)
}

// drive takes the roll from wherever it is to its end.
func (d *driver) drive(ctx context.Context) error {
	all := d.roll.Hosts
	for {
		wave := d.hostsAt(state.RollDraining, state.RollEmpty, state.RollBack)
		if len(wave) == 0 {
			break
		}
		d.heading(fmt.Sprintf("Wave %d of %d: %s", wave[0].Wave, all[len(all)-1].Wave, strings.Join(names(wave), ", ")))
		if err := d.finishWave(ctx); err != nil {
			return err
		}
	}
	if !d.roll.NoRebalance {
		d.heading("Rebalancing")
		if err := d.apply(ctx, planning.Options{Rebalance: &wire.RebalanceOptions{}}); err != nil {
			return err
		}
	}
	for _, h := range d.hostsAt(state.RollSkipped) {
		d.c.Warnf("%s was skipped, because it is fenced or has left the spec", h.Name)
	}
	done := len(d.hostsAt(state.RollDone))
	if err := d.step(ctx, planner.RollEnd, wire.RollRequest{}); err != nil {
		return err
	}
	d.c.Notef("\nThe roll is done: %s serviced.", render.Count(done, "host"))
	return nil
}

func (d *driver) heading(text string) {
	fmt.Fprintf(d.c.Out, "\n%s\n", d.c.Palette(d.c.Out).Bold(render.Printable(text)))
}

func (d *driver) finishWave(ctx context.Context) error {
	err := d.awaitEarlier(ctx)
	if err == nil {
		if err := d.applyUntil(ctx, state.RollDraining, planner.RollEmpty); err != nil {
			return err
		}
		err = d.service(ctx, d.hostsAt(state.RollEmpty))
	}
	switch {
	case err == nil:
		return d.applyUntil(ctx, state.RollBack, planner.RollNext)
	case ctx.Err() == nil && len(d.hostsAt(state.RollBack)) > 0: // Their guests needn't wait for a host that failed.
		return cmp.Or(err, d.applyRoll(ctx))
	}
	return err
}

// applyUntil applies plans until a step has taken all hosts beyond a stage. One is enough, unless other operations were
// under way.
func (d *driver) applyUntil(ctx context.Context, stage state.RollStage, step planner.RollStep) error {
	for deadline := (time.Time{}); len(d.hostsAt(stage)) > 0; {
		if err := d.applyRoll(ctx); err != nil {
			return err
		}
		if err := d.retryStep(ctx, step, nil, time.Now().Add(d.opts.Timeout)); err != nil {
			return err
		}
		if deadline.IsZero() {
			deadline = time.Now().Add(d.opts.Timeout)
		}
		if err := d.pause(ctx, deadline); err != nil {
			return err
		}
	}
	return nil
}

func (d *driver) applyRoll(ctx context.Context) error {
	return d.apply(ctx, planning.Options{Roll: &wire.RollOptions{Continue: true}})
}

func (d *driver) apply(ctx context.Context, opts planning.Options) error {
	p, err := planning.InForce(ctx, d.session, d.at, &opts)
	if err != nil || p.Plan.Empty() && !p.Plan.Blocked() && opts.Roll != nil {
		return err
	}
	return apply.Approved(ctx, d.c, p, opts, "roll")
}

func (d *driver) step(ctx context.Context, step planner.RollStep, req wire.RollRequest) error {
	req.Step, req.Version, req.By = string(step), d.roll.Version, cli.UserAtHost()
	next, err := d.session.AdvanceRoll(ctx, req)
	if err == nil {
		d.roll = next
	}
	return err
}

// explainStop follows an error with the ways to go on.
func (d *driver) explainStop(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	code, isPrinted := errors.AsType[cli.ExitCode](err)
	if ctx.Err() != nil {
		code = cli.ExitInterrupted
	} else if !isPrinted {
		code = cli.ExitFailure
		d.c.PrintError(err)
	}
	d.c.Notef("\nThe roll has stopped after %d of %s. The same command continues it, and `novaplan roll -abort` "+
		"ends it.",
		len(d.hostsAt(state.RollDone)), render.Count(len(d.roll.Hosts), "host"))
	return code
}

func (d *driver) hostsAt(stages ...state.RollStage) []wire.RollHost {
	return slices.DeleteFunc(slices.Clone(d.roll.Hosts), func(h wire.RollHost) bool {
		return !slices.Contains(stages, state.RollStage(h.Stage))
	})
}

func names(hosts []wire.RollHost) (all []string) {
	for _, h := range hosts {
		all = append(all, h.Name)
	}
	return all
}
