package inplace

import (
	"fmt"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/port"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// CompleteFilters plans the parts of traffic filters that an instance's own block doesn't decide: the addresses of
// groups' members, and what the owners of networks require. It must run after all addresses are assigned.
func (u *Updater) CompleteFilters(kept []*fleet.Instance) {
	members := u.given.State.Membership(u.given.Desired, func(yield func(*state.Operation) bool) {
		for _, j := range u.draft.Jobs {
			if !yield(&j.Op) {
				return
			}
		}
	})
	setsFilters := func(j *draft.Job) bool { return !j.Approved && j.Op.SetsFilters() }
	for _, j := range u.draft.Jobs {
		in := u.given.Index.Instances[j.Op.Instance]
		if in == nil || !setsFilters(j) {
			continue
		}
		have, exists := u.given.State.Instances.Get(string(in.Address))
		j.Op.Build = port.Confine(u.given, in, j.Op.Build)
		if !exists || !in.Ignores("security_groups") {
			j.Op.Build = u.withMemberRules(members, in, j.Op.Build)
		}
		if exists && j.Change != nil {
			j.Change.Attributes = append(j.Change.Attributes, diffRules(memberRules(have), memberRules(j.Op.Build))...)
		}
	}
	// A guest that can't be shelved keeps running, so its filters must not fall behind.
	staying := slices.DeleteFunc(u.toShelve, func(inst *fleet.Instance) bool {
		return len(u.draft.JobsOf(inst.Address())) > 0
	})
	for _, inst := range append(slices.Clip(kept), staying...) {
		if inst.Decidable && inst.Domain != nil && len(u.given.Options.Asks) == 0 && u.given.Owns(inst.Address()) &&
			!slices.ContainsFunc(u.draft.JobsOf(inst.Address()), setsFilters) {
			u.refreshFilters(members, inst)
		}
	}
	warnLaxFilters(u.given, u.draft)
}

// refreshFilters is CompleteFilters for an instance whose filters no job sets yet.
func (u *Updater) refreshFilters(members *state.Membership, inst *fleet.Instance) {
	confined := port.Confine(u.given, inst.Want, inst.Have)
	build, reason := confined, "what its network allows changed"
	if !inst.Want.Ignores("security_groups") {
		build = u.withMemberRules(members, inst.Want, confined)
	}
	unsure := build.Security != nil && build.Security.Unsure
	if build == inst.Have && !unsure || u.lacksFilters(inst) || u.firstMissingNetwork(inst) != nil ||
		inst.Domain.Power == observed.PowerSaved && !sameFilteredNICs(inst.Have, build) {
		return
	}
	if build != confined {
		reason = "the members that its rules admit changed"
	}
	if unsure {
		build, reason = new(*build), "the last change of its filters did not finish"
		build.Security = new(*build.Security)
		build.Security.Unsure = false
	}
	j := u.redefinition(inst, state.Reason{Code: plan.ReasonSecurity, Message: reason})
	j.Op.Build = build
	j.Change.Attributes = slices.Concat(j.Change.Attributes, diffSecurity(inst.Have, build),
		diffRules(memberRules(inst.Have), memberRules(build)))
	if len(j.Change.Details) == 0 {
		j.Change.Details = []string{"no interruption"}
	}
}

// withMemberRules returns b with current member rules, or b itself if it has them.
func (u *Updater) withMemberRules(members *state.Membership, in *spec.Instance, b *state.Instance) *state.Instance {
	if b.Security == nil || !b.Security.Closed {
		return b
	}
	rules, exceeded := members.RulesOf(in)
	isCurrent := slices.Equal(rules, b.Security.MemberRules)
	if exceeded {
		m := plan.Message{Code: plan.CodeFilter, Address: in.Address, Source: in.Source,
			Summary: fmt.Sprintf("the groups that the rules of %s name have too many members: only %d rules fit",
				in.Address, len(rules)),
			Detail: []string{"Members beyond that are not admitted. Name their subnet in cidr_blocks, or fewer ports."}}
		// Only a proposal can be refused. Otherwise the members that have left must still be removed.
		m.Blocks = u.given.Desired.Base != nil && !isCurrent
		if m.Blocks {
			u.draft.Fail(m)
		} else {
			u.draft.WarnUnreached(m)
		}
	}
	if isCurrent {
		return b
	}
	b = new(*b)
	b.Security = new(*b.Security)
	b.Security.MemberRules = rules
	return b
}

func memberRules(in *state.Instance) []string {
	if in.Security == nil {
		return nil
	}
	return in.Security.MemberRules
}

// warnLaxFilters tells the owner of a network about guests whose filters predate the strict ones, or the network's
// settings. Their stack can delay the change, for example by cancelling it.
func warnLaxFilters(given *input.Given, out *draft.Draft) {
	if len(given.Options.Asks) > 0 {
		return
	}
	lax, older := map[spec.Address][]string{}, map[spec.Address]bool{}
	for _, in := range given.State.Instances.All() {
		for _, nic := range in.NICs {
			if nic.Strict && nic.Allow == "" || !given.Owns(nic.Network) || !port.IsLax(given, in, nic) {
				continue
			}
			network := given.Index.Networks[nic.Network]
			if network == nil {
				continue
			}
			needsSetting := !nic.Strict && in.Guards(nic) && !network.StrictFilters
			if !given.Owns(in.Address) || needsSetting && given.Index.Instances[in.Address] != nil {
				lax[nic.Network] = append(lax[nic.Network], string(in.Address))
				older[nic.Network] = older[nic.Network] || needsSetting
			}
		}
	}
	for _, a := range slices.Sorted(maps.Keys(lax)) {
		advice := "strict_filters and trusted_stacks reach other stacks when the servers repair drift, or with their " +
			"next apply."
		if older[a] {
			advice = "Write allow in the nic blocks of those that should, and strict_filters = true in the network. " +
				"No guest restarts."
		}
		out.Warn(plan.Message{Code: plan.CodeFilter, Address: a, Source: given.Index.Networks[a].Source,
			Summary: fmt.Sprintf("%s on %s may still answer DHCP, advertise routes or send VLAN tags",
				phrase.Count(len(slices.Compact(lax[a])), "older guest", "older guests"), a),
			Detail: []string{advice}})
	}
}
