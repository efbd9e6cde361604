package operation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// shutdown presses the ACPI power button repeatedly until the guest is off or out of time. A guest that is still on is
// not an error: the next step cuts the power, or fails.
func (r *Runner) shutdown(ctx context.Context) error {
	return r.shutdownWithin(ctx, func() time.Duration { return r.shutdownRules().Wait })
}

// shutdownWithin is shutdown with a time limit, which may change during the wait.
func (r *Runner) shutdownWithin(ctx context.Context, limit func() time.Duration) error {
	r.report(planner.Progress{Step: "waiting for shutdown"})
	began := time.Now()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	changed := r.watchDomain(ctx, r.inst.Host)
	var pressed time.Time
	asked, noted := began, false
	for {
		p, err := r.power(ctx, r.inst.Host)
		if err != nil {
			return err
		}
		deadline := began.Add(limit())
		// An undo can't just fail, so it gives a paused guest the time to run again.
		mayReact := p == hypervisor.PowerRunning || p.Active() && r.undoing != nil && !r.shutdownRules().Cuts
		if !mayReact || !time.Now().Before(deadline) || r.isHard() {
			return nil // The guest is off, can't react to the button, or is out of time.
		}
		if !noted && time.Since(began) > spec.DefaultShutdownTimeout && !r.shutdownRules().Cuts {
			noted = true
			r.report(planner.Progress{Step: state.StepNote, Message: fmt.Sprintf(
				"it hasn't shut down yet, and gets %s in all; to cut its power, run %s and then %s",
				phrase.Duration(limit()), advise.Command("cancel %s", r.op.ID),
				advise.Command("stop -hard %s", r.address()))})
		}
		if time.Since(asked) >= r.times.Resend { // That reads all open operations, so it isn't done at each poll.
			if asked = time.Now(); r.isOvertaken() {
				return nil
			}
		}
		if p == hypervisor.PowerRunning && time.Since(pressed) >= r.times.Resend {
			press := func(h hypervisor.Host) error { return h.ShutdownDomain(ctx, r.inst.UUID) }
			if err := r.changeDomain(ctx, r.inst.Host, press); err != nil {
				return err
			}
			pressed, r.shutdownSent = time.Now(), true
		}
		if err := r.access().WaitFor(ctx, changed, min(r.pollInterval(began), time.Until(deadline))); err != nil {
			return err
		}
	}
}

// shutdownRules returns how the operation treats a slow shutdown. An edit or a drain applies to a wait that has begun.
func (r *Runner) shutdownRules() state.Shutdown {
	st, op, in := r.env.Record.State(), r.op, *r.inst
	op.Instance = r.addressIn(st)
	if recorded, ok := r.instanceIn(st); ok {
		in.ShutdownTimeout = recorded.ShutdownTimeout
	}
	return st.ShutdownOf(&in, &op)
}

// shutdownTimeout returns how long the guest may take to release a device, or to shut down for an operation that was
// given up. A drain can shorten that at any time.
func (r *Runner) shutdownTimeout() time.Duration {
	return r.env.Record.State().CapTimeout(r.inst, r.inst.TimeToShutDown())
}

// watchDomain returns a channel that receives a hint when the instance's domain may have changed. Hints can be lost,
// and a host may send none, so they only shorten the wait for the next poll.
func (r *Runner) watchDomain(ctx context.Context, address spec.Address) <-chan struct{} {
	return r.watchDomainEvents(ctx, address, func(hypervisor.Event) {})
}

// watchDomainEvents is watchDomain, and calls onEvent with each event before sending the hint.
func (r *Runner) watchDomainEvents(
	ctx context.Context, address spec.Address, onEvent func(hypervisor.Event),
) <-chan struct{} {
	hints := make(chan struct{}, 1)
	h, err := r.host(ctx, address)
	if err != nil {
		return hints
	}
	events, err := h.Events(ctx)
	if err != nil {
		return hints
	}
	uuid := r.inst.UUID
	go func() {
		for e := range events {
			if e.UUID != "" && e.UUID != uuid {
				continue
			}
			onEvent(e)
			select {
			case hints <- struct{}{}:
			default: // A hint is already pending.
			}
		}
	}()
	return hints
}

