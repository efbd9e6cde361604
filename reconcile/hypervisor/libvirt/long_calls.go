package libvirt

import (
	"context"
	"fmt"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// changeDomainPatiently is changeDomain for a call that takes minutes if QEMU has much memory to allocate or read. The
// deadline of ctx, if it has one, replaces the read timeout.
//
// Five such calls would silence the shared connection, so only one at a time uses it, and the others get their own.
// While Ceph hangs, those for its guests stay on their lane, which keeps them from taking all of libvirtd's workers.
func (h *host) changeDomainPatiently(
	ctx context.Context, action, id string, fn func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error,
) error {
	deadline, ok := ctx.Deadline()
	if !ok {
		return h.changeDomain(ctx, action, id, fn)
	}
	action = action + " domain " + id
	dom, err := domainRef(id)
	if err != nil {
		return h.failChange(action, err)
	}
	defer h.forgetDomain(dom)
	limit := time.Until(deadline) + h.opts.CallTimeout // ctx ends first.
	isAlone := h.longCalls.Add(1) == 1
	if !isAlone && !(h.isOnCeph(id) && h.isCephStalled()) {
		h.longCalls.Add(-1)
		return h.failChange(action, h.withSpareSessionWithin(ctx, limit, func(s *session) error { return fn(s.rpc, dom) }))
	}
	defer h.longCalls.Add(-1)
	return h.failChange(action, h.doWithTimeout(h.apartIfOnCeph(ctx, id), limit, func(rpc *golibvirt.Libvirt) error {
		h.longCalls.Add(1) // The call may outlive the wait for it.
		defer h.longCalls.Add(-1)
		return fn(rpc, dom)
	}))
}

// hasStartJob reports whether a job carries on the start of a domain that is starting up. None does if libvirtd was
// killed during the start. The query doesn't wait for the domain's job lock. In doubt the answer is true.
func (h *host) hasStartJob(ctx context.Context, dom golibvirt.Domain) bool {
	state, err := queryWithin(ctx, h, h.opts.JobTimeout, func(rpc *golibvirt.Libvirt) (uint32, error) {
		state, _, _, err := rpc.DomainGetControlInfo(dom, 0)
		return state, err
	})
	return err != nil || state == uint32(golibvirt.DomainControlOk) || state == uint32(golibvirt.DomainControlJob)
}

// whileAdvancing runs fn on a dedicated connection, which is closed if ctx ends or a count stays the same for
// Options.TransferIdle.
func (h *host) whileAdvancing(ctx context.Context, count func() int64, fn func(s *session) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		for last := int64(-1); pause(ctx, h.opts.TransferIdle); {
			now := count()
			if now == last {
				cancel(fmt.Errorf("nothing moved for %s: %s", h.opts.TransferIdle, hypervisor.Reading.Advice()))
			}
			last = now
		}
	}()
	err := h.withOwnSession(ctx, closeOnCancel, fn)
	if cause := context.Cause(ctx); cause != nil && err != nil {
		return &lostError{cause}
	}
	return err
}
