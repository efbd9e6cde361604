package planner

import (
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/inplace"
	"github.com/novaplan/novaplan/spec"
)

// EndOfWindow returns how and when an unconfirmed resize ends by itself. end is "" if the instance has none.
func EndOfWindow(want *spec.Instance, have *state.Instance) (end spec.ResizeEnd, at time.Time) {
	return inplace.EndOfWindow(want, have)
}

// NextWindow returns the earliest time after now at which an unconfirmed resize ends by itself, or the zero time if
// there is none.
func NextWindow(st state.State, now time.Time) (next time.Time) {
	if st.Desired == nil {
		return next
	}
	for _, have := range st.Instances.All() {
		want := st.Desired.Index.Instances[have.Address]
		if have.Kept == nil || want == nil {
			continue
		}
		if _, at := inplace.EndOfWindow(want, have); at.After(now) && (next.IsZero() || at.Before(next)) {
			next = at
		}
	}
	return next
}
