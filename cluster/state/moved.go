package state

import (
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// Propose returns st as it would be with sp approved: the spec in its place and what it moved
// under its new address. Revision stays that of the base; nothing is written.
func (st State) Propose(sp *spec.Spec) State {
	st = st.HostsAs(sp)
	t := transition{State: st, replaced: st.Desired}
	t.keepProperties(sp)
	t.Desired = NewDesired(sp)
	for _, m := range sp.Moved {
		if m.Shift == "" {
			t.move(m)
		}
	}
	if t.Level >= LevelContent && shifts(sp) {
		t.shift(sp)
	}
	if t.Level >= LevelContent {
		t.unpark(sp)
	}
	if t.replaced != nil {
		t.netNames = NetworkNames(t.replaced.Spec, sp)
	}
	t.settle()
	t.rememberHosts()
	return t.State
}

// move renames what a moved block names, wherever the record says it. Domains keep their old stamp
// until a redefinition that the planner asks for.
func (t *transition) move(m spec.Moved) {
	if t.Level >= LevelContent && m.From.Kind() == "host" {
		t.moveHosts(m)
		return
	}
	defer t.moveShelved(m) // after those that have a place, whose addresses it must not take
	switch m.From.Kind() {
	case "instance":
		t.moveInstances(m)
		t.moveSnapshots(m)
	case "host":
		t.moveHosts(m)
		t.moveSnapshots(m)
	case "volume":
		t.moveVolumes(m)
	case "keypair", "pool", "server_group", "zone", "aggregate", "security_group":
		// nothing that is recorded names them
		t.moveSnapshots(m)
	default:
		t.rewrite(func(in *Instance) { in.rename(m.Now) }, nil, nil)
		for id, trash := range t.Trash.All() {
			if trash.Was != nil {
				fresh, was := *trash, *trash.Was
				was.NICs = slices.Clone(was.NICs)
				was.rename(m.Now)
				fresh.Was = &was
				t.Trash = t.Trash.With(id, &fresh)
			}
		}
		t.moveSnapshots(m)
	}
}

// rename gives what an instance names, except hosts and volumes, other addresses. Its NICs must be its own.
func (in *Instance) rename(now func(spec.Address) spec.Address) {
	in.Flavor, in.Image, in.Rescue = now(in.Flavor), now(in.Image), now(in.Rescue)
	for i := range in.NICs {
		in.NICs[i].Network = now(in.NICs[i].Network)
	}
	if in.Kept != nil {
		kept := *in.Kept
		kept.Flavor, in.Kept = now(kept.Flavor), &kept
	}
}

// now returns the address of today of what an operation names as it did when it began.
func (t *transition) now(a spec.Address) spec.Address {
	if t.Level < LevelLifecycle || t.Desired == nil {
		return a
	}
	for _, m := range t.Desired.Spec.Moved {
		a = m.Now(a)
	}
	return a
}

// nowCalled returns what an operation found out about its instance, with what that names under its addresses of now:
// they may have been renamed since the operation began.
func (t *transition) nowCalled(found *Instance) *Instance {
	if found == nil || t.Level < LevelLifecycle || t.Desired == nil {
		return found
	}
	in := *found
	in.NICs, in.Disks = slices.Clone(found.NICs), slices.Clone(found.Disks)
	in.rename(t.now)
	for i := range in.Disks {
		if d := &in.Disks[i]; d.IsVolume() {
			d.Volume.Address = t.volumeNow(d)
		}
	}
	return &in
}

// volumeNow returns the address that an attached volume has in the record.
func (t *transition) volumeNow(d *Disk) spec.Address {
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

// renameInstances gives instances that have a place their new addresses, wherever the record has these.
func (t *transition) renameInstances(names map[spec.Address]spec.Address) {
	if len(names) == 0 {
		return
	}
	t.Volumes = rekeyed(t.Volumes, func(v *Volume) string {
		if to, ok := names[v.Instance]; ok {
			v.Instance = to
		}
		return string(v.Address)
	})
	t.rewrite(func(in *Instance) {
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

// moveHosts renames hosts in their own record and wherever something is on them.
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

// renameHosts gives hosts their new addresses all at once, wherever the record has these.
func (t *transition) renameHosts(names map[spec.Address]spec.Address) {
	if len(names) == 0 {
		return
	}
	rename := func(a *spec.Address) {
		if to, ok := names[*a]; ok {
			*a = to
		}
	}
	t.rewrite(func(in *Instance) { rename(&in.Host) }, func(op *Operation) {
		rename(&op.From)
		rename(&op.To)
		for i := range op.Tried {
			rename(&op.Tried[i])
		}
	}, func(h *Host) { rename(&h.Address) })
	t.Volumes = rekeyed(t.Volumes, func(v *Volume) string { rename(&v.Host); return string(v.Address) })
	if t.Level >= LevelLifecycle {
		t.Images = rekeyed(t.Images, func(c *CachedImage) string { rename(&c.Host); return c.Key() })
	}
	for id, trash := range t.Trash.All() {
		if to, ok := names[trash.Host]; ok {
			fresh := *trash
			fresh.Host = to
			t.Trash = t.Trash.With(id, &fresh)
		}
	}
	if t.Level >= LevelContent {
		t.Snapshots = rekeyed(t.Snapshots, func(s *DiskSnapshot) string { rename(&s.Host); return string(s.Address) })
		t.Shelved = rekeyed(t.Shelved, func(s *Shelved) string {
			rename(&s.Host)
			rename(&s.Instance.Host)
			return string(s.Instance.Address)
		})
		t.State = t.Reindex() // the space of volumes is counted by host
	}
}

// rewrite edits copies of instances, operations and hosts and puts them back under their new keys.
func (t *transition) rewrite(instance func(*Instance), operation func(*Operation), host func(*Host)) {
	t.Instances = rekeyed(t.Instances, func(in *Instance) string {
		in.NICs = append([]NIC(nil), in.NICs...)
		instance(in)
		return string(in.Address)
	})
	t.Operations = rekeyed(t.Operations, func(op *Operation) string {
		op.Tried = append([]spec.Address(nil), op.Tried...)
		if op.Build != nil {
			in := *op.Build
			in.NICs = append([]NIC(nil), in.NICs...)
			instance(&in)
			op.Build = &in
		}
		if operation != nil {
			operation(op)
		}
		return op.ID
	})
	if host != nil {
		t.Hosts = rekeyed(t.Hosts, func(h *Host) string {
			host(h)
			return string(h.Address)
		})
	}
	t.State = t.State.Reindex()
}

func rekeyed[V any](m Map[*V], edit func(*V) string) Map[*V] {
	return Map[*V]{}.Edit(func(put func(string, *V), _ func(string)) {
		for _, v := range m.All() {
			fresh := *v
			put(edit(&fresh), &fresh)
		}
	})
}
