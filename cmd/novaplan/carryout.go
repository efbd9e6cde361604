package main

import (
	"context"
	"encoding/json"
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

func now() time.Time { return time.Now().UTC() }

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

	request := a.request()
	a.id = request.Request
	show := a.reporter()
	defer show.close()
	done, approved := make(chan error, 1), make(chan struct{}, 1)
	wanted, giveUp := context.WithCancel(work)
	defer giveUp()
	go func() {
		done <- a.p.session.Apply(client.RetryUntil(work, wanted.Done()), request, func(e wire.Event) error {
			switch e.Type {
			case wire.EventApproved:
				approved <- struct{}{}
			case wire.EventStale:
				out.stale = e.Plan
			case wire.EventSettled:
				out.result = e.Result
			}
			_ = show.event(e) // the work isn't over because nobody can read of it any more
			return nil
		})
	}()
	pressed := presses(0)
	for {
		select {
		case err := <-done:
			out.interrupted = pressed > 0
			if err == nil && out.stale == nil && out.result == nil {
				err = fmt.Errorf("the controller went away before the work was done; the next apply goes on with it")
			}
			return out, err
		case <-approved:
			if pressed > 0 && a.p.session.local == nil { // there was nothing to withdraw yet when the signal came
				a.interruptThere(work, 1, leave)
			}
		case s := <-signals:
			giveUp()
			if s == platform.Hangup && a.p.session.local == nil { // a closed laptop withdraws nothing from a server
				pressed.count(s)
				leave()
			} else if pressed.count(s) {
				a.interrupt(work, int(pressed), leave)
			}
		}
	}
}

func (a *applying) interrupt(ctx context.Context, presses int, leave func()) {
	if a.p.session.local == nil {
		a.interruptThere(ctx, presses, leave)
		return
	}
	switch presses {
	case 1:
		a.c.note("Interrupted: what runs is finished, nothing else is begun. Ctrl-C again aborts it.")
	case 2:
		a.c.note("Aborting what runs. Ctrl-C again leaves at once; the next apply clears up.")
	default:
		leave()
		return
	}
	if err := a.p.session.Cancel(ctx, wire.CancelRequest{Abort: presses > 1, Request: a.id}); err != nil {
		a.c.fail(err)
	}
}

// interruptThere withdraws from a server, or from who watches the folder, what it hasn't begun. What runs there goes
// on: it isn't this command's alone.
func (a *applying) interruptThere(ctx context.Context, presses int, leave func()) {
	if presses > 1 {
		a.c.note("Leaving. What runs goes on there; novaplan events -f shows it.")
		leave()
		return
	}
	a.c.note("Interrupted: what runs is finished, the rest is withdrawn. Ctrl-C again leaves at once.")
	if err := a.p.session.Cancel(ctx, wire.CancelRequest{Request: a.id}); err != nil {
		a.c.fail(err)
	}
}

// conclude says what was done, what failed and why, and shows addresses and outputs.
func (a *applying) conclude(ctx context.Context, r outcome) error {
	ctx = context.WithoutCancel(ctx)
	if local := a.p.session.local; local != nil && !r.interrupted {
		if err := local.Housekeeping(ctx); err != nil {
			a.c.note("%s clearing up: %v", a.c.palette(a.c.Err).Warn("Warning:"), err)
		}
	}
	a.summarize(r)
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

func (a *applying) summarize(r outcome) {
	failed, left := r.result.Failed, r.result.Left
	if a.flags.json || a.p.plan.Empty() && r.result.Done+len(failed)+len(left) == 0 {
		return
	}
	say := wordsOf(a.p.plan)
	paint := a.c.palette(a.c.Err)
	for _, line := range say.failures(append(slices.Clip(failed), withdrawn(r.result)...)) {
		a.c.note("%s %s", paint.Bad("Error:"), line)
	}
	if r.result.Done+len(failed)+len(left) == 0 {
		a.c.note("\nThe record is up to date; nothing had to be done on a host.")
		return
	}
	text := fmt.Sprintf("%s done", render.Count(r.result.Done, "operation"))
	if len(failed) > 0 {
		text += fmt.Sprintf(", %d failed", len(failed))
	}
	if len(left) > 0 {
		text += fmt.Sprintf(", %d not done", len(left))
	}
	a.c.note("\n%s.", text)
	switch {
	case len(left) > 0 && r.interrupted && a.p.session.local != nil:
		a.c.note("The rest stays approved: the next apply goes on with it.")
	case len(failed)+len(left) > 0:
		a.c.note("novaplan plan shows what is left.")
	}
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
		e := wire.Event{Type: wire.EventOutputs, At: now(), Status: status, Outputs: map[string]json.RawMessage{}}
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
