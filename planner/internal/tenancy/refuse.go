package tenancy

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/stack"
)

// Refusals returns the errors that make planning pointless: conflicts with other stacks, commands for their guests, and
// a spec beyond its quota.
func Refusals(given *input.Given) (all []plan.Message) {
	for _, ask := range given.Options.Asks {
		if given.IsTenant() && !given.Owns(ask.Instance) {
			all = append(all, plan.Message{Code: plan.CodeNoInstance, Address: ask.Instance, Blocks: true,
				Summary: fmt.Sprintf("%s is not of stack %s", ask.Instance, given.Options.Tenant)})
		}
	}
	proposal := given.Desired.Proposal
	if proposal == nil {
		return all
	}
	for _, c := range proposal.Conflicts {
		m := plan.Message{
			Code: plan.CodeStackConflict, Address: c.Address, Source: c.Source, Summary: c.Summary, Blocks: true,
		}
		if c.Advice != "" {
			m.Detail = []string{c.Advice}
		}
		all = append(all, m)
	}
	for _, c := range proposal.Refused {
		all = append(all, plan.Message{Code: plan.CodeQuota, Address: c.Address, Source: c.Source, Summary: c.Summary,
			Detail: []string{c.Advice}, Blocks: true})
	}
	if proposal.Before != nil {
		over := given.State.Exceeded(proposal.Before, given.State.QuotaUsage(nil))
		all = append(describeExcess(given.State, over), all...)
	}
	return all
}

// CheckCommands blocks one-off commands beyond a quota. Snapshots and undeleted guests use resources that no spec
// declares.
func CheckCommands(given *input.Given, out *draft.Draft) {
	if len(given.Options.Asks) == 0 || !given.State.HasQuotas() {
		return
	}
	var planned []state.Operation
	for _, j := range out.Jobs {
		planned = append(planned, j.Op)
	}
	over := given.State.ExceededBy(planned)
	out.Errors = append(describeExcess(given.State, over), out.Errors...)
}

// describeExcess returns one error for each stack, with a line for each resource.
func describeExcess(st state.State, over []state.Excess) (all []plan.Message) {
	for i, e := range over {
		if i == 0 || over[i-1].Quota != e.Quota {
			all = append(all, plan.Message{
				Code: plan.CodeQuota, Blocks: true,
				Summary: fmt.Sprintf("stack %s would exceed its quota", e.Quota.Stack),
			})
		}
		m := &all[len(all)-1]
		m.Detail = append(m.Detail, fmt.Sprintf("%s: %s wanted, %s allowed, %s in use",
			e.Resource, amount(e.Resource, e.Wanted), amount(e.Resource, e.Limit), amount(e.Resource, e.Used)))
		if i == len(over)-1 || over[i+1].Quota != e.Quota {
			origin := "Quotas are set in the folder that has the hosts."
			if st.Whole().QuotaOf(e.Quota.Stack) == nil && st.ClientQuota(e.Quota.Stack) != nil {
				origin = "This quota was set through the API, with `openstack quota set`."
			}
			if e.Used > 0 {
				origin = "Removals free quota only once they are done: apply them first. " + origin
			}
			m.Detail = append(m.Detail, origin)
		}
	}
	return all
}

func amount(r spec.Resource, n int64) string {
	switch value := r.Value(n).(type) {
	case time.Duration:
		return phrase.Duration(value)
	case spec.MiB:
		return phrase.Size(n)
	default:
		return fmt.Sprint(value)
	}
}

// WarnShared names the users of shared blocks whose edits will reach them. The plan itself leaves their guests alone.
func WarnShared(given *input.Given, out *draft.Draft) {
	if given.Desired.Base == nil || !given.HasTenants() {
		return
	}
	users, was, is := stack.Users(given.Spec, given.Options.Tenant), given.Desired.Base.Index, given.Index
	for _, a := range slices.Sorted(maps.Keys(users)) {
		if isEdited(was.SecurityGroups[a], is.SecurityGroups[a], func(g *spec.SecurityGroup) any { return g.Rules }) ||
			isEdited(was.Groups[a], is.Groups[a], func(g *spec.ServerGroup) any {
				return []any{g.Policy, g.MaxServerPerHost}
			}) {
			out.Warn(plan.Message{Code: plan.CodeSharedChanged, Address: a,
				Summary: fmt.Sprintf("%s is also used by %s", a,
					stack.DescribeUsers(users[a], given.Options.Tenant, given.Spec.Stack)),
				Detail: []string{fmt.Sprintf(
					"The edit reaches %s when the servers repair drift, or with their next apply.",
					phrase.Plural(len(users[a]), "it", "them"))}})
		}
	}
}

func isEdited[T any](was, is *T, effect func(*T) any) bool {
	return was != nil && is != nil && !reflect.DeepEqual(effect(was), effect(is))
}
