package relocate

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// affinityGroup is a server group with the affinity policy: all its instances move to one host, or none does. They move
// one after the other, so the group is briefly on two hosts. Unless they are all off, the spec must allow that; see
// spec.ServerGroup.SplitWhileMoving.
type affinityGroup struct {
	spec      *spec.ServerGroup
	instances []*fleet.Instance // its recorded instances, in spec order
	maySplit  bool              // it may be split while it moves
	misplaced []*fleet.Instance // the instances whose host is wrong for them
	moved     bool
	first     *draft.Job // the migration that the others wait for
}

// newGroups returns an empty affinityGroup for each one in the spec.
func (r *relocator) newGroups() map[spec.Address]*affinityGroup {
	var groups map[spec.Address]*affinityGroup
	for i := range r.given.Spec.Groups {
		g := &r.given.Spec.Groups[i]
		if g.Policy != spec.Affinity {
			continue
		}
		if groups == nil {
			groups = map[spec.Address]*affinityGroup{}
		}
		groups[g.Address] = &affinityGroup{spec: g}
	}
	return groups
}

// formGroups determines which groups move as a whole, and takes their instances out of the single moves.
func (r *relocator) formGroups(grouped []*fleet.Instance) {
	r.groups = r.newGroups()
	for _, inst := range grouped {
		// Shelving leaves the group.
		if group := r.groups[inst.Want.Group]; group != nil && inst.Want.State != spec.Shelved {
			group.instances = append(group.instances, inst)
		}
	}
	for _, group := range r.groupsOfSeveral() {
		group.maySplit = r.maySplit(group.spec)
		for _, inst := range group.instances {
			r.groupOf[inst] = group
		}
	}
	if len(r.groups) == 0 {
		return
	}
	r.todo.moves = slices.DeleteFunc(r.todo.moves, func(inst *fleet.Instance) bool {
		if !r.movesWithGroup(inst) {
			return false
		}
		r.groupOf[inst].misplaced = append(r.groupOf[inst].misplaced, inst)
		return true
	})
}

// groupsOfSeveral returns the groups that have more than one instance, in spec order.
func (r *relocator) groupsOfSeveral() []*affinityGroup {
	if len(r.groups) == 0 {
		return nil
	}
	var groups []*affinityGroup
	for i := range r.given.Spec.Groups {
		if group := r.groups[r.given.Spec.Groups[i].Address]; group != nil && len(group.instances) > 1 {
			groups = append(groups, group)
		}
	}
	return groups
}

// maySplit reports whether a group may be on two hosts for a while: the spec allows it, or all its guests are off and
// stay off.
func (r *relocator) maySplit(g *spec.ServerGroup) bool {
	if g.SplitWhileMoving {
		return true
	}
	for _, inst := range r.groups[g.Address].instances {
		if !inst.Have.Stopped ||
			inst.Domain != nil && inst.Domain.Power != observed.PowerOff && inst.Domain.Power != observed.PowerCrashed {
			return false
		}
	}
	return true
}

// movesWithGroup reports whether an instance moves only together with its whole group.
func (r *relocator) movesWithGroup(inst *fleet.Instance) bool {
	group := r.groupOf[inst]
	return group != nil && group.maySplit
}

// isTiedToGroup reports whether an instance cannot leave its host because others of its group are there and cannot come
// along.
func (r *relocator) isTiedToGroup(inst *fleet.Instance) bool {
	return r.groupOf[inst] != nil && !r.groupOf[inst].maySplit &&
		r.future.Members(r.groupOf[inst].spec.Address, inst.Host.Ordinal) > 1
}

// tiedReason explains why an instance is tied to its group, and how to release it.
func (r *relocator) tiedReason(inst *fleet.Instance) state.Reason {
	g := r.groupOf[inst].spec
	m := fmt.Sprintf("%s of group %s are on %s, and affinity lets none leave before the others: "+
		"set split_while_moving = true in %s%s, or stop them all",
		phrase.Count(r.future.Members(g.Address, inst.Host.Ordinal), "member", "members"), g.Name, inst.Host.Name(),
		g.Address, draft.At(g.Source))
	return state.Reason{Code: plan.CodeGroupTogether, Message: m}
}

// moveGroups moves the groups that have a misplaced instance, and reunites those that an earlier move left split. It
// reports whether anything moved.
func (r *relocator) moveGroups() bool {
	progress := false
	for _, group := range r.groupsOfSeveral() {
		if !group.maySplit || group.moved || !r.needsMove(group) {
			continue
		}
		split := r.future.MemberHosts(group.spec.Address)
		found := r.tryGroup(group, respectLocks)
		for _, m := range found {
			r.planMove(m, r.groupMoveReason(m, split))
		}
		progress = progress || found != nil
	}
	return progress
}

// needsMove reports whether a group is split or has a misplaced instance.
func (r *relocator) needsMove(group *affinityGroup) bool {
	if len(r.future.MemberHosts(group.spec.Address)) > 1 {
		return true
	}
	return slices.ContainsFunc(group.misplaced, func(inst *fleet.Instance) bool {
		_, wrong := r.picker.Misplaced(inst)
		return wrong
	})
}

// groupMoveReason returns why an instance moves with its group: for its own sake, to reunite the group, or to follow
// the others.
func (r *relocator) groupMoveReason(m *move, split []int) state.Reason {
	g := r.groupOf[m.inst].spec
	if reason, wrong := r.picker.BreaksPinOrZone(m.inst); wrong {
		return reason
	}
	if len(split) > 1 {
		return state.Reason{
			Code: plan.ReasonGroupPolicy, Message: fmt.Sprintf("group %s is split between %s: brought together on %s",
				g.Name, r.hosts.Names(split), r.hosts.All[m.to].Name()),
		}
	}
	return state.Reason{Code: plan.ReasonGroupMove, Message: fmt.Sprintf("goes with group %s", g.Name)}
}

// joinGroupMove makes a migration part of its group's move. The others wait for the first one, so that nothing has left
// if it fails.
func (r *relocator) joinGroupMove(group *affinityGroup, j *draft.Job) {
	j.Op.Unit, group.moved = group.spec.Address, true
	if group.first == nil {
		group.first = r.approvedFirstMove(group, j.Op.To)
	}
	if group.first == nil {
		group.first = j
		return
	}
	j.After = append(j.After, group.first)
}

// approvedFirstMove returns the group's first approved migration to a host that none of its instances has reached yet,
// or nil.
func (r *relocator) approvedFirstMove(group *affinityGroup, to spec.Address) *draft.Job {
	if slices.ContainsFunc(group.instances, func(inst *fleet.Instance) bool { return inst.Have.Host == to }) {
		return nil
	}
	for _, j := range r.draft.Jobs {
		if j.Approved && j.Op.Unit == group.spec.Address && j.Op.To == to {
			return j
		}
	}
	return nil
}
