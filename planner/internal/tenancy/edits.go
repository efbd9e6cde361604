package tenancy

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/stack"
)

// ShowEdits adds a line for each edited quota, and for each block that becomes shared or private. These need no
// operation, but a plan that says "no changes" would hide them.
func ShowEdits(given *input.Given, out *draft.Draft) {
	if given.Desired.Base == nil || given.Options.Destroy {
		return
	}
	was, is := given.Desired.Base.Spec, given.Spec
	if !stack.UsesStacks(was) && !stack.UsesStacks(is) {
		return
	}
	shared := map[spec.Address]bool{}
	for a, sharing := range stack.Sharings(was) {
		shared[a] = sharing.Shares(a)
	}
	for a, sharing := range stack.Sharings(is) {
		if before, existed := shared[a]; existed && before != sharing.Shares(a) {
			show(out, a, "who may use it changed", []plan.AttributeChange{
				{Name: "shared", Old: strconv.FormatBool(before), New: strconv.FormatBool(!before)},
			})
		}
	}
	for i := range is.Quotas {
		showQuota(out, is.Quotas[i].Stack, was.QuotaOf(is.Quotas[i].Stack), &is.Quotas[i])
	}
	for i := range was.Quotas {
		if q := &was.Quotas[i]; is.QuotaOf(q.Stack) == nil {
			showQuota(out, q.Stack, q, nil)
		}
	}
}

// showQuota adds the line of a quota whose limits differ. Either version may be nil.
func showQuota(out *draft.Draft, stack string, was, is *spec.Quota) {
	var edits []plan.AttributeChange
	add := func(name, old, now string) {
		if old != now {
			edits = append(edits, plan.AttributeChange{Name: name, Old: old, New: now})
		}
	}
	was, is = was.Over(nil), is.Over(nil)
	for _, r := range slices.Concat(spec.Resources, spec.Terms) {
		add(string(r), describeLimit(was, r), describeLimit(is, r))
	}
	add("pools", fmt.Sprint(was.Pools), fmt.Sprint(is.Pools))
	add("physical_networks", fmt.Sprint(was.PhysicalNetworks), fmt.Sprint(is.PhysicalNetworks))
	add("network_vlan_ranges", fmt.Sprint(was.VLANRanges), fmt.Sprint(is.VLANRanges))
	if len(edits) > 0 {
		show(out, spec.NewAddress("quota", stack), "what exists stays as it is", edits)
	}
}

func describeLimit(q *spec.Quota, r spec.Resource) string {
	if limit, set := q.Limits[r]; set {
		return amount(r, limit)
	}
	return "default"
}

func show(out *draft.Draft, a spec.Address, why string, edits []plan.AttributeChange) {
	out.AddChange(&plan.Change{
		Address: a, Name: a.Short(), Action: plan.ActUpdate, Attributes: edits,
		Reason: state.Reason{Code: plan.ReasonSettings, Message: why},
	})
}

// ShowTransfers adds a line for each guest that goes to the API clients of another stack. It counts as a weakened
// protection, so that no watcher gives a guest away unasked.
func ShowTransfers(given *input.Given, out *draft.Draft) {
	if given.Desired.Proposal == nil {
		return
	}
	warnOfIdleTransfers(given, out)
	for _, tr := range given.Desired.Proposal.Transfers {
		checkInterfaces(given, out, tr)
		warnOfStartObstacles(given, out, tr)
		why := fmt.Sprintf("goes to the API clients of stack %s%s", tr.To.Tenant(), draft.At(tr.Source))
		out.AddChange(&plan.Change{
			Address: tr.From, Name: tr.From.Short(), Action: plan.ActUpdate,
			Attributes: []plan.AttributeChange{{Name: "address", Old: string(tr.From), New: string(tr.To)}},
			Reason:     state.Reason{Code: plan.ReasonSettings, Message: why},
			Weakens:    []string{"the operators of stack " + tr.To.Tenant() + " can use, stop and delete it"},
		})
	}
}

// warnOfStartObstacles names a guest's obstacles while its block can still get ignore_obstacles.
func warnOfStartObstacles(given *input.Given, out *draft.Draft, tr state.Transfer) {
	in, ok := given.State.Instances.Get(string(tr.To))
	if !ok {
		return
	}
	want := given.Index.Instances[tr.To]
	found := slices.DeleteFunc(given.State.RecordedStartObstacles(in),
		func(o state.Obstacle) bool { return o.IsIgnoredBy(want) })
	if len(found) > 0 {
		out.Warn(plan.Message{Code: plan.CodeAdopted, Address: tr.From, Source: tr.Source, Detail: found.Remedies(),
			Summary: fmt.Sprintf("%s %s, and can't get ignore_obstacles once it is in stack %s",
				tr.From, found[0].Lack(), tr.To.Tenant())})
	}
}

// checkInterfaces keeps a guest in the folder while only an edit of its block can free it from Neutron. It warns of the
// interfaces from which its new owner could send with others' addresses.
func checkInterfaces(given *input.Given, out *draft.Draft, tr state.Transfer) {
	in, ok := given.State.Instances.Get(string(tr.To))
	if !ok || given.Observed.Hosts[in.Host] == nil {
		return
	}
	domains := given.Observed.Hosts[in.Host].Domains
	at := slices.IndexFunc(domains, func(d observed.Domain) bool { return d.UUID == in.UUID })
	for i := 0; at >= 0 && i < min(len(domains[at].Plugs), len(domains[at].MACs)); i++ {
		mac := domains[at].MACs[i]
		nic := slices.IndexFunc(in.NICs, func(n state.NIC) bool { return strings.EqualFold(n.MAC, mac) })
		m := plan.Message{Code: plan.CodeStackConflict, Address: tr.From, Source: tr.Source,
			Detail: []string{"Put its block back with a nic for that mac and its addresses, and apply that first."}}
		switch {
		case nic < 0 && domains[at].Plugs[i].IsNeutrons():
			m.Summary = fmt.Sprintf("%s can't go to stack %s: it has no nic block for Neutron's port %s",
				tr.From, tr.To.Tenant(), mac)
			m.Blocks = true
			out.Fail(m)
		case nic < 0 || lacksAddress(in.NICs[nic], given.Index.Networks[in.NICs[nic].Network]):
			m.Summary = fmt.Sprintf("in stack %s, %s can send from others' addresses: those of %s aren't recorded",
				tr.To.Tenant(), tr.From, mac)
			out.Warn(m)
		}
	}
}

// lacksAddress reports whether a network has a subnet in which a NIC has no recorded address. n may be nil.
func lacksAddress(nic state.NIC, n *spec.Network) bool {
	return n != nil && (n.CIDR != "" && nic.IP == "" || n.IPv6CIDR != "" && nic.IPv6 == "")
}

// warnOfIdleTransfers warns of the new removed blocks with to_stack that name no guest.
func warnOfIdleTransfers(given *input.Given, out *draft.Draft) {
	effective := map[spec.Source]bool{}
	for _, tr := range given.Desired.Proposal.Transfers {
		effective[tr.Source] = true
	}
	for _, r := range given.Spec.Removed {
		if r.ToStack != "" && !effective[r.Source] &&
			!slices.ContainsFunc(given.Base().Spec.Removed, func(was spec.Removed) bool { return was.From == r.From }) {
			out.Warn(plan.Message{Code: plan.CodeNoInstance, Address: r.From, Source: r.Source,
				Summary: fmt.Sprintf("the removed block for %s gives no guest to stack %s", r.From, r.ToStack),
				Detail:  []string{"The record has no such instance. Mend its address, or delete the block."}})
		}
	}
}
