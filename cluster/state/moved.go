package state

import (
	"cmp"
	"slices"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/stack"
)

// Propose returns st as it would be if sp were approved, with sp as the desired spec of its stack and its moved blocks
// applied. Revision is unchanged, and nothing is committed.
func (st State) Propose(sp *spec.Spec) State {
	whole := stack.Replace(st.Whole(), sp)
	st = st.HostsAs(sp)
	t := transition{State: st, previousSpec: st.Desired}
	t.preserveRemovedImages(whole)
	t.Desired = NewDesired(whole)
	t.noteFirstEdits(sp.TenantName())
	t.noteKeypairUsers()
	t.applyTransfers(st.Transfers(sp))
	for _, m := range sp.Moved {
		if m.Shift == "" {
			t.applyMoved(m)
		}
	}
	if t.Level >= levelContent && hasShifts(sp) {
		t.applyShifts(sp)
	}
	if t.Level >= levelContent {
		t.unparkTrash(sp)
	}
	if t.previousSpec != nil {
		t.networkRenames = NetworkNames(t.previousSpec.Spec, whole)
	}
	if sp.Tenant {
		t.followBlocks(sp)
	}
	t.followEditedImages()
	t.syncWithSpec()
	t.noteNetworkEdits(st)
	t.dropPastSetbacks()
	t.endAgreedStops()
	t.renewAwaitingTrash(st)
	t.rememberDepartedHosts()
	return t.indexedLike(&st)
}

// applyMoved applies a moved block throughout the record. Domains keep their old stamp until the planner has them
// redefined.
func (t *transition) applyMoved(m spec.Moved) {
	if t.Level >= levelContent && m.From.Kind() == "host" {
		t.moveHosts(m)
		return
	}
	defer t.moveShelved(m) // last, so that instances on hosts get their addresses first
	switch m.From.Kind() {
	case "instance":
		t.moveInstances(m)
		t.followInstances()
		t.moveSnapshots(m)
	case "host":
		t.moveHosts(m)
		t.moveSnapshots(m)
	case "volume":
		t.moveVolumes(m)
	case "keypair", "pool", "server_group", "zone", "aggregate", "security_group":
		// Recorded instances do not refer to blocks of these kinds.
		t.moveSnapshots(m)
	default:
		t.movePorts(m)
		t.rewriteTables(func(in *Instance) { in.renameReferences(m.Now) }, nil, nil)
		for id, trash := range t.Trash.All() {
			if trash.Was != nil {
				fresh, was := *trash, *trash.Was
				was.NICs = slices.Clone(was.NICs)
				was.renameReferences(m.Now)
				fresh.Was = &was
				t.Trash = t.Trash.With(id, &fresh)
			}
		}
		t.moveSnapshots(m)
	}
}

// renameReferences renames the flavors, images and networks that an instance refers to. It modifies in.NICs, so the
// caller must have cloned that slice.
func (in *Instance) renameReferences(now func(spec.Address) spec.Address) {
	in.Flavor, in.Image, in.Rescue = now(in.Flavor), now(in.Image), now(in.Rescue)
	in.Setup = in.Setup.renamed(now)
	for i := range in.NICs {
		in.NICs[i].Network = now(in.NICs[i].Network)
	}
	if in.Kept != nil {
		kept := *in.Kept
		kept.Flavor, in.Kept = now(kept.Flavor), &kept
	}
}

// currentAddress applies the spec's moved blocks to an address that an operation has held since it started.
func (t *transition) currentAddress(a spec.Address) spec.Address {
	if t.Desired == nil {
		return a
	}
	for _, m := range t.Desired.Spec.Moved {
		a = m.Now(a)
	}
	return a
}

// withCurrentAddresses returns the instance that an operation reports with its references updated, since blocks may
// have been renamed while the operation ran.
func (t *transition) withCurrentAddresses(found *Instance) *Instance {
	if found == nil || t.Desired == nil {
		return found
	}
	in := *found
	in.NICs, in.Disks = slices.Clone(found.NICs), slices.Clone(found.Disks)
	in.renameReferences(t.currentAddress)
	for i := range in.Disks {
		if d := &in.Disks[i]; d.IsVolume() {
			d.Volume.Address = t.currentVolumeAddress(d)
		}
	}
	return &in
}

// currentVolumeAddress returns the address that an attached volume has in the record.
func (t *transition) currentVolumeAddress(d *Disk) spec.Address {
	if v, ok := t.Volumes.Get(string(d.Volume.Address)); ok && v.UUID == d.Volume.UUID {
		return v.Address
	}
	for _, v := range t.Volumes.All() {
		if v.UUID == d.Volume.UUID {
			return v.Address
		}
	}
	return d.Volume.Address
}

// moveInstances renames instances whose new address is free.
func (t *transition) moveInstances(m spec.Moved) {
	names := map[spec.Address]spec.Address{}
	for _, in := range t.Instances.All() {
		to := m.Now(in.Address)
		if _, taken := t.Instances.Get(string(to)); to != in.Address && !taken {
			names[in.Address] = to
		}
	}
	t.renameInstances(names)
}

