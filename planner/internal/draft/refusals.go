package draft

import (
	"slices"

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
