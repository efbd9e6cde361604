package libvirt

import (
	"context"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// flushPatience is how long a host may take to flush a file that it has finished writing. QEMU answers nothing
// meanwhile, and libvirt holds the domain's lock, for which other calls wait only 30 s. It grows with the read
// timeout.
const flushPatience = 30 * time.Minute

// queryPatiently is query for calls that can be repeated and may have to wait for a flush. The heartbeat still ends
// the wait if the host is gone.
func queryPatiently[T any](ctx context.Context, h *host, fn func(*golibvirt.Libvirt) (T, error)) (T, error) {
	patience := h.opts.stretch(flushPatience)
	for deadline := time.Now().Add(patience); ; {
		value, err := queryWithin(ctx, h, patience, fn)
		if !reply.HasCode(err, golibvirt.ErrOperationTimeout) || time.Now().After(deadline) || !pause(ctx, time.Second) {
			return value, err
		}
	}
}

// stopCopier ends a temporary domain. QEMU writes the tables of a qcow2 file when it closes the file, which may be
// after the job has ended, so it must never be killed. libvirt waits 15 s for it, and then says that it is busy.
func stopCopier(ctx context.Context, rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
	err := rpc.DomainDestroyFlags(dom, golibvirt.DomainDestroyGraceful)
	for deadline := time.Now().Add(flushPatience); time.Now().Before(deadline); {
		busy := reply.HasErrno(err, reply.EBUSY) || reply.HasCode(err, golibvirt.ErrOperationTimeout)
		if !busy || !pause(ctx, time.Second) {
			break
		}
		err = rpc.DomainDestroyFlags(dom, golibvirt.DomainDestroyGraceful)
		if reply.HasCode(err, golibvirt.ErrNoDomain, golibvirt.ErrOperationInvalid) {
			return nil // It has ended meanwhile.
		}
	}
	return err
}

// pause waits for d. It reports false if ctx has ended first.
func pause(ctx context.Context, d time.Duration) bool { return loop.Sleep(ctx, d) == nil }
