package reconcile

import (
	"context"
	"fmt"
	"io"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// ReadSnapshot copies the file of a snapshot to w, through the first host that reaches its pool.
func (c *Controller) ReadSnapshot(ctx context.Context, s *state.DiskSnapshot, w io.Writer) (err error) {
	st := c.rec.State()
	for _, address := range c.fleet.HostsReaching(st, s.Host, s.Pool) {
		var h hypervisor.Host
		if h, err = c.hosts.Host(ctx, address); err != nil {
			continue
		}
		at := disk.At(address, s.Pool, s.Disk.Path)
		if _, err = at.Get(ctx, h); err == nil {
			return at.Download(ctx, h, w, func(int64) {})
		}
	}
	return fmt.Errorf("the file of %s: %w", s.Address.Local(), err)
}