// forceOff cuts the power of a guest that should have shut down, and notes that in the history. A hard reboot or stop
// asks for exactly this, so it gets no note. If nobody has allowed the cut, forceOff fails.
func forceOff(ctx context.Context, r *Runner) error {
	if may, err := r.mayCutPower(ctx); !may {
		return err
	}
	if !r.isHard() && !r.isOvertaken() && !r.isCommitted(state.StepForced) {
		r.log.Warn("it didn't shut down in time: its power is cut", "after", r.shutdownRules().Wait)
		if err := r.commitStep(ctx, state.StepForced); err != nil {
			return err
		}
	}
	return r.destroyDomain(ctx, r.inst.Host, r.inst.Generation)
}

// destroyDomain cuts the power of the instance's domain on a host and waits until it is off.
func (r *Runner) destroyDomain(ctx context.Context, address spec.Address, maxGeneration uint64) error {
	var off time.Time // when the first cut returned, which takes long for a large guest
	limit := r.times.Off + time.Duration(r.memoryGiB())*exitTimePerGiB
	isLate := func() bool { return !off.IsZero() && time.Since(off) > limit }
	for {
		d, err := r.readDomain(ctx, address, maxGeneration)
		if err != nil || d == nil || !d.Power.Active() {
			return err
		}
		if isLate() {
			err := fmt.Errorf("%s is still active on %s, %s after its power was cut",
				d.Name, r.hostName(address), limit)
			if d.Held {
				err = fmt.Errorf("%w: %s", err, describeHeldLock(d.Name, r.hostName(address)))
			}
			return err
		}
		if err := r.changeDomain(ctx, address, func(h hypervisor.Host) error {
			return h.DestroyDomain(ctx, r.inst.UUID)
		}); err != nil && (!errors.Is(err, hypervisor.ErrUnknown) || isSilent(err) || isLate()) {
			return err // Otherwise libvirt has only stopped waiting for QEMU to exit.
		}
		if off.IsZero() {
			off = time.Now()
		}
		if err := r.access().Wait(ctx, r.pollInterval(off)); err != nil {
			return err
		}
	}
}

// removeDomain destroys and undefines the domain, and verifies that it is gone. This fences off late calls: a start by
// UUID fails from then on. A domain that is not ours is left alone.
func (r *Runner) removeDomain(ctx context.Context, address spec.Address, maxGeneration uint64) error {
	for {
		d, err := r.readDomain(ctx, address, maxGeneration)
		if errors.Is(err, ErrForeign) {
			return nil
		}
		if err != nil || d == nil {
			return err
		}
		if d.Power != hypervisor.PowerOff {
			if err := r.destroyDomain(ctx, address, maxGeneration); err != nil {
				return err
			}
		}
		if err := r.undefineDomain(ctx, address); err != nil {
			return err
		}
	}
}

// undefineDomain removes the definition of a domain that is off. It does nothing if a late call has started the domain.
func (r *Runner) undefineDomain(ctx context.Context, address spec.Address) error {
	h, err := r.claimedHost(ctx, address)
	if err != nil {
		return err
	}
	err = h.UndefineDomain(ctx, r.inst.UUID)
	if errors.Is(err, hypervisor.ErrNotFound) || errors.Is(err, hypervisor.ErrState) {
		return nil
	}
	return err
}

// startDomain starts the instance's domain by UUID, after verifying that this process leads in the operation's epoch.
func (r *Runner) startDomain(ctx context.Context) error {
	if err := checkNoFormerDisk(ctx, r); err != nil {
		return err
	}
	r.shutdownSent = false
	return r.startOn(ctx, r.inst.Host)
}

