package reconcile

import (
	"context"
	"fmt"
	"io"
	"path"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// ReadSnapshot copies the file of a snapshot to w, through the first host that reaches its pool.
func (c *Controller) ReadSnapshot(ctx context.Context, s *state.DiskSnapshot, w io.Writer) (err error) {
	st := c.rec.State()
	pool, name := hypervisor.Pool{Path: s.Pool.Dir(), Shared: s.Pool.Shared}, path.Base(s.Disk.Path)
	for _, address := range c.hostsReaching(st, s.Host, s.Pool) {
		var h hypervisor.Host
		if h, err = c.hosts.Host(ctx, address); err != nil {
			continue
		}
		if _, err = h.GetVolume(ctx, pool, name); err == nil {
			return h.DownloadVolume(ctx, pool, name, w, func(int64) {})
		}
	}
	return fmt.Errorf("the file of %s: %w", s.Address.Local(), err)
}
