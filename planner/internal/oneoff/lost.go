package oneoff

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/snapshot"
	"github.com/novaplan/novaplan/planner/plan"
)

// RestoreLost answers a restore of an instance on a fenced host, and reports whether it needs another host now.
func RestoreLost(given *input.Given, out *draft.Draft, inst *fleet.Instance, ask *plan.Ask) bool {
	return snapshot.RestoreLost(given, out, inst, ask)
}

// RestoreNewest is RestoreLost for the standing request on_host_loss = "restore". It returns why it can't, if so.
func RestoreNewest(given *input.Given, inst *fleet.Instance) state.Reason {
	return snapshot.RestoreUnasked(given, inst)
}

// OfferReplica returns the sentence that says how a lost instance is started on its replica, or "" if it can't be.
func OfferReplica(given *input.Given, inst *fleet.Instance) string {
	return snapshot.OfferReplica(given, inst)
}
