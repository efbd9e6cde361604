package libvirt

import (
	"cmp"
	"context"
	"fmt"
	"path"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// libvirt omits a logical volume that was resized through another host, because LVM can't match it with its device any
// more. Only the group's used space tells such a volume from a deleted one, which leaves its device behind too.

// census is a group's used bytes at its last scan, and those of the volumes that libvirt lists.
type census struct{ used, listed int64 }

func (c census) isComplete() bool { return c.used == c.listed }

func (g volumeGroup) takeCensus(ctx context.Context) (c census, err error) {
	size, err := g.h.readPoolSize(ctx, g.ref)
	if err != nil {
		return c, g.explain(ctx, err)
	}
	c.used = size.Capacity - size.Available
	all, err := g.read(ctx, func(string) bool { return true })
	for _, lv := range all {
		c.listed += lv.Bytes
	}
	return c, err
}

// maxCensuses bounds the scans of a group that another host keeps changing.
const maxCensuses = 6

var errGroupBusy = fmt.Errorf("%w: the volume group keeps changing", hypervisor.ErrUnreachable)

// complete activates and scans until libvirt lists every volume. It gives up after three equal counts.
func (g *volumeGroup) complete(ctx context.Context) error {
	var last [2]census
	for range maxCensuses {
		now, err := g.takeCensus(ctx)
		if err != nil || now.isComplete() {
			return err
		}
		if last == [2]census{now, now} {
			return fmt.Errorf("%w: this host can't see %d MiB of the group's volumes; after an lvextend elsewhere, run "+
				"`vgchange --refresh %s` on it; a shared group may hold only plain volumes that every host activates",
				hypervisor.ErrState, (now.used-now.listed)>>20, path.Base(g.path))
		}
		last = [2]census{last[1], now}
		if err := cmp.Or(g.activate(ctx), g.scan(ctx)); err != nil {
			return err
		}
	}
	return errGroupBusy
}

// checkAbsent fails if one of the names, which aren't listed just after an activation, may be that of a volume.
func (g *volumeGroup) checkAbsent(ctx context.Context, names []string) error {
	if now, err := g.takeCensus(ctx); err != nil || now.isComplete() {
		return err
	}
	for _, name := range names {
		if _, err := g.h.readDeviceHead(ctx, path.Join(g.path, name)); !reply.HasErrno(err, reply.ENOENT) {
			return g.complete(ctx)
		}
	}
	return nil
}
