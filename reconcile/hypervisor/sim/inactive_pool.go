package sim

import (
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// SetPoolInactive sets whether a local pool is inactive, as it is after a reboot of the host. A missing pool is
// created.
func (w *World) SetPoolInactive(name, at string, stopped bool) {
	w.transact(func(t *txn) {
		p := w.host(name).pool(path.Clean(at))
		p.Idle = stopped
		t.logPool(p)
	})
}

// VouchPool implements hypervisor.Storage. It applies to all connections to the host.
func (c *conn) VouchPool(want hypervisor.Pool) {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	if p := c.host.pools[path.Clean(want.Path)]; p != nil {
		p.vouched = true
	}
}

// PeekPool reports an inactive pool without starting it. For other pools it acts like EnsurePool.
func (c *conn) PeekPool(ctx context.Context, want hypervisor.Pool) (hypervisor.PoolInfo, error) {
	return call(ctx, c, "EnsurePool", func(t *txn) (hypervisor.PoolInfo, error) {
		p := c.host.pools[path.Clean(want.Path)]
		if p == nil || !p.Idle || want.Shared {
			return c.host.ensurePool(t, want)
		}
		return hypervisor.PoolInfo{
			Capacity: t.w.capacity(c.host, p), Available: t.w.freeBytes(c.host, p),
			Idle: &hypervisor.InactivePool{Name: path.Base(p.path)},
		}, nil
	})
}

// ConfirmPool reports whether a shared pool is mounted and has a file, or whether a Ceph pool answers.
func (c *conn) ConfirmPool(ctx context.Context, want hypervisor.Pool, name string) (bool, error) {
	return call(ctx, c, "EnsurePool", func(t *txn) (bool, error) {
		if name == "" {
			_, err := t.w.findPool(c.host, want)
			return err == nil, err
		}
		_, err := t.w.findVolume(c.host, want, name)
		return err == nil, nil
	})
}

// MeasureDisks returns the sizes of the disks that the host's domains have in some folders.
func (c *conn) MeasureDisks(_ context.Context, dirs []string) map[string]hypervisor.DiskSize {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	sizes := map[string]hypervisor.DiskSize{}
	for _, d := range c.host.domains {
		for _, disk := range d.currentDef().Disks {
			if f := c.world.findFile(c.host, disk.Path); f.volume != nil && slices.Contains(dirs, f.pool.path) {
				sizes[disk.Path] = hypervisor.DiskSize{Bytes: f.Bytes, Allocated: f.describe(f.pool, f.name).Allocated}
			}
		}
	}
	return sizes
}

// PeekVolumes lists the files of a pool without starting it.
func (c *conn) PeekVolumes(
	ctx context.Context, want hypervisor.Pool, describe hypervisor.Selection,
) ([]hypervisor.Volume, error) {
	return call(ctx, c, "ListVolumes", func(t *txn) ([]hypervisor.Volume, error) {
		if p := c.host.pools[c.host.resolve(want.Path)]; p != nil && p.Idle && !want.Shared {
			return keepSelected(t.w.listAs(c.host, want, p), describe), nil
		}
		p, err := t.w.findPool(c.host, want)
		if err != nil {
			return nil, err
		}
		return keepSelected(t.w.listAs(c.host, want, p), describe), nil
	})
}

// activate starts an inactive pool if it has files or was vouched for.
func (p *pool) activate() error {
	if p.Idle && len(p.volumes) == 0 && !p.hasSubfolders() && !p.vouched {
		return fmt.Errorf("pool %s: %w: it is inactive and its folder empty, so something may have to be mounted there",
			p.path, hypervisor.ErrState)
	}
	p.Idle = false
	return nil
}
