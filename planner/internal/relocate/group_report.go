package relocate

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/schedule"
	"github.com/novaplan/novaplan/planner/plan"
)

// reportGroups reports the groups that should move and cannot, and those that remain split.
func (r *relocator) reportGroups() {
	for _, group := range r.groupsOfSeveral() {
		if !group.moved {
			for _, inst := range group.misplaced {
				if reason, wrong := r.picker.Misplaced(inst); wrong && r.todo.drains[inst.Host.Ordinal] == nil {
					x := r.explainStuckInGroup(inst, respectLocks)
					x.Reason.Message += " (" + reason.Message + ")"
					r.draft.AddUnplaced(*x)
				}
			}
		}
		isOwn := func(inst *fleet.Instance) bool { return r.given.Owns(inst.Address()) }
		hosts := r.future.MemberHosts(group.spec.Address)
		if len(hosts) > 1 && slices.ContainsFunc(group.instances, isOwn) {
			r.warnSplitGroup(group, hosts)
		}
	}
}

// warnSplitGroup warns that a group is on several hosts, and explains how to reunite it.
func (r *relocator) warnSplitGroup(group *affinityGroup, hosts []int) {
	g := group.spec
	detail := []string{
		"Its members can't be brought together one at a time without breaking the policy on the way.",
		fmt.Sprintf("Set split_while_moving = true in %s, stop them all, or use soft-affinity.", g.Address)}
	switch {
	case len(hosts) > 2:
		detail = []string{
			"A group on more than two hosts is not reunited automatically. Its members keep running. To reunite it,",
			"apply policy = \"soft-affinity\", migrate its members to one host, then apply \"affinity\" again."}
	case group.maySplit:
		detail = []string{"Neither of these hosts can take all of it. Make room on one of them, or use soft-affinity."}
	}
	r.draft.WarnUnreached(plan.Message{Code: plan.CodeGroupImpossible, Address: g.Address, Source: g.Source,
		Summary: fmt.Sprintf("group %s has policy affinity and is on %s", g.Name, r.hosts.Names(hosts)),
		Detail:  detail})
}

// explainStuckInGroup returns the reason why an instance that moves with its group cannot leave its host.
func (r *relocator) explainStuckInGroup(inst *fleet.Instance, locks lockPolicy) *plan.Unplaced {
	x := &plan.Unplaced{Address: inst.Address(), Source: inst.Source()}
	if _, stuck := r.migrationKind(inst); stuck.Code != "" {
		x.Reason = stuck
		return x
	}
	if pinned, reason := isPinnedToItsHost(inst); pinned {
		x.Reason = reason
		return x
	}
	x.Reason.Code = plan.CodeGroupTogether
	g := r.groupOf[inst].spec
	if reason := r.describeBlocker(inst, locks); reason != "" {
		x.Reason.Message = fmt.Sprintf("goes only with the whole of group %s, and %s", g.Name, reason)
		return x
	}
	lifted := r.liftGroup(r.groupOf[inst])
	defer r.putBack(lifted)
	where := hostsOf(lifted)
	if rest := r.future.MemberHosts(g.Address); len(rest) > 0 || len(where) > 1 {
		where = append(where, rest...)
		slices.Sort(where)
		x.Reason.Message = fmt.Sprintf("group %s is on %s, and none of these can take all of it",
			g.Name, r.hosts.Names(slices.Compact(where)))
		return x
	}
	x.Placement = r.given.Scheduler.RankTogether(r.future, r.moveRequests(lifted))
	x.Reason = state.Reason{Code: plan.CodeNoValidHost,
		Message: fmt.Sprintf("goes only with the whole of group %s, %s: %s",
			g.Name, phrase.Count(len(lifted), "instance", "instances"), schedule.Summarize(x.Placement))}
	return x
}

// describeBlocker names another instance that keeps the group from moving, with the reason, or returns "".
func (r *relocator) describeBlocker(inst *fleet.Instance, locks lockPolicy) string {
	for _, other := range r.groupOf[inst].instances {
		switch pinned, reason := isPinnedToItsHost(other); {
		case other == inst:
		case r.given.IsTenant() && !r.given.Owns(other.Address()):
			return r.given.Describe(other.Address()) + " is in it"
		case other.Host != inst.Host:
			if other.Host == nil || other.Host.IsOutOfReach() { // The group cannot join it there.
				return fmt.Sprintf("%s %s",
					other.Address(), guard.DescribeUndecidable(r.given, r.holds, r.draft, other))
			}
		case r.describeImmobile(other) != "":
			return fmt.Sprintf("%s %s", other.Address(), r.describeImmobile(other))
		case pinned:
			return fmt.Sprintf("%s is %s", other.Address(), reason.Message)
		case locks == respectLocks && other.Want.Locked != "":
			return fmt.Sprintf("%s is locked (%s)", other.Address(), other.Want.Locked)
		}
	}
	return ""
}
