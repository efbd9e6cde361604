// Package overlap protects simultaneous applies from each other. They come from folders that may lack each other's
// changes, so the later one would undo the earlier one, and with -auto-approve no person sees that in the plan.
//
// Tracker lets a client find the revisions that overlapped with its own run, and Check refuses to undo them.
package overlap
