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
	ctx context.Context, dom golibvirt.Domain, reopen []string, progress func(hypervisor.JobProgress),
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
