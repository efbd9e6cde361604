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
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/kvmprobe"
)

// ProbeKVM implements hypervisor.Facts.
func (h *host) ProbeKVM(ctx context.Context) (string, error) {
	const action = "run a test guest"
	p, err := h.readPlatform(ctx)
	if err != nil {
		return "", h.failRead(action, err)
	}
	return kvmprobe.Judge(ctx, func(virtType string, budget time.Duration) (kvmprobe.Outcome, error) {
		ctx, cancel := context.WithTimeout(ctx, kvmprobe.MaxWait+h.opts.CallTimeout)
		defer cancel()
		var got kvmprobe.Outcome
		err := h.withOwnSession(ctx, closeOnCancel, func(s *session) (err error) {
			got, err = runTestGuest(ctx, s.rpc, p, virtType, budget)
			return err
		})
		if err != nil {
			return kvmprobe.Outcome{}, h.failRead(action, err)
		}
		return got, nil
	})
}

// runTestGuest is a kvmprobe.Run. The guest is transient and ends with the connection, so a crash leaves nothing. Its
// name and UUID are fixed, so that log files and security profiles don't pile up.
func runTestGuest(
	ctx context.Context, rpc *golibvirt.Libvirt, p *capsxml.Platform, virtType string, budget time.Duration,
) (kvmprobe.Outcome, error) {
	text := domainxml.TestGuestXML(virtType, uuid.NewSHA1(poolNamespace, []byte("test guest")).String(), *p)
	dom, err := rpc.DomainCreateXML(text, golibvirt.DomainStartPaused|golibvirt.DomainStartAutodestroy)
	switch {
	case hasErrorCode(err, golibvirt.ErrOperationInvalid):
		return kvmprobe.Outcome{Busy: true}, nil
	case errors.As(err, new(golibvirt.Error)):
		return kvmprobe.Outcome{Fault: "doesn't start: " + err.Error()}, nil
	case err != nil:
		return kvmprobe.Outcome{}, err
	}
	if p.Arch != "x86_64" { // Other architectures have no built-in firmware to run.
		return kvmprobe.Outcome{}, rpc.DomainDestroy(dom)
	}
	events, err := rpc.LifecycleEvents(ctx)
	if err != nil {
		return kvmprobe.Outcome{}, err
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
) (got kvmprobe.Outcome, err error) {
	_, _, _, _, before, err := rpc.DomainGetInfo(dom)
	if err == nil {
		err = rpc.DomainResume(dom)
	}
	if err != nil {
		return got, err
	}
	deadline, pausedPolls := time.After(kvmprobe.MaxWait), 0
	for got.Fault == "" {
		select {
		case how := <-stopped:
			if how == golibvirt.DomainEventStoppedFailed || how == golibvirt.DomainEventStoppedCrashed {
				got.Fault = "crashes"
			}
			return got, nil
		case <-deadline:
			got.Fault = "hangs in its firmware"
		case <-time.After(kvmprobe.Poll):
		}
		state, _, _, _, now, err := rpc.DomainGetInfo(dom)
		if err != nil && !errors.As(err, new(golibvirt.Error)) { // After a refusal, the event is on its way.
			return got, err
		}
		if got.CPUTime = max(got.CPUTime, time.Duration(now)-time.Duration(before)); got.CPUTime > budget {
			got.Fault = fmt.Sprintf("is still in its firmware after %.1f s of CPU time", got.CPUTime.Seconds())
		}
		if state == uint8(golibvirt.DomainPaused) { // QEMU also pauses for a moment when it shuts down.
			if pausedPolls++; time.Duration(pausedPolls)*kvmprobe.Poll > time.Second {
				got.Fault = "is halted by an internal error"
			}
		}
	}
	_ = rpc.DomainDestroy(dom) // Closing the connection would do it too, but later.
	return got, nil
}
