package guard

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
)

// RefuseOutdatedDisks drops the jobs that rely on the record alone for a disk's file, while the record is behind the
// hosts. A domain's generation shows that its guest has changed since, but a volume or a guest without a domain has
// none. It may have moved and left older data in the recorded file, and a new one may exist already, with the same UUID.
func RefuseOutdatedDisks(given *input.Given, hosts *fleet.Hosts, out *draft.Draft) {
	isAtRisk := func(j *draft.Job) bool { return !j.Approved && !j.Dropped && reliesOnRecord(&j.Op) }
	if !slices.ContainsFunc(out.Jobs, isAtRisk) || !hosts.Outdated && !hasGuestAhead(given.State, hosts) {
		return
	}
	for _, j := range out.Jobs {
		if !isAtRisk(j) {
			continue
		}
		out.Fail(plan.Message{
			Code: plan.CodeUnread, Address: j.Op.Subject(), Blocks: len(given.Options.Asks) > 0,
			Summary: fmt.Sprintf("%s: its %s is left out, because the record may be out of date", j.Op.Subject(), j.Noun()),
			Detail:  []string{"Run `novaplan takeover` first. It records what has changed on the hosts."},
			Remedy:  plan.Remedy{Kind: plan.RemedyTakeover},
		})
		dropWithFollowers(out, j, j.Op.Subject())
	}
}

// reliesOnRecord reports whether an operation uses a disk whose file no domain confirms.
func reliesOnRecord(op *state.Operation) bool {
	if op.Volume == nil {
		return op.Action == state.Create || op.Action == state.RecreateDomain
	}
	isBackupOfAttached := op.IsBackup() && op.Volume.Instance != ""
	return op.Action == state.Attach || op.Instance == "" && !isBackupOfAttached
}

// hasGuestAhead reports whether an idle guest has a later generation than the record, which no late migration
// explains. A running operation may raise a generation before it records that.
func hasGuestAhead(st state.State, hosts *fleet.Hosts) bool {
	for _, h := range hosts.All {
		for i := 0; h.Observed != nil && i < len(h.Observed.Domains); i++ {
			d := &h.Observed.Domains[i]
			in, ok := st.Instances.Get(string(d.Address))
			if ok && in.UUID == d.UUID && d.Cluster == st.ClusterID && st.Busy(in.Address) == nil &&
				d.Generation > in.Generation && !fleet.MigratedLate(st, in, h.Address(), d.Generation) {
				return true
			}
		}
	}
	return false
}
