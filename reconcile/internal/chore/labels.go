package chore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// poolLabels describes the labels that one pool should have.
type poolLabels struct {
	host    spec.Address
	pool    state.Pool
	want    []operation.Label // labels of the recorded snapshots, volumes and shelved instances
	trashed map[string]bool   // names of files in the trash, whose labels must go
	seals   []string          // those of the bases in the trash
}

// SyncLabels makes the labels in the pools match the record. They differ for files that predate labels, after a rename,
// and after a failed unshelve. Files in the trash lose their labels, so that a takeover doesn't restore them.
func (k *Keeper) SyncLabels(ctx context.Context) error {
	st := k.Fleet.Record.State()
	if st.Restoration.NeedsTakeover() { // The labels may be newer than the record, and the takeover reads them.
		return nil
	}
	var errs []error
	pools := wantedLabels(st)
	for _, key := range slices.Sorted(maps.Keys(pools)) {
		if err := k.syncPoolLabels(ctx, st, pools[key]); err != nil && !st.HasLeftPool(pools[key].pool) {
			errs = append(errs, fmt.Errorf("labels in %s: %w", pools[key].pool.Dir(), err))
		}
	}
	return errors.Join(errs...)
}

func wantedLabels(st state.State) map[string]*poolLabels {
	pools := map[string]*poolLabels{}
	at := func(host spec.Address, pool state.Pool) *poolLabels {
		key := state.PoolKey(host, pool)
		if pools[key] == nil {
			pools[key] = &poolLabels{host: host, pool: pool, trashed: map[string]bool{}}
		}
		return pools[key]
	}
	for _, s := range st.Snapshots.All() {
		p := at(s.Host, s.Pool)
		p.want = append(p.want, operation.SnapshotLabel(st, s))
	}
	for _, s := range st.Shelved.All() {
		if len(s.Images) == 0 {
			continue
		}
		p := at(s.Host, s.Pool)
		p.want = append(p.want, operation.ShelvedLabel(st, s))
	}
	for _, r := range st.Replicas.All() {
		for _, f := range r.Copy.Files() { // A takeover must not find a volume's label beside its former file.
			name := path.Base(f.Path)
			if disk.RoleOf(name) == hypervisor.DiskVolume && st.Busy(r.Instance) == nil {
				at(f.Host, f.Pool).trashed[name] = true
			}
		}
	}
	holders := sync.OnceValue(st.Holders)
	for _, trash := range st.Trash.All() {
		if trash.Doubted { // A takeover needs the label to find out whether the entry was undeleted.
			continue
		}
		// Without its seal, a takeover knows that the base is no snapshot. An operation may still need to know which it was.
		if trash.Seal != "" && st.OperationOn(trash.Disks[0].OwnerUUID()) == nil && holders()(trash) == "" {
			p := at(trash.Host, trash.Pool)
			p.seals = append(p.seals, disk.At(trash.Host, trash.Pool, trash.Disks[0].Path).Seal(trash.Seal).Name)
		}
		for _, d := range trash.Disks {
			if name := path.Base(d.Path); disk.MayBeLabelled(name) || trash.Seal != "" {
				at(trash.Host, trash.Pool).trashed[name] = true
			}
		}
	}
	for _, v := range st.Volumes.All() {
		if !v.Making {
			p := at(v.Host, v.Pool)
			p.want = append(p.want, operation.VolumeLabel(st, v))
			delete(p.trashed, path.Base(v.Path)) // A takeover may have found it among the files of a replica.
		}
	}
	return pools
}

// syncPoolLabels lists a pool through a host that was reachable in the last observation, and updates its labels.
func (k *Keeper) syncPoolLabels(ctx context.Context, st state.State, p *poolLabels) error {
	var last error
	seen := k.Fleet.LastObservation()
	for _, address := range k.Fleet.HostsReaching(st, p.host, p.pool) {
		if o := seen.Hosts[address]; o == nil || !o.Reachable {
			continue
		}
		h, err := k.Fleet.OpenClaimed(ctx, st, address)
		if err != nil {
			last = err
			continue
		}
		volumes, err := h.SelectVolumes(ctx, disk.HostPool(p.pool), hypervisor.NamesOnly)
		if errors.Is(err, hypervisor.ErrNotFound) { // A reinstalled host gets its pools when something needs them.
			continue
		}
		if last = err; err == nil {
			return k.writeLabels(ctx, h, p, volumes)
		}
	}
	return last
}

// writeLabels writes missing and outdated labels, and deletes those of trash. Comparing names is enough, because a
// label's name includes a checksum of its content.
func (k *Keeper) writeLabels(
	ctx context.Context, h hypervisor.Host, p *poolLabels, volumes []hypervisor.Volume,
) error {
	labels, files := map[string][]string{}, map[string]bool{}
	for i := range volumes {
		name := volumes[i].Name
		if image, ok := disk.ImageOfLabel(name); ok {
			labels[image] = append(labels[image], name)
		} else {
			files[name] = true
		}
	}
	pool := disk.HostPool(p.pool)
	var errs []error
	for _, l := range p.want {
		image := l.Files()[0]
		if has := labels[disk.StemOf(image)]; files[disk.HolderOf(image)] &&
			(len(has) != 1 || has[0] != l.Name()) {
			errs = append(errs, k.writeLabelIfIdle(ctx, h, pool, l))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p.trashed)) {
		if len(labels[disk.StemOf(name)]) > 0 {
			errs = append(errs, disk.DropLabels(ctx, h, pool, name))
		}
	}
	for _, name := range p.seals {
		if files[name] {
			errs = append(errs, disk.Delete(ctx, h, pool, name))
		}
	}
	return errors.Join(errs...)
}

// writeLabelIfIdle writes a label, unless it belongs to a shelved instance that has an open operation or is no longer
// shelved. An unshelve deletes the label, which must not reappear.
func (k *Keeper) writeLabelIfIdle(
	ctx context.Context, h hypervisor.Host, pool hypervisor.Pool, l operation.Label,
) error {
	if l.Shelved == nil {
		return l.Write(ctx, h, pool)
	}
	address := l.Shelved.Instance.Address
	isIdle := func(st state.State) bool {
		for op := range st.Open() {
			if op.Instance == address {
				return false
			}
		}
		now, ok := st.Shelved.Get(string(address))
		return ok && now.Instance.UUID == l.Shelved.Instance.UUID
	}
	isWritten := false
	wasIdle, err := k.Fleet.ChangeWhile(isIdle, func() error {
		isWritten = true
		return l.Write(ctx, h, pool)
	})
	if isWritten && !wasIdle { // The next round writes it again if the instance stays shelved.
		return errors.Join(err, disk.DropLabels(ctx, h, pool, l.Files()[0]))
	}
	return err
}
