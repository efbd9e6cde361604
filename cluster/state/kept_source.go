package state

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// KeptSource is what an unconfirmed cold migration holds on the host that it left: the room of Kept.Size, and the disks
// as they were at the shutdown. That host has no domain, so nothing can start on them.
type KeptSource struct {
	Host       spec.Address         `json:"host"`
	Disks      []Disk               `json:"disks,omitempty"` // see IsKeptByMigration
	Assignment *hardware.Assignment `json:"assignment,omitempty"`
}

// KeptSource returns the source of the instance's unconfirmed migration, or nil.
func (in *Instance) KeptSource() *KeptSource {
	if in.Kept == nil {
		return nil
	}
	return in.Kept.Source
}

// SourceOf returns the name under which an instance's kept source holds room. Groups and hints don't apply to it.
func SourceOf(instance spec.Address) spec.Address { return instance + " source" }

// KeptOn returns the instances that have their kept source on a host.
func (st State) KeptOn(host spec.Address) (all []*Instance) {
	prefix := string(host) + keySep
	for key := range st.index.sources.Prefix(prefix) {
		if in, ok := st.Instances.Get(key[len(prefix):]); ok {
			all = append(all, in)
		}
	}
	return all
}

// Noun names what waits to be confirmed.
func (k *Kept) Noun() string {
	if k.Source != nil {
		return "migration"
	}
	return "resize"
}

// Intent returns the action as its user knows it: a migration back to a kept source is a revert.
func (o *Operation) Intent() Action {
	if o.Reverts {
		return Revert
	}
	return o.Action
}

// IsKeptByMigration reports whether a disk is one that a migration with KeepsSource keeps, and its revert replaces.
func (in *Instance) IsKeptByMigration(d Disk) bool {
	return in.Travels(d) && !d.IsVolume() && d.Role != "config"
}

// KeptAfter returns the instance's Kept after a migration. Any migration ends the wait for an earlier one.
func (in *Instance) KeptAfter(op *Operation, now time.Time) *Kept {
	switch {
	case op.KeepsSource:
		source := &KeptSource{Host: in.Host, Assignment: in.Assignment}
		for _, d := range in.Disks {
			if in.IsKeptByMigration(d) {
				source.Disks = append(source.Disks, d)
			}
		}
		return &Kept{Flavor: in.Flavor, Size: in.Size, Spare: in.Spare, At: now, Source: source}
	case in.KeptSource() != nil:
		return nil
	}
	return in.Kept
}

// recordKeptSource begins or ends the wait for a confirmation, after a migration has moved the instance before.
func (t *transition) recordKeptSource(op *Operation, before *Instance) {
	moved, ok := t.Instances.Get(string(op.Instance))
	if !ok || !op.KeepsSource && before.KeptSource() == nil {
		return
	}
	in := *moved
	in.Kept = before.KeptAfter(op, t.Time)
	t.setInstance(&in)
	t.trashKeptSource(op.ID, before, in.Disks)
}

// trashKeptSource moves the disks of an instance's kept source to the trash, except those that are in use again.
func (t *transition) trashKeptSource(op string, in *Instance, inUse []Disk) {
	source := in.KeptSource()
	if source == nil {
		return
	}
	disks := slices.DeleteFunc(slices.Clone(source.Disks), func(d Disk) bool { return hasFile(inUse, d.Path) })
	if len(disks) == 0 {
		return
	}
	id := fmt.Sprintf("%s-source-%d", in.UUID, t.Index)
	t.Trash = t.Trash.With(id, &Trash{
		ID: id, Instance: in.Address, UUID: in.UUID, Host: source.Host, Pool: in.Pool, Disks: disks,
		Operation: op, At: t.Time, Expires: t.Time.Add(in.TrashRetention),
	})
}

func hasFile(disks []Disk, path string) bool {
	return slices.ContainsFunc(disks, func(d Disk) bool { return d.Path == path })
}

// restoreKeptSource settles the kept source of an instance that was found on a host. The disks of a source that it has
// no more go to the trash.
func (t *transition) restoreKeptSource(found *Instance) {
	inUse := found.Disks
	if source := found.KeptSource(); source != nil && source.Host == found.Host {
		found.Kept = nil
	} else if source != nil {
		inUse = slices.Concat(inUse, source.Disks)
		t.removeFromTrash(source.Host, found.Pool, source.Disks)
	}
	if old, ok := t.Instances.Get(string(found.Address)); ok {
		t.trashKeptSource("", old, inUse)
	}
}

// renameHosts edits the addresses of the hosts on which the instance holds room.
func (in *Instance) renameHosts(rename func(*spec.Address)) {
	if rename(&in.Host); in.KeptSource() != nil {
		in.Kept = new(*in.Kept)
		in.Kept.Source = new(*in.Kept.Source)
		rename(&in.Kept.Source.Host)
	}
}

// CheckRevert returns why the source of a migration can't take its instance back now, or nil. It has kept the room, so
// it may be full, cordoned or disabled.
func (st State) CheckRevert(op *Operation) *Refusal {
	t, wanted := transition{State: st}, st.Desired.host(op.To)
	switch mode := st.ModeOf(wanted); {
	case wanted == nil:
		return refuse(NoCapacity, "%s is not in the spec", op.To)
	case mode != spec.ModeActive && mode != spec.ModeCordon:
		return refuse(NoCapacity, "%s is in mode %s", op.To, mode)
	case st.Roll.StageOf(wanted).IsOutOfService(), st.FencingOf(wanted).Stage != HostUp:
		return refuse(NoCapacity, "%s is out of service", op.To)
	}
	if h, ok := st.Hosts.Get(string(op.To)); ok && op.Assignment != nil {
		if why := op.Conflict(OfferOf(st.Desired, op.To, &h.Inventory), nil); why != "" {
			return refuse(NoCapacity, "%s: %s", op.To, why)
		}
	}
	return cmp.Or(t.checkReservations(op, op.To), t.checkGroupPolicy(op, op.To))
}
