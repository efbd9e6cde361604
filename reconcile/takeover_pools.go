package reconcile

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// A takeover finds in pools what no domain tells of: snapshots, and shelved instances. Labels beside their images say
// what they are.

// foundPool is a pool of a host, or one that hosts share.
type foundPool struct {
	host   spec.Address // that listed it
	pool   state.Pool
	files  map[string]hypervisor.Volume // by name
	labels []*foundLabel
	told   map[string]bool // files of which it was said why they are left alone
}

// foundLabel is a label with the pool that has it.
type foundLabel struct {
	*operation.Label
	in *foundPool
}

// readPools lists the pools of the spec on a host and reads the labels there. A shared pool is read once.
func (t *takeover) readPools(ctx context.Context, host spec.Address, h hypervisor.Host) error {
	for _, p := range t.poolsOf(host) {
		key := state.PoolKey(host, p)
		if t.pools[key] != nil || slices.Contains(t.survey.Pools, key) {
			continue
		}
		port := hypervisor.Pool{Path: p.Dir(), Shared: p.Shared}
		volumes, err := h.ListVolumes(ctx, port)
		switch {
		case errors.Is(err, hypervisor.ErrNotFound):
			// no disk was ever made there by this host; others may have, in a shared pool
			if !p.Shared {
				t.survey.Pools = append(t.survey.Pools, key)
			}
			continue
		case errors.Is(err, hypervisor.ErrUnreachable), errors.Is(err, hypervisor.ErrUnknown):
			return err
		case err != nil:
			t.leftFiles = append(t.leftFiles, fmt.Sprintf("snapshots, volumes and shelved instances in %s on %s were "+
				"not looked for: %v; run this again when that is mended", p.Dir(), t.c.hostName(t.st, host), err))
			continue
		}
		found := &foundPool{host: host, pool: p, files: map[string]hypervisor.Volume{}, told: map[string]bool{}}
		for _, v := range volumes {
			found.files[v.Name] = v
		}
		if err := t.readLabels(ctx, h, port, found, volumes); err != nil {
			return err
		}
		t.pools[key] = found
		t.survey.Pools = append(t.survey.Pools, key)
	}
	return nil
}

// poolsOf lists the pools in which a host may have files of the fleet: those of the spec, and where there was trash.
func (t *takeover) poolsOf(host spec.Address) []state.Pool {
	var pools []state.Pool
	for _, p := range t.c.pools(t.st, t.spec) {
		pools = append(pools, state.Pool{Path: p.Path, Shared: p.Shared})
	}
	for _, trash := range t.st.Trash.All() {
		if trash.Doubted && (trash.Pool.Shared || trash.Host == host) && !slices.Contains(pools, trash.Pool) {
			pools = append(pools, trash.Pool)
		}
	}
	return pools
}

// discarded reports whether what a label is of is in the trash for certain: the label is dropped a little later.
func (t *takeover) discarded(l *foundLabel) bool {
	files := l.Files()
	for _, trash := range t.st.Trash.All() {
		if !trash.Doubted && state.PoolKey(trash.Host, trash.Pool) == state.PoolKey(l.in.host, l.in.pool) &&
			slices.ContainsFunc(trash.Disks, func(d state.Disk) bool {
				return slices.Contains(files, path.Base(d.Path))
			}) {
			return true
		}
	}
	return false
}

func (t *takeover) readLabels(
	ctx context.Context, h hypervisor.Host, port hypervisor.Pool, found *foundPool, volumes []hypervisor.Volume,
) error {
	for _, v := range volumes {
		if _, ok := disk.Labelled(v.Name); !ok {
			continue
		}
		l, err := operation.ReadLabel(ctx, h, port, v.Name)
		switch {
		case errors.Is(err, disk.ErrImage): // its image is named as one without a label
			t.c.log.Warn("a label can't be read", "host", string(found.host), "error", err)
		case err != nil:
			return err
		case l.Fleet != t.fleet:
			for _, name := range l.Files() {
				found.told[name] = true
			}
		default:
			found.labels = append(found.labels, &foundLabel{l, found})
		}
	}
	return nil
}

// lacks says what is wrong with a file that a label names, "" when nothing is. How long it is isn't known of one that a
// guest may have written to.
func (p *foundPool) lacks(d state.Disk, fileBytes int64) string {
	v, ok := p.files[path.Base(d.Path)]
	switch {
	case !ok:
		return "its file " + path.Base(d.Path) + " is gone"
	case v.Format != d.Format || v.Bytes != d.Bytes || fileBytes > 0 && v.FileBytes != fileBytes:
		return fmt.Sprintf("its file %s is %s of %d bytes for a disk of %d, not %s of %d for %d",
			v.Name, v.Format, v.FileBytes, v.Bytes, d.Format, fileBytes, d.Bytes)
	}
	return ""
}

// where says where the pool is, for people.
func (t *takeover) where(p *foundPool) string {
	if p.pool.Shared {
		return p.pool.Dir()
	}
	return p.pool.Dir() + " on " + t.c.hostName(t.st, p.host)
}

// sortedLabels returns all labels, in an order that doesn't depend on that of the looks.
func (t *takeover) sortedLabels() []*foundLabel {
	var all []*foundLabel
	for _, p := range t.pools {
		all = append(all, p.labels...)
	}
	slices.SortFunc(all, func(a, b *foundLabel) int {
		return strings.Compare(state.PoolKey(a.in.host, a.in.pool)+a.Name(),
			state.PoolKey(b.in.host, b.in.pool)+b.Name())
	})
	return all
}
