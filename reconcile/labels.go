package reconcile

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// labelled is what is said of the files in one pool.
type labelled struct {
	host spec.Address
	pool state.Pool
	want []operation.Label // of what the record has there
	over map[string]bool   // files in the trash, by name: nothing is to be said of them any more
}

// tendLabels has the labels in pools say what the record says: of what were made before there were labels, or renamed,
// or that an instance was to come back from and didn't. What is in the trash has none, so no takeover takes it for
// something that is kept.
func (c *Controller) tendLabels(ctx context.Context) error {
	st := c.rec.State()
	var errs []error
	pools := labelledPools(st)
	for _, key := range slices.Sorted(maps.Keys(pools)) {
		if err := c.tendPool(ctx, st, pools[key]); err != nil {
			errs = append(errs, fmt.Errorf("labels in %s: %w", pools[key].pool.Dir(), err))
		}
	}
	return errors.Join(errs...)
}

func labelledPools(st state.State) map[string]*labelled {
	pools := map[string]*labelled{}
	at := func(host spec.Address, pool state.Pool) *labelled {
		key := state.PoolKey(host, pool)
		if pools[key] == nil {
			pools[key] = &labelled{host: host, pool: pool, over: map[string]bool{}}
		}
		return pools[key]
	}
	for _, s := range st.Snapshots.All() {
		p := at(s.Host, s.Pool)
		p.want = append(p.want, operation.SnapshotLabel(st, s))
	}
	for _, s := range st.Shelved.All() {
		p := at(s.Host, s.Pool)
		p.want = append(p.want, operation.ShelvedLabel(st, s))
	}
	for _, v := range st.Volumes.All() {
		if !v.Making {
			p := at(v.Host, v.Pool)
			p.want = append(p.want, operation.VolumeLabel(st, v))
		}
	}
	for _, trash := range st.Trash.All() {
		if trash.Doubted { // a takeover knows by its label whether it came back
			continue
		}
		for _, d := range trash.Disks {
			if name := path.Base(d.Path); disk.MayBeLabelled(name) {
				at(trash.Host, trash.Pool).over[name] = true
			}
		}
	}
	return pools
}

// tendPool lists a pool through a host that answered a moment ago, and writes what is missing.
func (c *Controller) tendPool(ctx context.Context, st state.State, p *labelled) error {
	var last error
	seen := c.lastSeen()
	for _, address := range c.reaching(st, p.host, p.pool) {
		if o := seen.Hosts[address]; o == nil || !o.Reachable {
			continue
		}
		h, err := c.ours(ctx, st, address)
		if err != nil {
			last = err
			continue
		}
		volumes, err := h.ListVolumes(ctx, hypervisor.Pool{Path: p.pool.Dir(), Shared: p.pool.Shared})
		if last = err; err == nil {
			return c.writeLabels(ctx, h, p, volumes)
		}
	}
	return last
}

// writeLabels compares names only: they have a checksum of what the labels say.
func (c *Controller) writeLabels(
	ctx context.Context, h hypervisor.Host, p *labelled, volumes []hypervisor.Volume,
) error {
	labels, files := map[string][]string{}, map[string]bool{}
	for i := range volumes {
		name := volumes[i].Name
		if image, ok := disk.Labelled(name); ok {
			labels[image] = append(labels[image], name)
		} else {
			files[name] = true
		}
	}
	pool := hypervisor.Pool{Path: p.pool.Dir(), Shared: p.pool.Shared}
	var errs []error
	for _, l := range p.want {
		image := l.Files()[0]
		if has := labels[disk.Bare(image)]; files[image] && (len(has) != 1 || has[0] != l.Name()) {
			errs = append(errs, c.quietly(l, func() error { return l.Write(ctx, h, pool) }))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p.over)) {
		if len(labels[disk.Bare(name)]) > 0 {
			errs = append(errs, disk.DropLabels(ctx, h, pool, name))
		}
	}
	return errors.Join(errs...)
}

// quietly writes a label unless something is done with what it is of, or will be: an instance that comes back takes its
// label away.
func (c *Controller) quietly(l operation.Label, write func() error) error {
	if l.Shelved == nil {
		return write()
	}
	c.approving.Lock()
	defer c.approving.Unlock()
	st, address := c.rec.State(), l.Shelved.Instance.Address
	for _, op := range st.Operations.All() {
		if op.Instance == address && !op.Phase.Final() {
			return nil
		}
	}
	if now, ok := st.Shelved.Get(string(address)); !ok || now.Instance.UUID != l.Shelved.Instance.UUID {
		return nil
	}
	return write()
}
