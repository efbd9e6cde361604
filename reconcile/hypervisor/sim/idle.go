package sim

import (
	"context"
	"fmt"
	"path"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// StopPool makes a host's own pool inactive, as after a restart of the host, or starts it again. One that the host
// hasn't is made.
func (w *World) StopPool(name, at string, stopped bool) {
	w.turn(func(t *turn) {
		p := w.host(name).pool(path.Clean(at))
		p.Idle = stopped
		t.changedPool(p)
	})
}

// VouchPool implements hypervisor.Storage. It holds for the host, whoever is connected.
func (c *conn) VouchPool(want hypervisor.Pool) {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	if p := c.host.pools[path.Clean(want.Path)]; p != nil {
		p.vouched = true
	}
}

// PeekPool tells of an inactive pool that it is; others are made, as EnsurePool does.
func (c *conn) PeekPool(ctx context.Context, want hypervisor.Pool) (hypervisor.PoolInfo, error) {
	c.world.mu.Lock()
	p := c.host.pools[path.Clean(want.Path)]
	idle := p != nil && p.Idle && !want.Shared
	c.world.mu.Unlock()
	if !idle {
		return c.EnsurePool(ctx, want)
	}
	return call(ctx, c, "EnsurePool", func(t *turn) (hypervisor.PoolInfo, error) {
		return hypervisor.PoolInfo{
			Capacity: t.w.capacity(c.host, p), Available: t.w.available(c.host, p),
			Idle: &hypervisor.IdlePool{Name: path.Base(p.path)},
		}, nil
	})
}

// PeekVolumes lists the files of a pool and leaves an inactive one so.
func (c *conn) PeekVolumes(ctx context.Context, want hypervisor.Pool) ([]hypervisor.Volume, error) {
	return call(ctx, c, "ListVolumes", func(t *turn) ([]hypervisor.Volume, error) {
		if p := c.host.pools[path.Clean(want.Path)]; p != nil && !want.Shared {
			return p.list(), nil
		}
		p, err := t.w.find(c.host, want)
		if err != nil {
			return nil, err
		}
		return p.list(), nil
	})
}

// wake starts an inactive pool that has files, or of which somebody knows that its storage is there.
func (p *pool) wake() error {
	if p.Idle && len(p.volumes) == 0 && !p.vouched {
		return fmt.Errorf("pool %s: %w: it is inactive and its folder empty, so something may have to be mounted there",
			p.path, hypervisor.ErrState)
	}
	p.Idle = false
	return nil
}
