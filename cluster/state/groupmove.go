package state

import "github.com/novaplan/novaplan/spec"

// checkGroupMove checks a migration that is part of moving an affinity group as a whole. Instances move one by one, so
// the group is split between source and target meanwhile. The spec must allow that, unless all guests are stopped.
//
// A split may begin only if the whole group has migrations pending. If an interrupted move left the group split, any
// instance may join the others.
func (t *transition) checkGroupMove(op *Operation, group *spec.ServerGroup) *Refusal {
	arrived := false
	var behind []spec.Address
	for _, member := range t.Desired.members[group.Address] {
		in, recorded := t.Instances.Get(string(member))
		if !recorded {
			continue
		}
		if !group.SplitWhileMoving && !in.Stopped {
			return refuse(GroupPolicy, "%s: %s of %s isn't stopped, and split_while_moving isn't set",
				op.Instance, member, group.Address)
		}
		if member == op.Instance {
			continue
		}
		if in.Host != op.From && in.Host != op.To {
			return refuse(GroupPolicy, "%s: %s of %s is on %s, neither on %s nor on %s",
				op.Instance, member, group.Address, in.Host, op.From, op.To)
		}
		busy := t.Busy(member)
		moves := busy != nil && busy.Action == Migrate
		if moves && (busy.From != op.From || busy.To != op.To) {
			return refuse(GroupPolicy, "%s: %s of %s is on its way from %s to %s",
				op.Instance, member, group.Address, busy.From, busy.To)
		}
		if moves || in.Host == op.To {
			arrived = true
		} else {
			behind = append(behind, member)
		}
	}
	if arrived || len(behind) == 0 {
		return nil
	}
	follows := t.pendingGroupMoves(op)
	for _, member := range behind {
		if !follows[member] {
			return refuse(GroupPolicy, "%s: %s of %s would stay on %s", op.Instance, member, group.Address, op.From)
		}
	}
	return nil
}

// pendingGroupMoves returns the instances of op's group with a pending migration between the same hosts.
func (t *transition) pendingGroupMoves(op *Operation) map[spec.Address]bool {
	follows := map[spec.Address]bool{}
	for _, other := range t.Operations.All() {
		if other.Unit == op.Unit && other.Phase == Pending && other.From == op.From && other.To == op.To {
			follows[other.Instance] = true
		}
	}
	return follows
}
