package planner

import (
	"cmp"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/identity"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/target"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/stack"
)

// Propose returns st as if proposed were approved. Compute previews that state, and the leader computes it again before
// it commits. proposed is the spec of one stack, and the result has the blocks of all. The spec to approve is that
// stack's Part of the result rather than proposed, because it includes the effect of the options and the implied moves.
func Propose(st state.State, proposed *spec.Spec, o plan.Options) state.State {
	o = o.Within(cmp.Or(o.Tenant, proposed.TenantName()))
	proposal := &state.Proposal{Tenant: o.Tenant, Conflicts: checkProposed(st, proposed, o)}
	if len(proposal.Conflicts) > 0 {
		proposed, o = st.Part(o.Tenant), plan.Options{Tenant: o.Tenant}
	}
	before := withRenumberedHosts(withoutOtherMoves(st, o.Tenant), proposed, o)
	proposal.Replaces = before.Whole()
	next := proposeWhole(before, proposed, o)
	if o.RestoreAll != nil {
		if left := input.New(next, nil, time.Time{}, o).WithoutBackup(); len(left) > 0 {
			o.Exclude = slices.Concat(o.Exclude, left)
			next = proposeWhole(before, proposed, o)
		}
	}
	part := next.Part(o.Tenant)
	proposal.Conflicts = append(proposal.Conflicts, st.Conflicts(part)...)
	proposal.Transfers = st.Transfers(part)
	proposal.Refused, proposal.Tolerated = st.CheckConsent(part)
	if refused := st.CheckSpecSize(part); refused != nil && !o.Destroy {
		proposal.Refused = append(proposal.Refused, stack.Conflict{Summary: refused.Message,
			Advice: "Shorten its user data and other texts. Quotas are set in the folder that has the hosts."})
	}
	if o.Tenant != "" || next.HasQuotas() || len(proposal.Transfers) > 0 {
		proposal.Before = st.QuotaUsage(nil)
	}
	next.Desired.Proposal = proposal
	return next
}

// proposeWhole is Propose without the checks between stacks.
func proposeWhole(st state.State, proposed *spec.Spec, o plan.Options) state.State {
	base := st.Desired
	if base == nil {
		base = state.NewDesired(&spec.Spec{})
	}
	files := proposed
	if !o.Destroy {
		proposed = stack.Replace(base.Spec, withNamedPool(st, proposed))
	}
	var ambiguous map[spec.Address]string
	var unselected *spec.Spec
	switch {
	case o.Destroy && o.Tenant != "" && len(o.Target)+len(o.Exclude) == 0:
		proposed = stack.Replace(base.Spec, &spec.Spec{Stack: o.Tenant, Tenant: true})
	case o.Destroy:
		proposed = stack.Replace(base.Spec, target.Destroy(st.Part(o.Tenant), o.Target, o.Exclude))
	case len(o.Target) > 0 || len(o.Exclude) > 0:
		proposed = identity.MarkMoves(st, base.Spec, identity.WithImpliedMoves(st, base.Spec, proposed))
		expand := identity.ShuffleExpander(st, base.Spec, proposed)
		unselected, proposed = proposed, target.Select(base.Spec, proposed, expand(o.Target), expand(o.Exclude))
	case onlyRebuilds(o.Asks):
		if ambiguous = identity.AmbiguousRebuilds(st, base.Spec, proposed, o.Asks); len(ambiguous) > 0 {
			proposed = base.Spec
		} else {
			proposed = target.Rebuild(base.Spec, proposed, o.Asks)
		}
	}
	proposed = identity.WithShuffles(st, base.Spec,
		identity.WithImpliedMoves(st, base.Spec, canonicalize(st, proposed)))
	proposed = withKnownDigests(st, withIgnoredChanges(st, proposed), o.Tenant)
	proposed = withKnownSources(st, base.Index, proposed, o.Tenant)
	st = st.Propose(stack.Part(proposed, o.Tenant))
	st.Desired.Base = withUnappliedProtection(identity.RenameBase(base, st.Desired), files, st.Desired.Index)
	st.Desired.Unclear, st.Desired.Unselected = ambiguous, unselected
	return st
}

// onlyRebuilds reports whether there are one-off commands and all of them are rebuilds.
func onlyRebuilds(asks []plan.Ask) bool {
	return len(asks) > 0 && !slices.ContainsFunc(asks, func(a plan.Ask) bool { return a.Action != plan.AskRebuild })
}

// withRenumberedHosts returns st with the hosts of lists at the addresses that the proposal gives them. A destroy or
// rebuild does not take hosts from the proposal.
func withRenumberedHosts(st state.State, proposed *spec.Spec, o plan.Options) state.State {
	if o.Destroy || onlyRebuilds(o.Asks) {
		return st
	}
	return st.HostsAs(proposed)
}

// canonicalize returns the proposal in canonical spelling. Pool paths keep the spelling of the record, which names
// files by them.
func canonicalize(st state.State, proposed *spec.Spec) *spec.Spec {
	s := state.Storable(proposed, st.Level).Canonical()
	for i := range s.Pools {
		if path := st.PoolPath(s.Pools[i].Path); path != s.Pools[i].Path {
			s.Pools = slices.Clone(s.Pools)
			s.Pools[i].Path = path
		}
	}
	return s
}

// withKnownDigests fills in the image digests that the record knows and the proposal lacks. A colleague's checkout may
// not have the image file, and a URL without a checksum stands for the content that was first fetched from it.
func withKnownDigests(st state.State, proposed *spec.Spec, tenant string) *spec.Spec {
	lacks := func(i spec.Image) bool {
		return i.Address.Tenant() == tenant && (i.Content() == "" || spec.IsURL(i.Location) && i.Checksum == "")
	}
	if !slices.ContainsFunc(proposed.Images, lacks) {
		return proposed
	}
	known := st.KnownContents(tenant)
	with := *proposed
	with.Images = slices.Clone(proposed.Images)
	for i := range with.Images {
		if image := &with.Images[i]; lacks(*image) {
			image.Digest = cmp.Or(known.Of(image), image.Digest)
		}
	}
	return &with
}
