package operation

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// QEMU may allocate, pin, write or read all of a guest's memory before it answers a start, a managed save or a
// hot-plug, and the kernel frees all of it before QEMU is gone. These waits therefore grow with each GiB of memory.
const (
	memoryTimePerGiB = 30 * time.Second // which storage of 35 MiB/s meets
	exitTimePerGiB   = 2 * time.Second
)

// errOverdue means that a host answers, but has not finished a call within memoryTimeout. The call isn't repeated.
var errOverdue = errors.New("QEMU hasn't finished")

// memoryGiB returns the guest's memory, or in a resize the larger of its two sizes.
func (r *Runner) memoryGiB() int64 { return max(r.inst.Size.MemoryMiB, r.op.Size.MemoryMiB) >> 10 }

// memoryTimeout returns the time after which a QEMU that works on the guest's memory counts as hung.
func (r *Runner) memoryTimeout(h hypervisor.Host) time.Duration {
	return hypervisor.Allow(h, r.times.Slow) + time.Duration(r.memoryGiB())*memoryTimePerGiB
}

// noteOverdue returns the error for a memoryTimeout that has passed, and keeps the operation from waiting again.
func (r *Runner) noteOverdue(h hypervisor.Host) error {
	err := fmt.Errorf("%w within %s, the limit for a guest with this much memory: %s",
		errOverdue, r.memoryTimeout(h), hypervisor.Reading.Advice())
	r.env.overdue.Store(r.overdueKey(), err)
	return err
}

// overdueKey includes the destination, because an attempt on another host gets its full time.
func (r *Runner) overdueKey() [2]string { return [2]string{r.op.ID, string(r.op.To)} }

// overdueError returns what noteOverdue has noted, or nil.
func (r *Runner) overdueError() error {
	noted, _ := r.env.overdue.Load(r.overdueKey())
	err, _ := noted.(error)
	return err
}

// callOnMemory makes a call that may work on all of the guest's memory. It waits for as long as the host answers other
// calls, up to memoryTimeout.
func (r *Runner) callOnMemory(
	ctx context.Context, h hypervisor.Host, call func(ctx context.Context, uuid string) error,
) error {
	ctx, cancel := context.WithTimeoutCause(ctx, r.memoryTimeout(h), errOverdue)
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		defer cancel()
		r.watchHost(ctx, h)
	}()
	err := call(ctx, r.inst.UUID)
	cancel()
	<-watched
	if isUnanswered(err) && errors.Is(context.Cause(ctx), errOverdue) {
		return fmt.Errorf("%w; %w", hypervisor.WithSpeaker(err, hypervisor.SpeakerLibvirt), r.noteOverdue(h))
	}
	return err
}

// watchHost returns when ctx ends or the host falls silent. It also returns after an abort, but not before a short call
// would have timed out, because a call that is left behind has an unknown outcome. It asks for the claim, which needs no
// lock of a domain.
func (r *Runner) watchHost(ctx context.Context, h hypervisor.Host) {
	for began, told := time.Now(), false; ; {
		if loop.Sleep(ctx, r.times.Resend) != nil {
			return
		}
		isLong := time.Since(began) >= r.times.Call
		if _, err := h.GetClaim(ctx); isSilent(err) || isLong && r.isAborted() {
			return
		}
		if isLong && !told {
			told = true
			r.reportMemoryWait(h)
		}
	}
}

func (r *Runner) reportMemoryWait(h hypervisor.Host) {
	r.report(planner.Progress{Step: "waiting for QEMU", Message: fmt.Sprintf("for up to %s", r.memoryTimeout(h))})
}

// awaitTransition returns the domain once it is no longer in transition, or as it is after memoryTimeout.
func (r *Runner) awaitTransition(
	ctx context.Context, address spec.Address, maxGeneration uint64,
) (d *hypervisor.Domain, err error) {
	h, err := r.host(ctx, address)
	if err != nil {
		return nil, err
	}
	r.reportMemoryWait(h)
	read := func() (err error) {
		d, err = r.readDomain(ctx, address, maxGeneration)
		return err
	}
	for began := time.Now(); ; {
		if err := r.access().Wait(ctx, r.pollInterval(began)); err != nil {
			return nil, err
		}
		if err := r.retryUnanswered(ctx, read); err != nil || !hostwork.IsInTransition(d) {
			return d, err
		}
		if time.Since(began) > r.memoryTimeout(h) {
			r.warn(r.noteOverdue(h).Error())
			return d, nil
		}
	}
}
