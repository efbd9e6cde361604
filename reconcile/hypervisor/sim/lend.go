package sim

import (
	"context"
	"path"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim/listing"
)

var (
	domainLender listing.Lender[hypervisor.Domain]
	volumeLender listing.Lender[hypervisor.Volume]
)

// LendDomains implements observe.ListLender. A stored list is decoded outside the world's lock, so that several hosts
// answer at once. If it can't be read, the list is made from the host's part.
func (c *conn) LendDomains(ctx context.Context, use func([]hypervisor.Domain)) error {
	if c.world.source != nil {
		u, err := peek(ctx, c, "ListDomains", func(*txn) (*unreadHost, error) { return c.host.unread, nil })
		if err != nil || u != nil && domainLender.Lend(u.readDomains, use) == nil {
			return err
		}
		c = c.withoutFaults()
	}
	domains, err := c.ListDomains(ctx)
	if err == nil {
		use(domains)
	}
	return err
}

// LendVolumes is LendDomains for PeekVolumes.
func (c *conn) LendVolumes(ctx context.Context, want hypervisor.Pool, use func([]hypervisor.Volume)) error {
	if at := path.Clean(want.Path); c.world.source != nil && !want.Shared {
		u, err := peek(ctx, c, "ListVolumes", func(*txn) (u *unreadHost, _ error) {
			if c.host.pools[at] != nil {
				u = c.host.unread
			}
			return u, nil
		})
		usePool := func(all []hypervisor.Volume) { use(listing.InPool(all, at)) }
		if err != nil || u != nil && volumeLender.Lend(u.readVolumes, usePool) == nil {
			return err
		}
		c = c.withoutFaults()
	}
	volumes, err := c.PeekVolumes(ctx, want)
	if err == nil {
		use(volumes)
	}
	return err
}
