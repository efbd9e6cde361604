package operation

import (
	"context"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// terminateSteps remove an instance's domain but leave its disks. Finishing the operation records them as trash, and
// housekeeping deletes them when their retention expires.
func terminateSteps() []Step {
	return []Step{
		{Name: "look", Does: "Check the domain's stamp, if the domain still exists.",
			Is: checkNotForeign, Do: doNothing},
		shutdownStep(isOff),
		{Name: "cut", Does: "Cut the power if the guest is still on.", Is: isOff, Do: forceOff},
		saveFirmwareStep(),
		{Name: "undefine", Does: "Undefine the domain and verify that it is gone.", Is: isGone,
			Do: removeOwnDomain},
		astrayStep(),
		{Name: "config-drive", Does: "Delete the config drive, which holds no guest data.",
			Do: deleteRecordedConfigDrive, Tidies: true},
	}
}

func isGone(ctx context.Context, r *Runner) (bool, error) {
	d, err := r.findDomain(ctx, r.inst.Host, r.inst.Generation)
	return err == nil && d == nil, err
}

func deleteRecordedConfigDrive(ctx context.Context, r *Runner) error {
	return r.deleteDisks(ctx, r.inst.Host, r.journal().Disks(hypervisor.DiskConfig))
}

// listingLifetime is how long one list of a host's domains covers the deletion of config drives.
const listingLifetime = 10 * time.Second

// sharedListing is a list of a host's domains that the terminations of one approval share. A list for each would make
// their cost quadratic.
type sharedListing struct {
	turn    chan struct{} // guards the other fields
	request string
	readAt  time.Time
	domains []hypervisor.Domain
}

// listingHost is a host that lists its domains through a sharedListing.
type listingHost struct {
	hypervisor.Host
	shared  *sharedListing
	request string
}

func (h listingHost) ListDomains(ctx context.Context) ([]hypervisor.Domain, error) {
	l := h.shared
	select {
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if l.request != h.request || h.request == "" || time.Since(l.readAt) > listingLifetime {
		domains, err := h.Host.ListDomains(ctx)
		if err != nil {
			return nil, err
		}
		l.request, l.readAt, l.domains = h.request, time.Now(), domains
	}
	return l.domains, nil
}