// checkMayRunOn treats a host that is on again as unreachable while the record has its guests for dead: it might fall
// silent before anybody notices, and a guest would be evacuated as it runs.
func (r *Runner) checkMayRunOn(host spec.Address) error {
	if r.env.Record.State().Site.Holds() { // The host is about to lose its power.
		return fmt.Errorf("%w: %s", hypervisor.ErrUnreachable, state.SiteHeld)
	}
	if r.env.Record.State().HostFencing(host).Stage == state.HostFenced {
		return fmt.Errorf("%w: %s starts no guest while it is fenced; see %s",
			hypervisor.ErrUnreachable, r.hostName(host), advise.Command("unfence %s", r.hostName(host)))
	}
	return nil
}

// startOn starts the domain on a host, unless its stop is recorded. The operation then goes on as for a guest that was
// off, whether it goes forward or is undone.
func (r *Runner) startOn(ctx context.Context, host spec.Address) error {
	if r.recordedStop() != nil {
		return nil
	}
	return r.bootOn(ctx, host)
}

// bootOn starts the domain on a host, even if its stop is recorded.
func (r *Runner) bootOn(ctx context.Context, host spec.Address) error {
	if err := cmp.Or(r.checkMayRunOn(host), r.base.CheckLeader()); err != nil {
		return err
	}
	if err := r.checkSameDevices(ctx, host); err != nil {
		return err
	}
	if err := r.reserveAddresses(ctx, host); err != nil {
		return err
	}
	if err := r.checkStartsAlone(ctx, host); err != nil {
		return err
	}
	if err := r.putImagesBackForStart(ctx, host); err != nil {
		return err
	}
	if err := r.refreshStaleDrive(ctx, host); err != nil {
		return err
	}
	if err := r.markSerialLog(ctx, host); err != nil {
		return err
	}
	return r.changeDomain(ctx, host, func(h hypervisor.Host) error {
		if err := cmp.Or(r.checkMayRunOn(host), r.base.CheckLeader()); err != nil {
			return err
		}
		err := r.callOnMemory(ctx, h, h.StartDomain)
		if !errors.Is(err, hypervisor.ErrLocked) || r.base.CheckLeader() != nil || h.EndCopy(ctx, r.inst.UUID) != nil {
			return err
		}
		// A copier outlives a crash of libvirt, and keeps its guest's disks locked. Any other holder is still there.
		if err := cmp.Or(r.checkMayRunOn(host), r.base.CheckLeader()); err != nil {
			return err
		}
		return r.callOnMemory(ctx, h, h.StartDomain)
	})
}

// ensureRunning fails unless a guest that was started is running, or has a recorded stop. One that has stopped on new
// disks gets a second start, because an undo would take away what it has written there.
func (r *Runner) ensureRunning(ctx context.Context) error {
	d, err := r.requireDomain(ctx)
	hasNewDisks := r.op.Action == state.Create || r.op.Action == state.Resize || r.op.Action.ExchangesDisks()
	if err == nil && !d.Power.Active() && hasNewDisks {
		if err = r.startDomain(ctx); err == nil {
			d, err = r.requireDomain(ctx)
		}
	}
	if err != nil {
		return err
	}
	if d.Power == hypervisor.PowerRunning || r.recordedStop() != nil {
		return nil
	}
	if err := r.overdueError(); err != nil && hostwork.IsInTransition(d) {
		return fmt.Errorf("%s was started, but %w", d.Name, err)
	}
	if d.Held {
		return fmt.Errorf("%s was started, and libvirt still holds its lock", d.Name)
	}
	return fmt.Errorf("%s was started but is %s %s", d.Name, d.Power, d.PauseReason)
}

// plantReboot restarts a running guest for no reason. Only the bugs of package mutant call it.
func (r *Runner) plantReboot(ctx context.Context, address spec.Address) {
	if h, err := r.host(ctx, address); err == nil && h.DestroyDomain(ctx, r.inst.UUID) == nil {
		_ = h.StartDomain(ctx, r.inst.UUID)
	}
}
