package libvirt

import (
	"context"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

const (
	// progressInterval is the interval at which a migration's progress is polled.
	progressInterval = 500 * time.Millisecond
	// discardTries limits the polls at which allowDiscards is tried.
	discardTries = 20
	// unlimitedDowntimeMs is the longest downtime that QEMU accepts.
	unlimitedDowntimeMs = 2_000_000
	defaultDowntimeMs   = 300
)

// watchMigration polls a migration over the shared connection and reports its progress, until ctx ends. reopen lists
// the devices for allowDiscards.
func (h *host) watchMigration(
	ctx context.Context, dom golibvirt.Domain, reopen []string, allowance bitmapAllowance,
	progress func(hypervisor.JobProgress),
) {
	for tries, idle := 0, 0; pause(ctx, progressInterval); {
		running, err := h.readJobAndPause(ctx, dom)
		if err != nil || running.operation != golibvirt.DomainJobOperationStrMigrationOut {
			continue
		}
		job := running.progress
		if progress != nil {
			progress(job)
		}
		if job.Phase == hypervisor.CopyingDisks && tries < discardTries {
			reopen, tries = h.allowDiscards(ctx, dom, reopen), tries+1
		}
		if job.Phase == hypervisor.CopyingMemory && !running.isGuestPaused {
			allowance.fit(ctx, job.BytesPerSecond)
		}
		if !running.isGuestPaused || job.BytesRemaining > 0 {
			idle = 0
		} else if idle++; idle > 1 {
			h.liftDowntime(ctx, dom)
		}
	}
}

// liftDowntime lets a paused guest switch over although other programs' bitmaps don't fit into the downtime. The
// limit protects only a guest that runs.
func (h *host) liftDowntime(ctx context.Context, dom golibvirt.Domain) {
	if err := h.setDowntime(ctx, dom, unlimitedDowntimeMs); err != nil {
		h.opts.Logger.Debug("can't lift the downtime of a paused guest", "error", err)
	}
}

// setDowntime limits the pause at the end of a migration. With 0 the domain keeps its limit, unless liftDowntime has
// left that behind.
func (h *host) setDowntime(ctx context.Context, dom golibvirt.Domain, ms uint64) error {
	return h.do(ctx, func(rpc *golibvirt.Libvirt) error {
		if ms > 0 {
			return rpc.DomainMigrateSetMaxDowntime(dom, ms, 0)
		}
		if now, err := rpc.DomainMigrateGetMaxDowntime(dom, 0); err != nil || now != unlimitedDowntimeMs {
			return err
		}
		return rpc.DomainMigrateSetMaxDowntime(dom, defaultDowntimeMs, 0)
	})
}

// bitmapAllowance lets a migration with bitmaps switch over. QEMU counts a byte for each of their bits, 16 MiB for each
// TiB of a disk, as data that must fit into the downtime. It sends at most an eighth of that. So the downtime gets the
// time for those bytes added, which leaves the guest's memory as much as before. The zero value changes nothing.
type bitmapAllowance struct {
	h     *host
	dom   golibvirt.Domain
	bytes int64
	ms    uint64 // the downtime without it
}

// usualSpeed is taken for that of a migration until it is known, in bytes a second.
const usualSpeed = 100 << 20

func (h *host) allowForBitmaps(ctx context.Context, dom golibvirt.Domain, bytes int64) (a bitmapAllowance, err error) {
	if bytes == 0 {
		return a, nil
	}
	a.ms, err = query(ctx, h, func(rpc *golibvirt.Libvirt) (uint64, error) { return rpc.DomainMigrateGetMaxDowntime(dom, 0) })
	if err == nil {
		a.h, a.dom, a.bytes = h, dom, bytes
		a.fit(ctx, usualSpeed)
	}
	return a, err
}

// fit sets the downtime for the present speed. A low one means that no memory is left to send.
func (a bitmapAllowance) fit(ctx context.Context, bytesPerSecond int64) {
	if a.bytes > 0 && bytesPerSecond > 0 {
		a.set(ctx, min(a.ms+uint64(a.bytes*1000/bytesPerSecond), unlimitedDowntimeMs))
	}
}

// end takes the allowance back from a guest that has stayed. It leaves it to a migration that outlasts its caller.
func (a bitmapAllowance) end(ctx context.Context) {
	if a.bytes > 0 && ctx.Err() == nil {
		a.set(ctx, a.ms)
	}
}

func (a bitmapAllowance) set(ctx context.Context, ms uint64) {
	if err := a.h.setDowntime(ctx, a.dom, ms); err != nil {
		a.h.opts.Logger.Debug("can't set the downtime of a migration with bitmaps", "error", err)
	}
}
