// Package relocate finds other hosts for existing instances: evacuations, misplaced instances, affinity groups, drains
// and resizes. Each move is first tried in the future fleet, where it can be undone, and only then added to the draft.
// Begin at [Run].
package relocate