// renameInstances renames instances, except shelved ones, and the references to them in volumes, replicas and
// operations.
func (t *transition) renameInstances(names map[spec.Address]spec.Address) {
	if len(names) == 0 {
		return
	}
	t.Volumes = rebuildMap(t.Volumes, func(v *Volume) string {
		if to, ok := names[v.Instance]; ok {
			v.Instance = to
		}
		return string(v.Address)
	})
	t.Replicas = rebuildMap(t.Replicas, func(r *Replica) string {
		r.Instance = cmp.Or(names[r.Instance], r.Instance)
		return r.UUID
	})
	t.rewriteTables(func(in *Instance) {
		if to, ok := names[in.Address]; ok {
			in.Address = to
		}
	}, func(op *Operation) {
		if to, ok := names[op.Instance]; ok {
			op.Instance = to
		}
		if to, ok := names[op.Block]; ok {
			op.Block = to
		}
	}, nil)
}

// moveHosts renames hosts whose new address is free.
func (t *transition) moveHosts(m spec.Moved) {
	names := map[spec.Address]spec.Address{}
	for _, h := range t.Hosts.All() {
		to := m.Now(h.Address)
		if _, taken := t.Hosts.Get(string(to)); to != h.Address && !taken {
			names[h.Address] = to
		}
	}
	t.renameHosts(names)
}

// renameHosts renames hosts simultaneously throughout the record.
func (t *transition) renameHosts(names map[spec.Address]spec.Address) {
	if len(names) == 0 {
		return
	}
	rename := func(a *spec.Address) {
		if to, ok := names[*a]; ok {
			*a = to
		}
	}
	t.Replicas = rebuildMap(t.Replicas, func(r *Replica) string {
		r.renameHosts(rename)
		r.Version++ // A round that is under way knows the old addresses.
		return r.UUID
	})
	t.rewriteTables(func(in *Instance) { in.renameHosts(rename) }, func(op *Operation) {
		rename(&op.From)
		rename(&op.To)
		if op.Move != nil {
			op.Move = &SnapshotMove{Snapshot: new(*op.Move.Snapshot), Pools: op.Move.Pools}
			rename(&op.Move.Snapshot.Host)
		}
		for i := range op.Tried {
			rename(&op.Tried[i])
		}
	}, func(h *Host) { rename(&h.Address) })
	t.Volumes = rebuildMap(t.Volumes, func(v *Volume) string { rename(&v.Host); return string(v.Address) })
	t.Images = rebuildMap(t.Images, func(c *CachedImage) string { rename(&c.Host); return c.Key() })
	t.Backups = rebuildMap(t.Backups, func(b *Backup) string { rename(&b.Store.Host); return b.ID })
	t.Unfinished = rebuildMap(t.Unfinished, func(u *UnfinishedBackup) string { rename(&u.Store.Host); return u.UUID })
	for id, trash := range t.Trash.All() {
		fresh := *trash
		rename(&fresh.Host)
		if trash.Merge != nil {
			fresh.Merge = new(*trash.Merge)
			rename(&fresh.Merge.Host)
		}
		if fresh.Host != trash.Host || trash.Merge != nil {
			t.Trash = t.Trash.With(id, &fresh)
		}
	}
	if t.Level >= levelContent {
		t.Snapshots = rebuildMap(t.Snapshots, func(s *DiskSnapshot) string {
			rename(&s.Host)
			return string(s.Address)
		})
		t.Shelved = rebuildMap(t.Shelved, func(s *Shelved) string {
			rename(&s.Host)
			rename(&s.Instance.Host)
			if s.Replica != nil {
				s.Replica = new(*s.Replica)
				rename(&s.Replica.Host)
			}
			return string(s.Instance.Address)
		})
		t.State = t.Reindex() // the space of volumes is counted by host
	}
}

// rewriteTables edits copies of all instances, operations and hosts, stores them under their new keys and reindexes.
func (t *transition) rewriteTables(instance func(*Instance), operation func(*Operation), host func(*Host)) {
	t.Instances = rebuildMap(t.Instances, func(in *Instance) string {
		in.NICs = append([]NIC(nil), in.NICs...)
		instance(in)
		return string(in.Address)
	})
	t.Operations = rebuildMap(t.Operations, func(op *Operation) string {
		op.Tried = append([]spec.Address(nil), op.Tried...)
		if op.Build != nil {
			in := *op.Build
			in.NICs = append([]NIC(nil), in.NICs...)
			instance(&in)
			op.Build = &in
		}
		if op.Backup != nil && op.Backup.Released != nil {
			op.Backup = new(*op.Backup)
			op.Backup.Released = new(*op.Backup.Released)
			instance(&op.Backup.Released.Guest)
		}
		if operation != nil {
			operation(op)
		}
		return op.ID
	})
	if host != nil {
		t.Hosts = rebuildMap(t.Hosts, func(h *Host) string {
			host(h)
			return string(h.Address)
		})
		t.renameManagers(host)
	}
	t.State = t.State.Reindex()
}

func rebuildMap[V any](m Map[*V], edit func(*V) string) Map[*V] {
	return Map[*V]{}.Edit(func(put func(string, *V), _ func(string)) {
		for _, v := range m.All() {
			fresh := *v
			put(edit(&fresh), &fresh)
		}
	})
}
