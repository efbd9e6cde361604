package drift

import (
	"cmp"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
)

// Status lists the drift in a fleet and how it is being handled.
type Status struct {
	At time.Time
	// CutOff explains why the controller assumes that it is itself cut off, and therefore does nothing. It is normally
	// "".
	CutOff string
	// Waits explains why possible repairs are postponed, one clause per reason.
	Waits   []string
	Reports []Report // in order of kind and address
	// Gaps are those of the last plan. HasPlan is false until there was one.
	Gaps    []Gap
	HasPlan bool
}

// Report is a difference that has lasted long enough to be shown.
type Report struct {
	Finding
	Since  time.Time
	Policy state.DriftPolicy
	Tries  Tries
	// HeldUntil is set while the repair waits for a host that has only just come back.
	HeldUntil time.Time
}

// rank returns the position of a kind in the order of display.
func rank(kind Kind) int {
	for i := range kinds {
		if kinds[i].kind == kind {
			return i
		}
	}
	return len(kinds)
}

// Compare orders reports by Kind, Address and What.
func Compare(a, b Report) int {
	return cmp.Or(rank(a.Kind)-rank(b.Kind), strings.Compare(string(a.Address), string(b.Address)),
		strings.Compare(a.What, b.What))
}
