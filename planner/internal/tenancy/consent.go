package tenancy

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Review adds the warnings and errors of the tenancy rules to a draft whose jobs are complete.
func Review(given *input.Given, out *draft.Draft) {
	warnTolerated(given, out)
	warnBorrowed(given, out)
	checkTrash(given, out)
	markOverruled(given, out)
}

// warnTolerated warns of a stack's existing settings that its quota would refuse today.
func warnTolerated(given *input.Given, out *draft.Draft) {
	proposal := given.Desired.Proposal
	if proposal == nil || !given.IsTenant() || given.Options.Destroy {
		return
	}
	for _, c := range proposal.Tolerated {
		out.Warn(plan.Message{Code: plan.CodeQuota, Address: c.Address, Source: c.Source, Summary: c.Summary,
			Detail: []string{"What the stack has stays, but it gets no more of that. " + c.Advice}})
	}
	for _, e := range given.State.Exceeded(nil, state.QuotaUsage{proposal.Tenant: proposal.Before[proposal.Tenant]}) {
		out.Warn(plan.Message{Code: plan.CodeQuota,
			Summary: fmt.Sprintf("stack %s is over its quota of %s: %s in use, %s allowed",
				proposal.Tenant, e.Resource, amount(e.Resource, e.Wanted), amount(e.Resource, e.Limit))})
	}
}

// warnBorrowed names the blocks of other tenants that the proposal gives new users. A reference doesn't show whose
// block it has found.
func warnBorrowed(given *input.Given, out *draft.Draft) {
	if given.Desired.Base == nil || !given.HasTenants() {
		return
	}
	base, told := given.Desired.Base.Index, map[spec.Address]bool{}
	isBorrowed := func(a spec.Address) bool { return a.Tenant() != "" && a.Tenant() != given.Options.Tenant }
	warn := func(user spec.Address, at spec.Source, to spec.Address) {
		if !told[to] {
			told[to] = true
			out.Warn(plan.Message{Code: plan.CodeBorrowed, Address: user, Source: at,
				Summary: fmt.Sprintf("%s uses %s of stack %s, not one of the fleet", user, to.Local(), to.Tenant()),
				Detail:  []string{"That stack decides what it holds. A block of that name in this folder would win."}})
		}
	}
	for i := range given.Spec.Instances {
		in := &given.Spec.Instances[i]
		if in.Address.Tenant() != given.Options.Tenant {
			continue
		}
		was := base.Instances[in.Address]
		for _, to := range in.References() {
			isSame := func(a *spec.Address) bool { return *a == *to }
			if isBorrowed(*to) && (was == nil || !slices.ContainsFunc(was.References(), isSame)) {
				warn(in.Address, in.Source, *to)
			}
		}
	}
	for _, v := range given.Spec.Volumes {
		if isBorrowed(v.Image) && v.Address.Tenant() == given.Options.Tenant && base.Volumes[v.Address] == nil {
			warn(v.Address, v.Source, v.Image)
		}
	}
}

// checkTrash blocks a tenant's apply or command that asks for new disks while its trash is full.
func checkTrash(given *input.Given, out *draft.Draft) {
	tenant, proposal, asked := given.Options.Tenant, given.Desired.Proposal, len(given.Options.Asks) > 0
	if tenant == "" || given.Options.Destroy || proposal == nil && !asked {
		return
	}
	refused := given.State.CheckTrash(tenant)
	if refused == nil {
		return
	}
	grows := false
	if !asked { // An undelete adds a block, but no disk.
		before, after := proposal.Before[tenant], given.State.QuotaUsage(nil)[tenant]
		grows = after[spec.QuotaInstances] > before[spec.QuotaInstances] ||
			after[spec.QuotaVolumes] > before[spec.QuotaVolumes]
	}
	adds := func(j *draft.Job) bool { return !j.Approved && addsDisks(given, &j.Op) }
	if grows || slices.ContainsFunc(out.Jobs, adds) {
		out.Fail(plan.Message{Code: plan.CodeQuota, Summary: refused.Message, Blocks: true})
	}
}

// addsDisks reports whether an operation makes disks beside those that the applied spec asks for.
func addsDisks(given *input.Given, op *state.Operation) bool {
	switch op.Action {
	case state.Create, state.CreateVolume:
		return !op.Kind.Returns() && (len(given.Options.Asks) > 0 || given.State.Exists(op.Subject()))
	case state.RebuildOrRestore, state.Rescue, state.Shelve, state.MoveDisks, state.RestoreVolume:
		return true
	case state.SnapshotOrBackup:
		return op.IsSnapshot() && (!op.IsScheduledCopy() || len(given.Options.Asks) > 0)
	case state.Resize:
		return given.Index.Instances[op.Instance].KeepsOld()
	}
	return op.Action == state.Migrate && (op.Keep > 0 || op.KeepsSource)
}
