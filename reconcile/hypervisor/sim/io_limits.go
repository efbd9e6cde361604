package sim

import (
	"cmp"
	"context"
	"fmt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// LimitDisk replaces the I/O limits of a running domain's disk.
func (c *conn) LimitDisk(ctx context.Context, uuid, file string, limits hypervisor.IOLimits) error {
	return c.updateDomain(ctx, "LimitDisk", uuid, func(_ *txn, d *domain) error {
		if err := d.requireGuest(); err != nil {
			return err
		}
		live, i := cloneDefinition(*d.currentDef()), d.diskIndex(file)
		if i < 0 {
			return fmt.Errorf("%w: no disk %s", hypervisor.ErrNotFound, file)
		}
		live.Disks[i].Limits, d.Live = limits, &live
		return nil
	})
}

// TuneDomain replaces the limits of a running domain's vCPUs and NICs.
func (c *conn) TuneDomain(ctx context.Context, uuid string, _ []string, _, now spec.Tuning) error {
	return c.updateDomain(ctx, "TuneDomain", uuid, func(_ *txn, d *domain) error {
		if err := d.requireGuest(); err != nil {
			return err
		}
		live := cloneDefinition(*d.currentDef())
		now.CPUShares = cmp.Or(now.CPUShares, live.Tuning.CPUShares)
		live.Tuning, d.Live = now, &live
		return nil
	})
}
