package state

import (
	"slices"
	"strings"
)

// A cold migration onto a replica commits these steps, each followed by the token of an attempt.
const (
	// StepBasesOffered says that a domain may be defined on the replica's bases, so that somebody could write to them.
	StepBasesOffered = "bases offered "
	// StepBasesBack says that the domain is gone, and that a write to a base that the record names will be noticed.
	StepBasesBack = "bases back "
)

// MovesOntoReplica reports whether the operation is a live or a cold migration onto the instance's replica.
func (o *Operation) MovesOntoReplica() bool {
	return o.OntoReplica && o.Action == Migrate && (o.Kind == Live || o.Kind == Cold)
}

// WhyNotOntoReplica returns why a live or cold migration can't use the instance's replica, or "".
func (in *Instance) WhyNotOntoReplica(op *Operation) string {
	// libvirt copies either all disks with their backing files, or none. Only the destination's image can be provided.
	needsFlattening := func(d Disk) bool {
		return in.Travels(d) && !d.Borrowed && d.Role != "config" && !in.IsReplicated(d)
	}
	switch {
	case op.KeepsSource || op.Reverts || op.Keep > 0:
		return "the disks that it leaves are kept as they are"
	case in.LeavesNova(op.Kind):
		return "its first live migration takes it out of Nova's folder"
	case in.Found != nil && op.Kind == Live && slices.ContainsFunc(in.Disks, needsFlattening):
		return "it is adopted, and has a disk that isn't replicated, such as swap"
	}
	return ""
}

// IsReplicated reports whether a disk of the instance is one of its ReplicatedDisks.
func (in *Instance) IsReplicated(d Disk) bool {
	return slices.ContainsFunc(in.ReplicatedDisks(), func(one NamedDisk) bool { return one.Path == d.Path })
}

// HasOfferedBases reports whether a guest may have written to the bases of the replica that the operation moves onto.
func (o *Operation) HasOfferedBases() bool {
	return o.MovesOntoReplica() && (o.hasStep(StepMoved) || slices.ContainsFunc(o.Steps, func(step string) bool {
		token, isOffer := strings.CutPrefix(step, StepBasesOffered)
		return isOffer && !o.hasStep(StepBasesBack+token)
	}))
}

// turnReplica puts the replica of a guest that has moved onto it on the host that the guest has left. left is the
// guest's former disks as a copy of its new ones, or nil if they are none. before is the instance as it was.
func (t *transition) turnReplica(op *Operation, before *Instance, left *ReplicaCopy) {
	old := t.ReplicaOf(before)
	if old == nil || !op.MovesOntoReplica() {
		return
	}
	if now, ok := t.Instances.Get(string(before.Address)); ok && old.Copy != nil { // The guest may have lost a disk.
		t.trashReplicaFiles(now, &Replica{Copy: old.Copy.withoutDisksOf(before)}, t.replicaRetention(before))
	}
	next := *old
	next.Host, next.Since, next.Copy, next.Next = op.From, t.Time, nil, nil
	if left != nil {
		next.Copy = new(*left)
		next.Copy.Host = op.From // The host may have been renamed during the run.
	}
	if old.Next != nil {
		next.Spent = slices.Concat(old.Spent, old.Next.Files)
	}
	t.setReplica(next)
}

// withoutDisksOf returns the part of the copy whose disks the guest no longer has.
func (c *ReplicaCopy) withoutDisksOf(in *Instance) *ReplicaCopy {
	rest := *c
	rest.Disks = slices.DeleteFunc(slices.Clone(c.Disks), func(d ReplicaDisk) bool { return hasFile(in.Disks, d.Of) })
	return &rest
}

// dropOfferedBases gives up the copy of a replica after a migration onto it that has failed, if the guest may have
// written to its bases.
func (t *transition) dropOfferedBases(op *Operation) {
	if in, ok := t.Instances.Get(string(op.Instance)); ok && op.HasOfferedBases() && t.ReplicaOf(in) != nil {
		t.trashCopies(in, t.retentionOf(in, in.Disks...), everyDisk)
	}
}
