package libvirt

import (
	"context"
	"errors"
	"fmt"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/capsxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// ProbeKVM implements hypervisor.Facts.
func (h *host) ProbeKVM(ctx context.Context) (string, error) {
	const action = "run a test guest"
	p, err := h.readPlatform(ctx)
	if err != nil {
		return "", h.failRead(action, err)
	}
	return judgeKVM(ctx, func(virtType string, budget time.Duration) (testGuestOutcome, error) {
		ctx, cancel := context.WithTimeout(ctx, testGuestTimeout+h.opts.CallTimeout)
		defer cancel()
		var got testGuestOutcome
		err := h.withOwnSession(ctx, closeOnCancel, func(s *session) (err error) {
			got, err = runTestGuest(ctx, s.rpc, p, virtType, budget)
			return err
		})
		if err != nil {
			return testGuestOutcome{}, h.failRead(action, err)
		}
		return got, nil
	})
}

// runTestGuest is a testGuestRun. The guest is transient and ends with the connection, so a crash leaves nothing. Its
// name and UUID are fixed, so that log files and security profiles don't pile up.
func runTestGuest(
	ctx context.Context, rpc *golibvirt.Libvirt, p *capsxml.Platform, virtType string, budget time.Duration,
) (testGuestOutcome, error) {
	text := domainxml.TestGuestXML(virtType, uuid.NewSHA1(poolNamespace, []byte("test guest")).String(), *p)
	dom, err := rpc.DomainCreateXML(text, golibvirt.DomainStartPaused|golibvirt.DomainStartAutodestroy)
	switch {
	case hasErrorCode(err, golibvirt.ErrOperationInvalid):
		return testGuestOutcome{busy: true}, nil
	case errors.As(err, new(golibvirt.Error)):
		return testGuestOutcome{fault: "doesn't start: " + err.Error()}, nil
	case err != nil:
		return testGuestOutcome{}, err
	}
	if p.Arch != "x86_64" { // Other architectures have no built-in firmware to run.
		return testGuestOutcome{}, rpc.DomainDestroy(dom)
	}
	events, err := rpc.LifecycleEvents(ctx)
	if err != nil {
		return testGuestOutcome{}, err
	}
	stopped := make(chan golibvirt.DomainEventStoppedDetailType, 1)
	go func() {
		for e := range events { // The library's channel must be drained.
			if e.Dom.UUID == dom.UUID && e.Event == int32(golibvirt.DomainEventStopped) && len(stopped) == 0 {
				stopped <- golibvirt.DomainEventStoppedDetailType(e.Detail)
			}
		}
	}()
	return watchTestGuest(rpc, dom, stopped, budget)
}

// watchTestGuest resumes the guest and waits until it has stopped by itself or has been destroyed for a fault.
func watchTestGuest(
	rpc *golibvirt.Libvirt, dom golibvirt.Domain, stopped <-chan golibvirt.DomainEventStoppedDetailType,
	budget time.Duration,
) (got testGuestOutcome, err error) {
	_, _, _, _, before, err := rpc.DomainGetInfo(dom)
	if err == nil {
		err = rpc.DomainResume(dom)
	}
	if err != nil {
		return got, err
	}
	deadline, pausedPolls := time.After(testGuestTimeout), 0
	for worked := time.Duration(0); got.fault == ""; {
		select {
		case how := <-stopped:
			if how == golibvirt.DomainEventStoppedFailed || how == golibvirt.DomainEventStoppedCrashed {
				got.fault = "crashes"
			}
			return got, nil
		case <-deadline:
			if got.cpuTime-worked < testGuestProgress {
				got.fault = "hangs in its firmware"
			}
			deadline, worked = time.After(testGuestTimeout), got.cpuTime
		case <-time.After(testGuestPoll):
		}
		state, _, _, _, now, err := rpc.DomainGetInfo(dom)
		if err != nil && !errors.As(err, new(golibvirt.Error)) { // After a refusal, the event is on its way.
			return got, err
		}
		got.cpuTime = max(got.cpuTime, time.Duration(now)-time.Duration(before))
		if got.cpuTime > budget {
			got.fault = fmt.Sprintf("is still in its firmware after %.1f s of CPU time", got.cpuTime.Seconds())
		}
		if state == uint8(golibvirt.DomainPaused) { // QEMU also pauses for a moment when it shuts down.
			if pausedPolls++; time.Duration(pausedPolls)*testGuestPoll > time.Second {
				got.fault = "is halted by an internal error"
			}
		}
	}
	_ = rpc.DomainDestroy(dom) // Closing the connection would do it too, but later.
	return got, nil
}
