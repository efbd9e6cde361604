package drift

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Gap is a part of the applied spec that is neither reached nor under way. A Finding compares a host with the record,
// and a Gap compares the record with the spec.
type Gap struct {
	Class   GapClass
	Address spec.Address // "" if it is about no block
	Code    string       // of the planner's message, or the reason of its change
	Problem string       // a clause about Address
	Advice  []string     // the further lines of the planner's message
	Drains  spec.Address // the draining host that the guest is still on, if any
	Tries   Tries        // of an Undone change
}

// GapClass says how a plan shows a gap.
type GapClass int

// The classes of gaps.
const (
	Refused  GapClass = iota // an error
	Unplaced                 // a guest that finds no host
	Left                     // a warning that something stays other than the spec says
	Undone                   // a change that is possible, but not approved
)

// RepairOptions returns the options of a plan for the specs in force of all stacks. It leaves out the drift that is
// only reported.
func RepairOptions(s state.Settings) plan.Options {
	return plan.Options{Leave: Unrepaired(s), Unasked: true}
}

// Gaps reads the gaps from a plan that was computed from st with RepairOptions. It knows no causes of its own. Repairs
// of drift and scheduled work are no gaps, because findings and schedules show those.
func Gaps(st state.State, p *plan.Plan, tries AllTries) (all []Gap) {
	for i := range p.Errors {
		all = append(all, gapOfMessage(Refused, &p.Errors[i]))
	}
	for i := range p.Unplaced {
		all = append(all, gapOfUnplaced(&p.Unplaced[i]))
	}
	for i := range p.Warnings {
		if p.Warnings[i].Unreached {
			all = append(all, gapOfMessage(Left, &p.Warnings[i]))
		}
	}
	ops := make(map[string]*state.Operation, len(p.Operations))
	for i := range p.Operations {
		ops[p.Operations[i].ID] = &p.Operations[i]
	}
	for i := range p.Changes {
		ch := &p.Changes[i]
		if !IsUndone(ch) {
			continue
		}
		var t Tries
		if len(ch.Operations) > 0 && ops[ch.Operations[0]] != nil {
			t = tries.Of(ops[ch.Operations[0]])
		}
		all = append(all, gapOfChange(ch, t))
	}
	for i := range all {
		if in, ok := st.Instances.Get(string(all[i].Address)); ok && st.HostMode(in.Host) == spec.ModeDrain {
			all[i].Drains = in.Host
		}
	}
	return all
}

// IsUndone reports whether a line of a plan for the applied spec is work that the spec still asks for.
func IsUndone(ch *plan.Change) bool {
	return ch.Action != plan.ActContinue && ch.Action != plan.ActUpload && !ch.IsBlockEdit() &&
		KindOf(ch.Reason.Code) == Unfinished
}

func gapOfMessage(class GapClass, m *plan.Message) Gap {
	g := Gap{Class: class, Address: m.Address, Code: m.Code, Problem: m.Summary, Advice: m.Detail}
	if rest, ok := strings.CutPrefix(m.Summary, string(m.Address)+": "); ok {
		g.Problem = rest
	} else if rest, ok := strings.CutPrefix(m.Summary, string(m.Address)+" "); ok {
		g.Problem = "it " + rest
	}
	return g
}

func gapOfUnplaced(u *plan.Unplaced) Gap {
	g := Gap{Class: Unplaced, Address: u.Address, Code: u.Reason.Code, Problem: u.Reason.Message}
	if u.Reason.Code == plan.CodeNoValidHost {
		g.Problem = "no host takes it (" + u.Reason.Message + ")"
	}
	if u.Placement != nil && u.Placement.Nearest != nil && u.Address.Tenant() == "" { // Tenants see no host's load.
		g.Problem += fmt.Sprintf("; nearest: %s, %s", u.Placement.Nearest.Name, u.Placement.Nearest.Message)
	}
	return g
}

func gapOfChange(ch *plan.Change, t Tries) Gap {
	outcome := "is still to be done"
	if t.Withdrawn {
		outcome = "was cancelled"
	} else if t.N > 0 {
		outcome = "has failed: " + t.Error
	}
	return Gap{
		Class: Undone, Address: ch.Address, Code: ch.Reason.Code, Tries: t,
		Problem: fmt.Sprintf("%q (%s) %s", ch.Action, ch.Reason.Message, outcome),
	}
}

// SameGaps reports whether two lists have the same causes, whatever the figures in their texts.
func SameGaps(a, b []Gap) bool {
	return slices.EqualFunc(a, b, func(x, y Gap) bool {
		return x.Class == y.Class && x.Address == y.Address && x.Code == y.Code && x.Tries.Withdrawn == y.Tries.Withdrawn
	})
}

// HasWorkBesideBackups reports whether operations other than scheduled or released backups are open. Those go on all
// night. An Undone change is approved automatically only while there are none.
func HasWorkBesideBackups(st state.State) bool {
	for op := range st.Open() {
		if !op.IsScheduledCopy() && !op.IsReleased() {
			return true
		}
	}
	return false
}
