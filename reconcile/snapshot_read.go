package reconcile

import (
	"context"
	"fmt"
	"io"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// ReadSnapshot copies the file of a snapshot to w.
func (c *Controller) ReadSnapshot(ctx context.Context, s *state.DiskSnapshot, w io.Writer) error {
	h, at, _, err := c.findVolume(ctx, s.Host, s.Pool, s.Disk.Path)
	if err != nil {
		return fmt.Errorf("the file of %s: %w", s.Address.Local(), err)
	}
	return at.Download(ctx, h, w, func(int64) {})
}

// findVolume returns the first host that reaches a file of a pool. Of an instant snapshot, v is the volume that holds it.
func (c *Controller) findVolume(
	ctx context.Context, host spec.Address, pool state.Pool, file string,
) (h hypervisor.Host, at disk.Ref, v hypervisor.Volume, err error) {
	holder, _, _ := state.CutSnapshot(file)
	for _, address := range c.fleet.HostsReaching(c.rec.State(), host, pool) {
		if h, err = c.hosts.Host(ctx, address); err != nil {
			continue
		}
		if v, err = disk.At(address, pool, holder).Get(ctx, h); err == nil {
			return h, disk.At(address, pool, file), v, nil
		}
	}
	return nil, at, v, err
}
