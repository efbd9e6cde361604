package schedule

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// planWork limits all searches of one plan together.
const planWork = 8 * placement.SearchWork

// RoomGaveUp is the sentence for a placement.Solution that is CutShort.
const RoomGaveUp = "The search for guests to move aside gave up at its limit of work, so there may be a way: " +
	"a migration or `novaplan rebalance` may open it."

// CodeOfAdvice returns the code of a warning with the advice of a search for room.
func CodeOfAdvice(advice string) string {
	if advice == RoomGaveUp {
		return plan.CodeSearchLimit
	}
	return plan.CodeMakeRoom
}

// Budget returns the budget for one more search of the plan.
func (pk *Picker) Budget() *placement.Budget { return pk.budget.Part(placement.SearchWork) }

// Search is Choose for requests that must all find a host.
func (pk *Picker) Search(rs []*placement.Request) placement.Solution {
	found := pk.Index.Search(rs, pk.Budget())
	if found.Outcome == placement.Found ||
		!slices.ContainsFunc(rs, func(q *placement.Request) bool { return len(q.Tried) > 0 }) {
		return found
	}
	for _, q := range rs {
		q.Tried = nil
	}
	return pk.Index.Search(rs, pk.Budget())
}

// DescribeFailure says why a search has found no hosts. The fleet must be as it was for the search. The result has the
// code CodeNotTogether only if that is proven.
func (pk *Picker) DescribeFailure(rs []*placement.Request, found placement.Solution) plan.Message {
	m := plan.Message{Code: plan.CodeNotTogether, Address: rs[0].Instance}
	switch {
	case found.Outcome == placement.GaveUp:
		m.Code, m.Summary = plan.CodeSearchLimit,
			fmt.Sprintf("no placement of all %d instances was found within %d steps, but there may be one",
				len(rs), found.Steps)
	case len(found.Homeless) > 0:
		m.Summary = pk.DescribeHomeless(rs[found.Homeless[0]])
		if more := len(found.Homeless) - 1; more > 0 {
			m.Summary += fmt.Sprintf("; neither %s %d more", phrase.Plural(more, "does", "do"), more)
		}
	case pk.given.IsTenant(): // The figures would show the load of the hosts.
		m.Summary = fmt.Sprintf("the %d instances don't fit together in any way", len(rs))
	default:
		conflict := pk.Index.FindConflict(rs, pk.Budget().Part(placement.SearchWork/2))
		names := make([]string, len(conflict.Requests))
		for k, at := range conflict.Requests {
			names[k] = string(rs[at].Instance)
		}
		m.Summary = fmt.Sprintf("%d instances (%s) %s", len(names), phrase.List(names, 4), conflict.Why)
		if len(conflict.Filters) > 0 {
			m.Summary += "; the rules in conflict: " + strings.Join(conflict.Filters, ", ")
		}
	}
	return m
}

// DescribeHomeless says why no open host takes a request.
func (pk *Picker) DescribeHomeless(q *placement.Request) string {
	if q.FailsOver {
		return string(q.Instance) + " " + pk.DescribeFailover(q)
	}
	alone := *q
	alone.SameHost = slices.DeleteFunc(slices.Clone(q.SameHost), func(a spec.Address) bool {
		return len(pk.future.Places(a)) == 0
	})
	for _, h := range pk.future.Hosts {
		if !h.IsOpen() {
			alone.Tried = append(slices.Clip(alone.Tried), h.Address)
		}
	}
	text := string(q.Instance) + " fits on no other host"
	if n := pk.given.Scheduler.Best(pk.future, &alone).Nearest; n != nil && n.Filter != "retry" {
		text += fmt.Sprintf(" (nearest: %s, %s)", n.Name, n.Message)
	}
	return text
}
