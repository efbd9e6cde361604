package state

import (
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
// and NICs. It comes back without volumes, and without a key pair or server group that has been deleted since.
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
	in.State, in.Attach, in.Flavor, in.Image = spec.Running, nil, trash.Was.Flavor, trash.Was.Image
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

// TaskRestore is the task of a change that brings a server back from the trash.
const TaskRestore = "restoring"
