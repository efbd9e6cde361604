package finish

import (
	"fmt"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/estimate"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
)

// quickComparison is the longest that a comparison may delay a move unless it is overdue.
const quickComparison = 2 * time.Minute

// planComparison decides whether a move onto a replica compares that with the disks first, and tells so in its line,
// which may be nil. A move that makes room for the guests of a dead host takes only a quick one.
func planComparison(given *input.Given, p *plan.Plan, op *state.Operation, line *plan.Change) {
	st := given.State
	in, ok := st.Instances.Get(string(op.Instance))
	if !op.MovesOntoReplica() || !ok || st.ReplicaOf(in) == nil ||
		st.ReplicaOf(in).Copy == nil {
		return
	}
	compared, takes := st.ReplicaOf(in).Copy.ComparedAt(), estimate.Comparison(st, given.Observed, in)
	last := "was never compared"
	if !compared.IsZero() {
		last = "was last compared on " + phrase.Time(compared)
	}
	isSkipped := given.Options.NoCompare || given.Options.Roll != nil && st.Roll != nil && st.Roll.NoCompare
	want := given.Index.Instances[op.Instance]
	isOverdue := want != nil && state.IsComparisonOverdue(compared, want.Replica.ComparePeriod(), given.Now)
	op.Compares = !isSkipped && (takes <= quickComparison || isOverdue && !given.IsEvacuation())
	if op.Compares && takes > quickComparison {
		p.Warnings = append(p.Warnings, plan.Message{Code: plan.CodeLongComparison, Address: op.Instance, Source: want.Source,
			Summary: fmt.Sprintf("the replica of %s %s, so its move compares it first, for about %s", op.Instance, last,
				phrase.Seconds(takes.Seconds())),
			Detail: []string{"The guest runs on meanwhile. With -no-compare it moves at once, and trusts the replica."}})
	}
	switch {
	case line == nil:
	case op.Compares:
		line.Details = append(line.Details, "the replica is compared first, for about "+phrase.Seconds(takes.Seconds()))
	default:
		line.Details = append(line.Details, "the replica "+last)
	}
	if rewrite := estimate.Rewrite(st, given.Observed, in, op.To); line != nil && op.Kind == state.Live && rewrite > 0 {
		line.Details = append(line.Details, "under AppArmor the new host then rewrites its disks, for about "+
			phrase.Seconds(rewrite.Seconds()))
	}
}
