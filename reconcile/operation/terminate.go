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
			Is: checkStandingDomain, Do: doNothing},
		shutdownStep(standsOff),
		{Name: "cut", Does: "Cut the power if the guest is still on.", Is: standsOff, Do: forceOff},
		saveFirmwareStep(),
		{Name: "undefine", Does: "Undefine the domain and verify that it is gone.", Is: standsGone,
			Do: removeStandingDomain},
		astrayStep(),
		{Name: "config-drive", Does: "Delete the config drive, which holds no guest data.",
			Do: deleteRecordedConfigDrive, Tidies: true},
	}
}

// standingLifetime is how long a reading of the domain stands, if the process is held up between two steps.
const standingLifetime = time.Second

// standingDomain is findDomain for checks that follow each other. They share one reading until a step acts, so the
// steps that find nothing to do ask the host nothing.
func (r *Runner) standingDomain(ctx context.Context) (_ *hypervisor.Domain, err error) {
	if r.standing == nil || time.Since(r.standingAt) > standingLifetime {
		r.standing, err = r.findDomain(ctx, r.inst.Host, r.inst.Generation)
		r.standingAt = time.Now()
	}
	return r.standing, err
}

// checkStandingDomain is checkNotForeign, and leaves its reading to the next checks.
func checkStandingDomain(ctx context.Context, r *Runner) (bool, error) {
	if _, err := r.claimedHost(ctx, r.inst.Host); err != nil {
		return false, err
	}
	_, err := r.standingDomain(ctx)
	return err == nil, err
}

func standsOff(ctx context.Context, r *Runner) (bool, error) {
	d, err := r.standingDomain(ctx)
	return err == nil && (d == nil || !d.Power.Active()), err
}

func standsGone(ctx context.Context, r *Runner) (bool, error) {
	d, err := r.standingDomain(ctx)
	return err == nil && d == nil, err
}

// removeStandingDomain is removeOwnDomain, whose first reading is that of the step's check. The host refuses to
// undefine a domain that has been started since, and removeOwnDomain then finds it.
func removeStandingDomain(ctx context.Context, r *Runner) error {
	if d := r.standing; d != nil && d.Power == hypervisor.PowerOff {
		if err := r.undefineDomain(ctx, r.inst.Host); err != nil {
			return err
		}
	}
	return removeOwnDomain(ctx, r)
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
