package survey

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
)

// ClaimHosts plans to claim each reachable host that has no owner, unless a claim is already under way. A tenant claims
// nothing, and so can't use such a host.
func ClaimHosts(given *input.Given, holds input.Holds, hosts *fleet.Hosts, out *draft.Draft) {
	for _, h := range hosts.All {
		if h.Spec != nil && h.Reachable && !h.Observed.Claimed && out.Claims[h] == nil &&
			len(given.Options.Asks) == 0 && !given.IsTenant() &&
			!holds.Has(h.Address()) && !given.Leaves(claimReason(h).Code) {
			planClaim(out, h)
		}
	}
}

func planClaim(out *draft.Draft, h *fleet.Host) {
	reason := claimReason(h)
	out.Claims[h] = out.Add(&draft.Job{
		Op:   state.Operation{Action: state.ClaimHost, To: h.Address(), Reason: reason},
		From: -1, To: -1,
	}, &plan.Change{Address: h.Address(), Name: h.Name(), Action: plan.ActClaim, To: h.Address(), Reason: reason})
}

// claimReason distinguishes a host that was never claimed from one that lost our claim.
func claimReason(h *fleet.Host) state.Reason {
	if h.Recorded != nil && h.Recorded.Claimed && !h.Recorded.IsOtherMachine(h.Observed.Inventory) {
		return state.Reason{Code: plan.ReasonFoundUnclaimed, Message: "our claim is gone from the host"}
	}
	return state.Reason{Code: plan.ReasonUnclaimedHost, Message: "nobody has claimed the host"}
}
