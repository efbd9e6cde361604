package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/render"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// outcome is what became of an approval.
type outcome struct {
	stale       *wire.Plan
	result      *wire.Result
	interrupted bool
}

// carryOut approves the plan and follows it to its end. From here on Ctrl-C doesn't end the process: the
// first one stops starting operations, the second one aborts them, the third one leaves. A closed terminal counts as
// the first.
func (a *applying) carryOut(ctx context.Context) (outcome, error) {
	var out outcome
	work, leave := context.WithCancel(context.WithoutCancel(ctx))
	defer leave()
	signals, unwatched := endings()
	defer unwatched()

	request := a.p.applyRequest(a.flags.message, a.p.gitCommit())
	request.Unattended = a.unattended
	stop := interrupter{CLI: a.c, Session: a.p.session, Request: request.Request, Leave: leave}
	show := a.reporter()
	defer show.close()
	done, approved := make(chan error, 1), make(chan struct{}, 1)
	wanted, giveUp := context.WithCancel(work)
	defer giveUp()
	go func() {
		var err error
		out, err = submit(client.RetryUntil(work, wanted.Done()), a.p.session, request, func(e wire.Event) error {
			if e.Type == wire.EventApproved {
				approved <- struct{}{}
			}
			return show.event(e)
		})
		done <- err
	}()
	pressed := presses(0)
	for {
		select {
		case err := <-done:
			out.interrupted = pressed > 0
			if errors.Is(err, errControllerGone) {
				err = fmt.Errorf("%w; the next apply goes on with it", err)
			}
			return out, err
		case <-approved:
			if pressed > 0 && a.p.session.local == nil { // there was nothing to withdraw yet when the signal came
				stop.interrupt(work, 1)
			}
		case s := <-signals:
			giveUp()
			if s == platform.Hangup && a.p.session.local == nil { // a closed laptop withdraws nothing from a server
				pressed.count(s)
				leave()
			} else if pressed.count(s) {
				stop.interrupt(work, pressed)
			}
		}
	}
}

// conclude says what was done, what failed and why, and shows addresses and outputs.
func (a *applying) conclude(ctx context.Context, r outcome) error {
	ctx = context.WithoutCancel(ctx)
	if local := a.p.session.local; local != nil && !r.interrupted {
		if err := local.Housekeeping(ctx); err != nil {
			a.c.warn("clearing up: %v", err)
		}
	}
	if !a.flags.json {
		r.summarize(a.c, a.p.session, a.p.plan)
	}
	a.tellWayBack(r)
	if err := a.outputs(ctx); err != nil {
		return err
	}
	switch {
	case r.interrupted:
		return exit(exitInterrupted)
	case len(r.result.Failed)+len(r.result.Left) > 0 || a.p.plan.Blocked():
		return exit(exitError)
	}
	return nil
}

// tellWayBack says how to have the root disks back that were just replaced: who misses something notices it now.
func (a *applying) tellWayBack(r outcome) {
	var rebuilt []string
	for i := range a.p.plan.Changes {
		if ch := &a.p.plan.Changes[i]; ch.Action == "rebuild" {
			rebuilt = append(rebuilt, ch.Address)
		}
	}
	if len(rebuilt) == 0 || r.result.Done == 0 || a.flags.json {
		return
	}
	which := rebuilt[0]
	if len(rebuilt) > 1 {
		which = "ADDRESS"
	}
	a.c.note("What was on replaced root disks is kept for a while: novaplan revert '%s' brings it back, "+
		"novaplan trash says until when.", which)
}

// outputs ends an apply with where everything is and the spec's outputs.
func (a *applying) outputs(ctx context.Context) error {
	if plan := a.p.plan; plan.Empty() && len(plan.Errors) > 0 && !a.flags.json {
		return nil // nothing came of it: what the outputs say would only hide the errors
	}
	status, err := a.status(ctx)
	if err != nil {
		return err
	}
	var values []lang.OutputValue
	if !a.p.request.Options.Destroy { // nothing is left that they could speak of
		values = a.evaluate(status)
	}
	if a.flags.json {
		e := wire.Event{
			Type: wire.EventOutputs, At: time.Now().UTC(), Status: status, Outputs: map[string]json.RawMessage{},
		}
		for _, v := range values {
			if !v.Sensitive {
				e.Outputs[v.Name] = v.JSON
			}
		}
		return json.NewEncoder(a.c.Out).Encode(e)
	}
	if shown := a.flags.about(status.Instances); len(shown) > 0 && !a.p.plan.Empty() && !a.flags.concise {
		fmt.Fprintln(a.c.Out)
		if err := render.Addresses(a.c.Out, shown); err != nil {
			return err
		}
	}
	if len(values) == 0 {
		return nil
	}
	fmt.Fprintln(a.c.Out, "\nOutputs:")
	for _, v := range values {
		fmt.Fprintf(a.c.Out, "  %s = %s\n", v.Name, shown(v))
	}
	return nil
}

// status asks a controller in this process directly: the end of a large apply is when it needs the most memory.
func (a *applying) status(ctx context.Context) (*wire.Status, error) {
	if local := a.p.session.local; local != nil {
		return local.handler.FleetStatus(ctx)
	}
	return a.p.session.Status(ctx, wire.StatusRequest{})
}

