package state

import (
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// IsFailover reports whether the operation starts the guest of a fenced host on its replica.
func (o *Operation) IsFailover() bool { return o.OntoReplica && o.Kind == RestoreElsewhere }

// ReplicaFor returns the copy that an operation may take, or nil and the reason as a clause. The copy may have no other
// flaw than the operation's Doubt.
func (st State) ReplicaFor(op *Operation, in *Instance) (c *ReplicaCopy, why string) {
	if c, why = st.StartableReplica(in); c == nil || why != "" && why != op.Doubt {
		return nil, why
	}
	return c, ""
}

// checkReplicaUse validates a new operation that places a replica or moves onto one.
func (t *transition) checkReplicaUse(op *Operation) *Refusal {
	switch {
	case op.Action != PlaceReplica && !op.OntoReplica:
		return nil
	case op.Instance == "":
		return refuse(Invalid, "operation %s: only an instance has a replica", op.ID)
	case op.OntoReplica && (op.Action != Migrate || op.Kind != Live && op.Kind != Cold && !op.IsFailover()):
		return refuse(Invalid, "operation %s: a %s of the kind %q can't use a replica", op.ID, op.Action, op.Kind)
	case op.OntoReplica && (op.KeepsSource || op.Reverts || op.Backup != nil || op.Recovery.LeavesPool()):
		return refuse(Invalid, "operation %s: the disks of %s come from its replica, and from nothing else",
			op.ID, op.Instance)
	}
	return t.requireLevel(levelDrift)
}

// checkReplica checks that the replica which a migration counts on is still at its destination.
func (t *transition) checkReplica(op *Operation) *Refusal {
	if !op.OntoReplica {
		return nil
	}
	in, _ := t.Instances.Get(string(op.Instance))
	var host spec.Address
	why := in.WhyNoReplica()
	if op.IsFailover() {
		var c *ReplicaCopy
		if c, why = t.ReplicaFor(op, in); c != nil {
			host = c.Host
		}
	} else if r := t.ReplicaOf(in); r != nil { // The move makes whatever the copy lacks.
		host = r.Host
	}
	if why == "" && host != op.To {
		why = "its replica isn't there"
	}
	if why != "" {
		return refuse(WrongPhase, "%s can't use a replica on %s: %s", op.Instance, op.To, why)
	}
	return nil
}

// checkReplicaPlace checks that the target of a PlaceReplica is usable and has room.
func (t *transition) checkReplicaPlace(op *Operation) *Refusal {
	if len(t.reservationsOf(op)) == 0 {
		return nil
	}
	in, _ := t.Instances.Get(string(op.Instance))
	if why := in.WhyNoReplica(); why != "" {
		return refuse(WrongPhase, "%s can't have a replica: %s", op.Instance, why)
	}
	if refused := t.checkUsable(op.To); refused != nil {
		return refused
	}
	return t.checkReservations(op, op.To)
}

// roomToPlace returns the room that a PlaceReplica takes, unless it changes nothing or gives the replica up.
func (t *transition) roomToPlace(op *Operation) []PoolReservation {
	in, _ := t.Instances.Get(string(op.Instance))
	if r := t.ReplicaOf(in); op.To == "" || op.To == in.Host || r != nil && r.Host == op.To {
		return nil
	}
	return in.ReplicaRoom()
}

// recordPlacedReplica is the effect of a PlaceReplica. One to the guest's own host has none: a create that was planned
// with it has been retargeted there.
func (t *transition) recordPlacedReplica(op *Operation) {
	in, ok := t.Instances.Get(string(op.Instance))
	if !ok || op.To == in.Host {
		return
	}
	if op.To == "" {
		t.giveUpReplica(in, t.replicaRetention(in))
		return
	}
	next := Replica{UUID: in.UUID, Instance: in.Address}
	if old := t.ReplicaOf(in); old != nil {
		next = *old
	}
	if next.Host != op.To {
		next.Host, next.Since = op.To, t.Time
		t.setReplica(next)
	}
}

// beginReplicaUse prepares the replica for an operation that starts.
func (t *transition) beginReplicaUse(op *Operation) {
	in, ok := t.Instances.Get(string(op.Instance))
	if !ok || t.ReplicaOf(in) == nil {
		return
	}
	r := t.ReplicaOf(in)
	if op.IsFailover() {
		op.DataAt = r.Copy.At
	}
	if op.OntoReplica {
		t.setReplica(*r) // No note of an earlier round may land, even once the operation is undone.
	}
	// A lost disk may come back empty under its old path. A round would then replace the only copy of its data.
	if op.Recovery != nil && len(op.Recovery.Blank) > 0 {
		t.trashCopies(in, t.retentionOf(in, in.Disks...), func(d ReplicaDisk) bool {
			return slices.Contains(op.Recovery.Blank, d.Of)
		})
	}
}

// followOperation brings the replica in line with the disks that a finished operation has left its guest with. before
// is the guest as it was, or nil.
func (t *transition) followOperation(op *Operation, before *Instance) {
	in, ok := t.Instances.Get(string(op.Instance))
	if !ok || before == nil || t.ReplicaOf(in) == nil || op.OntoReplica && !op.IsFailover() {
		return
	}
	retention := t.replicaRetention(before)
	if op.Recovery != nil { // The guest's own disks were lost.
		retention = t.retentionOf(before, before.Disks...)
	}
	if r := t.ReplicaOf(in); op.IsFailover() {
		t.giveUpReplica(in, retention)
	} else if op.Action == Migrate && !op.Kind.LeavesDisks() && !op.Reverts && !r.isOn(in.Host) {
		next := *r
		next.Copy = r.Copy.afterMigration(before, in)
		if next.Copy != nil && t.Level < levelDefaults {
			next.Copy.Mark = "" // Older members drop the marks of a disk that they move.
		}
		t.setReplica(next)
		t.followDisks(in, in, retention)
	} else {
		t.followDisks(before, in, retention)
	}
}

// isOn reports whether the replica is placed on a host, or has its copy there.
func (r *Replica) isOn(host spec.Address) bool {
	return r.Host == host || r.Copy != nil && r.Copy.Host == host
}

// afterMigration returns the copy for a guest whose disks have the same content in new files. c may be nil.
func (c *ReplicaCopy) afterMigration(before, after *Instance) *ReplicaCopy {
	if c == nil {
		return nil
	}
	next := new(*c)
	next.Disks = slices.Clone(c.Disks)
	now := after.ReplicatedDisks()
	for _, was := range before.ReplicatedDisks() {
		i := slices.IndexFunc(now, func(d NamedDisk) bool { return d.Name == was.Name })
		if d := next.DiskOf(was.Path); d != nil && i >= 0 {
			d.Of = now[i].Path
		}
	}
	return next
}

// undoFailover gives up the replica of a failover that ends unfinished after its final step, because the guest may have
// written to the bases. Recording its arrival takes them out of the trash again.
func (t *transition) undoFailover(op *Operation) {
	if in, ok := t.Instances.Get(string(op.Instance)); ok && op.IsFailover() && op.hasStep(StepMoved) {
		t.giveUpReplica(in, t.retentionOf(in, in.Disks...))
	}
}
