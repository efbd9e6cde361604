package history

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
)

// Thin selects the newest limit of events, which are in order. Each class of routine events gets a third of the places
// at first, and then those that the other events leave. omitted counts the events that are left out between or after
// the selected ones, and more is set if there are older ones.
func Thin(all []*state.Event, limit int) (kept []*state.Event, omitted int, more bool) {
	isKept, taken, left := make([]bool, len(all)), map[state.Routine]int{}, limit
	for _, share := range []int{(limit + 2) / 3, limit} {
		for i, e := range slices.Backward(all) {
			if left > 0 && !isKept[i] && (e.Routine == "" || taken[e.Routine] < share) {
				isKept[i], left = true, left-1
				taken[e.Routine]++
			}
		}
	}
	for i, e := range all {
		switch {
		case isKept[i]:
			kept = append(kept, e)
		case len(kept) > 0:
			omitted++
		default:
			more = true
		}
	}
	return kept, omitted, more
}
