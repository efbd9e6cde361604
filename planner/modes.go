package planner

import (
	"cmp"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// A host's mode is edited because of something that is happening to that machine. Such an edit therefore goes ahead of
// a plan that awaits approval, even of one above the cap. If it can't, the plan's reasons say so.

// modeNouns names the change to each mode.
var modeNouns = map[spec.Mode]string{
	spec.ModeActive: "return to service", spec.ModeCordon: "cordon", spec.ModeDrain: "drain",
	spec.ModeFenced: "fencing",
}

// ModeChange is the edit of a host's mode.
type ModeChange struct {
	Host spec.Address
	Noun string // such as "drain"
}

func modeChanges(p *plan.Plan) (all []ModeChange) {
	for i := range p.Changes {
		ch := &p.Changes[i]
		for _, a := range ch.Attributes {
			old, mode := cmp.Or(spec.Mode(a.Old), spec.ModeActive), cmp.Or(spec.Mode(a.New), spec.ModeActive)
			if a.Name == "mode" && ch.Address.Kind() == "host" && ch.Reason.Code == plan.ReasonStateChanged && old != mode {
				all = append(all, ModeChange{ch.Address, modeNouns[mode]})
			}
		}
	}
	return all
}

// FindModesAhead looks for the hosts whose new modes need no approval without the rest of a plan, and reports whether
// there are any. planFor returns the plan with some hosts as Options.Target, or nil if it fails. If the result is true,
// the plan from its last call is the one to approve.
func FindModesAhead(whole *plan.Plan, policy Policy, planFor func(hosts []spec.Address) *plan.Plan) bool {
	var hosts []spec.Address
	for _, m := range modeChanges(whole) {
		hosts = append(hosts, m.Host)
	}
	for last := 0; len(hosts) > 0 && len(hosts) != last && policy.Auto != AutoNone; {
		part := planFor(slices.Clone(hosts))
		if part == nil {
			return false
		}
		if Judge(part, policy).Auto {
			return true
		}
		objected := map[spec.Address]bool{}
		for i := range part.Changes {
			if ch := &part.Changes[i]; needsApproval(ch) || ch.Address.Kind() == "instance" && countsAgainstCap(ch) {
				objected[ch.Address], objected[ch.From] = true, true
			}
		}
		last = len(hosts)
		hosts = slices.DeleteFunc(hosts, func(a spec.Address) bool { return objected[a] })
	}
	return false
}

// heldSuffix ends a clause of DescribeHeldModes. Such clauses are stored with pending plans, so it must not change.
const heldSuffix = " can't go ahead by itself"

// DescribeHeldModes returns a clause for each edit of a mode in a plan that awaits approval, for Submitted.Why.
func DescribeHeldModes(p *plan.Plan) (clauses []string) {
	for _, m := range modeChanges(p) {
		clauses = append(clauses, "the "+m.Noun+" of "+string(m.Host)+heldSuffix)
	}
	return clauses
}

// ParseHeldMode reads a clause of DescribeHeldModes. ok is false for any other.
func ParseHeldMode(clause string) (_ ModeChange, ok bool) {
	subject, ok := strings.CutSuffix(clause, heldSuffix)
	noun, host, _ := strings.Cut(strings.TrimPrefix(subject, "the "), " of ")
	return ModeChange{spec.Address(host), noun}, ok
}
