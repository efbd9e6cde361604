package planner

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/finish"
	"github.com/novaplan/novaplan/planner/plan"
)

// Covers reports whether p, which was computed from st, does what the plan did that the user approved.
func (a Approval) Covers(st state.State, p *plan.Plan) bool {
	return p.Base == a.Base && finish.HasDigest(st, p, &a.Options, a.Digest)
}