// evaluate computes the outputs with what is known now. What the record has, and no folder, has none.
func (a *applying) evaluate(status *wire.Status) []lang.OutputValue {
	if a.p.folder == nil {
		return nil
	}
	decided := make(map[spec.Address]lang.Decided, len(status.Instances))
	for i := range status.Instances {
		in := &status.Instances[i]
		if in.Host == "" {
			continue
		}
		d := lang.Decided{Host: spec.Address(in.Host), State: in.State, UUID: in.UUID}
		for _, n := range in.NICs {
			d.NICs = append(d.NICs, lang.DecidedNIC{FixedIP: n.IP, MAC: n.MAC})
		}
		decided[spec.Address(in.Address)] = d
	}
	values, diags := a.p.folder.Outputs(decided)
	switch {
	case diags.HasErrors() && slices.ContainsFunc(a.p.spec.Instances, func(in spec.Instance) bool {
		return decided[in.Address].Host == ""
	}):
		a.c.note("\nOutputs that need what isn't there are left out.") // their own errors would hide why it isn't
	default:
		_ = a.c.diagnose(a.p.folder, diags) // said; what was done is done
	}
	return values
}

// shown writes a value for people.
func shown(v lang.OutputValue) string {
	if v.Sensitive {
		return "(sensitive)"
	}
	var value any
	if json.Unmarshal(v.JSON, &value) != nil {
		return string(v.JSON)
	}
	switch value.(type) {
	case map[string]any, []any:
		text, err := json.MarshalIndent(value, "  ", "  ")
		if err == nil {
			return string(text)
		}
	}
	return string(v.JSON)
}

// errControllerGone means that the stream of events ended without a result.
var errControllerGone = errors.New("the controller went away before the work was done")

// submit approves a plan and passes each event to report, until the operations have ended or the plan has proved stale.
// Errors from report are ignored: the work continues even if the terminal is gone.
func submit(ctx context.Context, s *session, req wire.ApplyRequest, report func(wire.Event) error) (outcome, error) {
	var out outcome
	err := s.Apply(ctx, req, func(e wire.Event) error {
		switch e.Type {
		case wire.EventStale:
			out.stale = e.Plan
		case wire.EventSettled:
			out.result = e.Result
		}
		_ = report(e)
		return nil
	})
	if err == nil && out.stale == nil && out.result == nil {
		err = errControllerGone
	}
	return out, err
}

// interrupter turns Ctrl-C into cancellations while a plan is being carried out.
type interrupter struct {
	CLI     *cli
	Session *session
	Request string // the ID of the apply request to cancel, as in wire.CancelRequest
	Leave   func() // stops following the operations
}

// interrupt reacts to the count-th signal. With a controller in this process, the first stops starting operations, the
// second aborts the running ones, and the third leaves.
func (i interrupter) interrupt(ctx context.Context, count presses) {
	if i.Session.local == nil {
		i.interruptThere(ctx, count)
		return
	}
	switch count {
	case 1:
		i.CLI.note("Interrupted: what runs is finished, nothing else is begun. Ctrl-C again aborts it.")
	case 2:
		i.CLI.note("Aborting what runs. Ctrl-C again leaves at once; the next apply clears up.")
	default:
		i.Leave()
		return
	}
	if err := i.Session.Cancel(ctx, wire.CancelRequest{Abort: count > 1, Request: i.Request}); err != nil {
		i.CLI.fail(err)
	}
}

// interruptThere withdraws from a server, or from who watches the folder, what it hasn't begun. What runs there goes
// on: it isn't this command's alone.
func (i interrupter) interruptThere(ctx context.Context, count presses) {
	if count > 1 {
		i.CLI.note("Leaving. What runs goes on there; novaplan events -f shows it.")
		i.Leave()
		return
	}
	i.CLI.note("Interrupted: what runs is finished, the rest is withdrawn. Ctrl-C again leaves at once.")
	if err := i.Session.Cancel(ctx, wire.CancelRequest{Request: i.Request}); err != nil {
		i.CLI.fail(err)
	}
}

// summarize prints the failures and counts the operations. The outcome must have a Result.
func (r outcome) summarize(c *cli, s *session, plan *wire.Plan) {
	failed, left := r.result.Failed, r.result.Left
	if plan.Empty() && r.result.Done+len(failed)+len(left) == 0 {
		return
	}
	paint := c.palette(c.Err)
	for _, line := range wordsOf(plan).failures(append(slices.Clip(failed), withdrawn(r.result)...)) {
		c.note("%s %s", paint.Bad("Error:"), line)
	}
	if r.result.Done+len(failed)+len(left) == 0 {
		c.note("\nThe record is up to date; nothing had to be done on a host.")
		return
	}
	text := fmt.Sprintf("%s done", render.Count(r.result.Done, "operation"))
	if len(failed) > 0 {
		text += fmt.Sprintf(", %d failed", len(failed))
	}
	if len(left) > 0 {
		text += fmt.Sprintf(", %d not done", len(left))
	}
	c.note("\n%s.", text)
	switch {
	case len(left) > 0 && r.interrupted && s.local != nil:
		c.note("The rest stays approved: the next apply goes on with it.")
	case len(failed)+len(left) > 0:
		c.note("novaplan plan shows what is left.")
	}
}
