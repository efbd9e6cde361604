package operation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attribute"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// recheckDeadline is how long a guest that booted long ago has to show that it is ready by now.
const recheckDeadline = 15 * time.Second

// guestWatch is one wait for a guest to get ready and stay so. It is the only place that decides what ready means.
type guestWatch struct {
	r        *Runner
	mayYield bool // it ends early if a later rebuild replaces the guest anyway
	isDown   bool // the guest has stopped or paused, or has rebooted and has no ready block

	began, readySince time.Time
	reboots           atomic.Int32
	seenReboots       int32
	serial            serialWatch
}

// run returns why the guest didn't get ready, or "".
func (w *guestWatch) run(ctx context.Context) (string, error) {
	r := w.r
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	changed := r.watchDomainEvents(ctx, r.inst.Host, func(e hypervisor.Event) {
		if e.Kind == hypervisor.EventReboot {
			w.reboots.Add(1)
		}
	})
	for w.began = time.Now(); ; {
		want := r.watch()
		want.MinHealthy = r.env.Record.State().CapTimeout(r.inst, want.MinHealthy)
		if !want.IsSet() {
			return "", nil
		}
		if stop := r.recordedStop(); stop != nil { // A stop must not wait for the guest to get ready.
			return r.lackAfter(stop), nil
		}
		if w.mayYield && r.isSuperseded() {
			return "", r.commitOnce(ctx, state.StepSuperseded)
		}
		lack, err := w.look(ctx, want)
		if err != nil || w.isDown {
			return lack, err
		}
		pause := r.times.Poll
		if want.Ready != nil {
			pause *= 2 // A probe costs more than a look at the domain.
		}
		switch deadline := w.deadline(want); {
		case lack == "" && time.Since(w.readySince) >= want.MinHealthy:
			return "", nil
		case lack == "":
			pause = min(pause, want.MinHealthy-time.Since(w.readySince))
			w.report(fmt.Sprintf("watched until it has run for %s", want.MinHealthy))
		case time.Since(w.began) >= deadline:
			return fmt.Sprintf("it wasn't ready within %s: %s", attribute.Format(deadline), lack), nil
		default:
			w.report(fmt.Sprintf("has %s to get ready: %s", attribute.Format(deadline), lack))
		}
		if err := r.access().WaitFor(ctx, changed, pause); errors.Is(err, ErrAborted) && lack != "" {
			return "it wasn't ready when the wait was cancelled: " + lack, nil
		} else if err != nil {
			return "", err
		}
	}
}

func (w *guestWatch) report(text string) {
	w.r.report(planner.Progress{Step: "healthy", Message: text})
}

func (w *guestWatch) deadline(want state.Watch) time.Duration {
	r := w.r
	deadline := cmp.Or(want.Ready, &spec.Ready{}).Deadline(spec.MiB(max(r.inst.Size.MemoryMiB, r.op.Size.MemoryMiB)))
	if r.op.Action == state.CheckReady && len(r.op.After) == 0 {
		deadline = min(deadline, recheckDeadline)
	}
	return r.env.Record.State().CapTimeout(r.inst, deadline)
}

// look returns what the guest lacks now, and notes since when it has lacked nothing.
func (w *guestWatch) look(ctx context.Context, want state.Watch) (lack string, err error) {
	power, other, err := w.r.watchedPower(ctx)
	if err != nil {
		return "", err
	}
	hasRebooted := w.reboots.Load() > w.seenReboots
	if hasRebooted {
		w.seenReboots, w.readySince = w.reboots.Load(), time.Time{}
	}
	fail := func(what string) (string, error) {
		w.isDown = true
		if want.Ready != nil {
			return fmt.Sprintf("it came up, and %s before it had shown that it serves", what), nil
		}
		return fmt.Sprintf("it came up, and %s before it had run for %s", what, want.MinHealthy), nil
	}
	switch {
	case power != hypervisor.PowerRunning && other != nil:
		w.began, lack = time.Now(), fmt.Sprintf("its %s is under way", other.Intent())
	case power != hypervisor.PowerRunning:
		return fail("was " + string(power))
	case want.Ready != nil && hasRebooted:
		lack, err = "it has rebooted", w.serial.restart(ctx, w.r)
	case want.Ready != nil:
		lack, err = w.probe(ctx, want.Ready)
	case w.seenReboots > 1 || w.seenReboots > 0 && w.r.op.Action != state.RebuildOrRestore:
		return fail("rebooted") // A rebuilt guest may reboot once, as many images do on first boot.
	}
	if lack != "" {
		w.readySince = time.Time{}
	} else if w.readySince.IsZero() {
		w.readySince = time.Now()
	}
	return lack, err
}

// watchedPower returns the power state of the guest. A readiness check also gets the operation that works on the guest
// beside it, if there is one. It follows the record then, and compares no stamp, which that operation may be changing.
func (r *Runner) watchedPower(ctx context.Context) (hypervisor.Power, *state.Operation, error) {
	if r.op.Action != state.CheckReady {
		d, err := r.requireDomain(ctx)
		if err != nil {
			return "", nil, err
		}
		return d.Power, nil, nil
	}
	st := r.env.Record.State()
	op, ok := st.Operations.Get(r.op.ID)
	if !ok || op.Phase.Final() {
		return "", nil, fmt.Errorf("%w: it was withdrawn", ErrInvalid)
	}
	in, ok := st.Instances.Get(string(op.Instance))
	if !ok || in.UUID != r.inst.UUID || in.Stopped {
		return "", nil, fmt.Errorf("%w: %s is no longer meant to run", ErrInvalid, op.Instance)
	}
	r.inst = in
	h, err := r.host(ctx, in.Host)
	if err != nil {
		return "", nil, err
	}
	d, err := h.GetDomain(ctx, in.UUID)
	if errors.Is(err, hypervisor.ErrNotFound) {
		d.Power, err = hypervisor.PowerOff, nil
	}
	return d.Power, cmp.Or(st.Busy(in.Address), r.env.Record.State().Busy(in.Address)), err
}

// probe makes the checks of a ready block once.
func (w *guestWatch) probe(ctx context.Context, ready *spec.Ready) (lack string, err error) {
	r := w.r
	if lack, err = w.serial.probe(ctx, r, ready.Serial); lack != "" || err != nil {
		return lack, err
	}
	p := hypervisor.Probe{Agent: ready.Agent, Path: ready.HTTP}
	if ready.UsesNetwork() {
		p.Address, lack = r.env.Record.State().CheckAddress(r.inst, ready)
		if lack != "" {
			return lack, nil
		}
	}
	return r.probeGuest(ctx, p)
}

// probeGuest counts a host's refusal as a lack, so that it can't undo an operation before the deadline.
func (r *Runner) probeGuest(ctx context.Context, p hypervisor.Probe) (string, error) {
	h, err := r.host(ctx, r.inst.Host)
	if err != nil {
		return "", err
	}
	lack, err := h.ProbeGuest(ctx, r.inst.UUID, p)
	if err != nil && !isUnanswered(err) && ctx.Err() == nil {
		return "it can't be checked: " + err.Error(), nil
	}
	return lack, err
}
