package schedule

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// WarnSoftGroups warns, once for each policy, of the soft groups that the plan's choice of hosts serves worse than it
// could. A multiplier of 0 or less in the spec turns that off.
func (pk *Picker) WarnSoftGroups(out *draft.Draft) {
	if len(pk.softMembers) == 0 || pk.given.Options.IsMaintenance() {
		return
	}
	for _, policy := range []spec.Policy{spec.SoftAntiAffinity, spec.SoftAffinity} {
		weigher := strings.ReplaceAll(string(policy), "-", "_")
		multiplier, named := pk.given.Spec.Scheduler.Multipliers[weigher]
		if named && multiplier <= 0 {
			continue
		}
		if !named && pk.given.Spec.Scheduler.Preset != placement.PresetNova {
			multiplier = placement.DecisiveMultiplier
		}
		groups, lines := pk.findSlighted(out.Jobs, policy)
		if len(groups) == 0 {
			continue
		}
		m := plan.Message{Code: plan.CodeSoftGroup, Address: groups[0]}
		m.Detail = phrase.Abridge(lines, phrase.MaxNames, "... and %d more")
		harm := "puts members of %s on one host"
		if policy == spec.SoftAffinity {
			harm = "puts members of %s on different hosts"
		}
		m.Summary = fmt.Sprintf("the plan needlessly "+harm,
			phrase.Count(len(groups), string(policy)+" group", string(policy)+" groups"))
		advice := fmt.Sprintf("Other weighers count for more. Write weigher %q { multiplier = %d } in the scheduler block.",
			weigher, placement.DecisiveMultiplier)
		if pk.given.IsTenant() {
			advice = fmt.Sprintf("Write policy = %q to insist, or ask the fleet's operators to give %s more weight.",
				strings.TrimPrefix(string(policy), "soft-"), weigher)
		} else if multiplier >= placement.DecisiveMultiplier {
			advice = "`novaplan rebalance` mends that afterwards."
		}
		m.Detail = append(m.Detail, advice)
		out.Warn(m)
	}
}

// findSlighted returns the groups of a policy of which a job takes a member to a worse host than it could, with a
// sentence for each.
func (pk *Picker) findSlighted(jobs []*draft.Job, policy spec.Policy) (groups []spec.Address, lines []string) {
	type trial struct {
		group  spec.Address
		flavor *spec.Flavor
		zone   string
		host   int
	}
	tried, found := map[trial]bool{}, map[spec.Address]bool{}
	for _, j := range jobs {
		q := pk.softMembers[j.Op.Instance]
		if q == nil || q.Group.Policy != policy || q.Host != "" || j.Approved || j.Dropped ||
			!pk.future.On(q.Instance, j.To) || pk.future.IsFollowed(q.Instance) {
			continue
		}
		t := trial{q.Group.Address, q.Flavor, q.Zone, j.To}
		if tried[t] || found[t.group] {
			continue
		}
		tried[t] = true
		if other := pk.findBetterHost(*q, j); other >= 0 {
			found[t.group], groups = true, append(groups, t.group)
			lines = append(lines, fmt.Sprintf("%s will have %d on %s and %d on %s, which has room for %s.", t.group,
				pk.future.Members(t.group, j.To), pk.future.Hosts[j.To].Name,
				pk.future.Members(t.group, other), pk.future.Hosts[other].Name, q.Instance))
		}
	}
	return groups, lines
}

// findBetterHost returns a host that takes a job's instance and serves its group better than the destination, or -1.
// For anti-affinity it must have less than half as many members, so that a large group may be a little uneven.
func (pk *Picker) findBetterHost(q placement.Request, j *draft.Job) int {
	here, apart := pk.future.Members(q.Group.Address, j.To), q.Group.Policy == spec.SoftAntiAffinity
	if apart && here < 2 {
		return -1
	}
	// The future fleet counts its shared disks already.
	q.InPlace, q.Volumes = q.Pool.Shared, slices.DeleteFunc(slices.Clone(q.Volumes), isShared)
	for i, h := range pk.future.Hosts {
		there := pk.future.Members(q.Group.Address, i)
		isBetter := apart && 2*there < here || !apart && there >= here
		if isBetter && i != j.To && i != j.From && h.FailedBuilds == 0 && pk.Index.Accepts(&q, i) {
			return i
		}
	}
	return -1
}
