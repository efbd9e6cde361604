package guard

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// RefuseOutdatedVolumes drops the jobs that rely on the record alone for a volume's file, while the record is behind
// the hosts. A guest's generation shows that it has changed since, but a volume has none. It may have moved and left
// older data in the recorded file, and a new one may exist already, with the same UUID.
func RefuseOutdatedVolumes(given *input.Given, hosts *fleet.Hosts, out *draft.Draft) {
	isAtRisk := func(j *draft.Job) bool { return !j.Approved && !j.Dropped && findUncheckedVolume(&j.Op) != "" }
	if !slices.ContainsFunc(out.Jobs, isAtRisk) || !hosts.Outdated && !hasGuestAhead(given.State, hosts) {
		return
	}
	for _, j := range out.Jobs {
		if !isAtRisk(j) {
			continue
		}
		out.Fail(plan.Message{
			Code: plan.CodeUnread, Address: j.Op.Subject(), Blocks: len(given.Options.Asks) > 0,
			Summary: fmt.Sprintf("%s: its %s is left out, because the record may be out of date about %s",
				j.Op.Subject(), j.Noun(), findUncheckedVolume(&j.Op)),
			Detail: []string{"Run `novaplan takeover` first. It records what has changed on the hosts."},
			Remedy: plan.Remedy{Kind: plan.RemedyTakeover},
		})
		dropWithFollowers(out, j)
	}
}

// findUncheckedVolume returns a volume that an operation uses although no domain confirms its file, or "".
func findUncheckedVolume(op *state.Operation) spec.Address {
	switch {
	case op.Action == state.Create && op.Build != nil && len(op.Build.AttachedVolumes()) > 0:
		return op.Build.AttachedVolumes()[0].Volume.Address
	case op.Volume == nil, op.Kind == state.Elsewhere && op.Volume.Instance != "":
		return ""
	case op.Instance == "", op.Action == state.Attach:
		return op.Volume.Address
	}
	return ""
}

// hasGuestAhead reports whether a domain has a later generation than the record, by more than a migration explains.
func hasGuestAhead(st state.State, hosts *fleet.Hosts) bool {
	for _, h := range hosts.All {
		for i := 0; h.Observed != nil && i < len(h.Observed.Domains); i++ {
			d := &h.Observed.Domains[i]
			in, ok := st.Instances.Get(string(d.Address))
			if ok && in.UUID == d.UUID && d.Cluster == st.ClusterID &&
				(d.Generation > in.Generation+1 || d.Generation > in.Generation && in.Host == h.Address()) {
				return true
			}
		}
	}
	return false
}
