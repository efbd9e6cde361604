package state

import (
	"cmp"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// keepInTrash stores the object of a deleted server with its disks, so that it can be restored as long as they can.
func (t *transition) keepInTrash(o *Object) {
	if old, ok := t.Trash.Get(o.ID); ok && o.Block.Instance != nil && old.Was != nil {
		trash := *old
		trash.Object = o
		t.Trash = t.Trash.With(trash.ID, &trash)
	}
}

// RestorePut returns the Put that brings a server back from the trash, by its id. The server keeps its id, name, disks
// and NICs. It comes back without a key pair, server group or network that has been deleted since, and without volumes
// but the one that it boots from; see RestorePuts.
func (st State) RestorePut(id string) (Put, *Refusal) {
	t := transition{State: st}
	trash, refused := t.findRestorableTrash(id)
	if refused != nil {
		return Put{}, refused
	}
	switch now, exists := st.Objects.Get(string(trash.Instance)); {
	case exists && now.Deleted:
		return Put{}, refuse(NotReady, "%s is still being deleted: try again in a moment", now.Address)
	case trash.Object == nil:
		return Put{}, refuse(WrongPhase, "the record doesn't have the settings of %s", trash.Instance)
	}
	o := trash.Object
	isGone := func(a spec.Address) bool {
		used, ok := st.Objects.Get(string(a))
		return a.Tenant() == o.Address.Tenant() && (!ok || used.Dormant) && !st.Exists(a)
	}
	in := *o.Block.Instance
	for _, a := range []*spec.Address{&in.Keypair, &in.Group, &in.RescueImage} {
		if isGone(*a) {
			*a = ""
		}
	}
	in.NICs = slices.DeleteFunc(slices.Clone(in.NICs), func(n spec.NIC) bool { return isGone(n.Network) })
	for i := range in.NICs {
		st.dropLostIPs(&in.NICs[i])
	}
	in.State, in.Attach, in.Flavor, in.Image = spec.Running, nil, trash.Was.Flavor, trash.Was.Image
	if boot := o.Block.Instance.BootVolume(); boot != "" {
		in.Attach = []spec.Attach{{Volume: boot, Boot: true}}
	}
	// Without one of its security groups, it might be open to everybody.
	for _, a := range slices.Concat([]spec.Address{in.Flavor, in.Image}, in.SecurityGroups) {
		if isGone(a) {
			return Put{}, refuse(WrongPhase, "%s can't be restored: it needs %s, which was deleted", o.Address, a)
		}
	}
	p := Put{
		Address: o.Address, ID: o.ID, User: o.User, Name: o.Name, Block: Block{Instance: &in}, Attributes: o.Attributes,
		Task: TaskRestore, Ask: "undelete", Action: "restore",
	}
	if now, ok := st.Objects.Get(string(o.Address)); ok && !now.Dormant {
		return Put{}, refuse(WrongPhase, "%s is not deleted", o.Address)
	} else if ok { // An earlier attempt has failed.
		p.Version = now.Version
	}
	return p, nil
}

// RestorePuts returns the result of RestorePut, followed by the Put of the server's boot volume if it has one. That
// comes back from the trash too if it was deleted.
func (st State) RestorePuts(id string) ([]Put, *Refusal) {
	p, refused := st.RestorePut(id)
	if refused != nil || p.Block.Instance.BootVolume() == "" {
		return []Put{p}, refused
	}
	boot := p.Block.Instance.BootVolume()
	o, exists := st.Objects.Get(string(boot))
	switch {
	case slices.ContainsFunc(st.Whole().Instances, func(in spec.Instance) bool { return in.Attaches(boot) }):
		return nil, refuse(WrongPhase, "%s can't be restored: another server has its boot volume", p.Address)
	case exists && o.Deleted:
		return nil, refuse(NotReady, "%s is still being deleted: try again in a moment", boot)
	case exists && !o.Dormant:
		return []Put{p, o.Edit()}, nil
	}
	for _, trash := range st.Trash.All() {
		if v := trash.Volume; v != nil && trash.Instance == boot && !trash.Over(st.Time) {
			block := &spec.Volume{Address: boot, Name: v.Serial, Size: spec.MiB(v.MiB()), TrashRetention: v.TrashRetention}
			if pool := st.PoolBlock(v.Pool); pool != nil {
				block.Pool = pool.Address
			}
			return []Put{p, {
				Address: boot, ID: v.UUID, User: p.User, Version: cmp.Or(o, &Object{}).Version,
				Block: Block{Volume: block}, Task: TaskRestore, Ask: p.Ask, Action: p.Action,
			}}, nil
		}
	}
	return nil, refuse(WrongPhase, "%s can't be restored: its boot volume has left the trash", p.Address)
}

// PoolBlock returns the block in force that declares a pool, or nil.
func (st State) PoolBlock(p Pool) *spec.Pool {
	pools := st.Whole().Pools
	if at := slices.IndexFunc(pools, func(b spec.Pool) bool { return b.Path == p.Dir() }); at >= 0 {
		return &pools[at]
	}
	return nil
}

// TaskRestore is the task of a change that brings a server back from the trash.
const TaskRestore = "restoring"
