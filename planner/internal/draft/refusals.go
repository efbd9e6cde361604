package draft

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// refusalCodes are the codes of errors that persist until the spec is edited.
var refusalCodes = []string{
	plan.CodeUnsupported, plan.CodeLocked, plan.CodePreventDestroy, plan.CodeSmallerDisk, plan.CodeFlavorTooSmall,
	plan.CodeVolume, plan.CodeLikelyRename,
	plan.CodeListShifted,
	plan.CodeMovedTwice, plan.CodeAddressTaken, plan.CodeWhichNIC,
}

// RefuseWithheld adds an error and returns true if a subject's job would do half a handover; see Given.Withheld.
func (d *Draft) RefuseWithheld(a spec.Address) bool {
	m, withheld := d.given.Withheld[a]
	if withheld {
		d.Fail(m)
	}
	return withheld
}

// DescribeUnplaced returns a sentence about an instance that has no host, or "". An error that names such an instance
// must give the reason, because a printed plan then doesn't list it again.
func (d *Draft) DescribeUnplaced(a spec.Address) string {
	for _, u := range d.Unplaced {
		if u.Address == a {
			return fmt.Sprintf("%s finds no host (%s); %s says more.", a, u.Reason.Message,
				advise.Command("explain %s", a))
		}
	}
	return ""
}

// refusalIndex finds refusals by block. It catches up with Draft.Errors on each use.
type refusalIndex struct {
	byBlock map[spec.Address]spec.Address
	indexed int // how many errors it covers
}

// RefusedIn returns the first element of a block whose change was refused, or "".
func (d *Draft) RefusedIn(block spec.Address) spec.Address {
	if d.refusals.byBlock == nil {
		d.refusals.byBlock = map[spec.Address]spec.Address{}
	}
	for ; d.refusals.indexed < len(d.Errors); d.refusals.indexed++ {
		m := &d.Errors[d.refusals.indexed]
		if at := m.Address.Block(); slices.Contains(refusalCodes, m.Code) && d.refusals.byBlock[at] == "" {
			d.refusals.byBlock[at] = m.Address
		}
	}
	return d.refusals.byBlock[block]
}
