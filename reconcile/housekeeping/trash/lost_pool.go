package trash

import (
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// ensurePool starts a pool, and notes it as dead if it has left the spec and can't be read. libvirt calls a deleted
// Ceph pool active until it scans that.
func (p *purge) ensurePool(ctx context.Context, h hypervisor.Host, at hostPool) error {
	_, err := h.EnsurePool(ctx, at.pool)
	if !p.st.HasLeftPool(state.Pool{Path: at.pool.Path}) {
		return err
	}
	if err == nil && !disk.TraitsOf(at.pool).Files {
		_, err = h.SelectVolumes(ctx, at.pool, hypervisor.NamesOnly)
	}
	if err != nil {
		_, silence := h.GetClaim(ctx)
		p.dead[at] = silence == nil
	}
	return err
}

// isInDeadPool reports whether an entry is in a pool that has left the spec, and that a host can't open although the
// host itself answers; see ensurePool.
func (p *purge) isInDeadPool(trash *state.Trash) bool {
	return slices.ContainsFunc(p.bin.HostsReaching(p.st, trash.Host, trash.Pool), func(host spec.Address) bool {
		return p.dead[hostPool{host, disk.HostPool(trash.Pool)}]
	})
}

// isLost reports whether a user has purged an entry in a dead pool. The record then forgets the entry, and no file is
// touched.
func (p *purge) isLost(trash *state.Trash) bool {
	now, ok := p.st.Trash.Get(trash.ID) // The caller's copy may predate the confirmation.
	return ok && now.Purged != nil && p.isInDeadPool(trash)
}
