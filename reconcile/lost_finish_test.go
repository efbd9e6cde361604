package reconcile_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// lostFinish makes a migration from kvm1 end as it does if the destination's libvirtd dies just after it has started the
// guest. The source stays paused, and the restarted libvirtd at first reports the guest as paused too.
type lostFinish struct {
	hypervisor.Driver
	left           *hypervisor.Domain
	stale, resumed bool
}

type lostFinishHost struct {
	hypervisor.Host
	*lostFinish
	isSource bool
}

func (d *lostFinish) Open(ctx context.Context, target hypervisor.Target) (hypervisor.Host, error) {
	h, err := d.Driver.Open(ctx, target)
	return lostFinishHost{h, d, target.Name == "kvm1"}, err
}

func (h lostFinishHost) Migrate(
	ctx context.Context, id string, req hypervisor.MigrateRequest, progress func(hypervisor.JobProgress),
) error {
	d, _ := h.Host.GetDomain(ctx, id)
	if err := h.Host.Migrate(ctx, id, req, progress); err != nil {
		return err
	}
	h.left, h.stale = &d, true
	return hypervisor.ErrUnknown
}

func (h lostFinishHost) GetDomain(ctx context.Context, id string) (hypervisor.Domain, error) {
	d, err := h.Host.GetDomain(ctx, id)
	if h.isSource && h.left != nil {
		d, err = *h.left, nil
	}
	if h.left != nil && (h.isSource || h.stale) {
		d.Power, d.PauseReason = hypervisor.PowerPaused, "migration"
	}
	return d, err
}

func (h lostFinishHost) GetJob(ctx context.Context, id string) (hypervisor.JobProgress, error) {
	if !h.isSource {
		h.stale = false
	}
	return h.Host.GetJob(ctx, id)
}

func (h lostFinishHost) ResumeDomain(context.Context, string) error {
	h.resumed = true
	return hypervisor.ErrLocked
}

func (h lostFinishHost) DestroyDomain(ctx context.Context, id string) error {
	if h.isSource && h.left != nil {
		h.left = nil
		return nil
	}
	return h.Host.DestroyDomain(ctx, id)
}

func TestAGuestWhoseArrivalWasNotConfirmedStaysAtTheDestination(t *testing.T) {
	for _, shared := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 2, shared)
			drv := &lostFinish{Driver: f.world}
			f.drv = drv
			f.startController()
			defer f.kill()
			f.wantInstances(1)
			f.applyOnFirst()
			f.setMode(1, spec.ModeDrain)
			f.apply()
			f.checkConverged()
			if drv.resumed || drv.left != nil || f.runningByHost()["kvm2"] != 1 {
				t.Errorf("source resumed: %v, left: %v\n%s", drv.resumed, drv.left != nil, f.dump())
			}
		})
	}
}
