package sim

import (
	"context"
	"fmt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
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
