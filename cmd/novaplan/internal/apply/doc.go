// Package apply takes a plan from showing it to printing its outputs: it asks for approval, carries the plan out, and
// starts over if the plan has gone stale.
//
// Folder, SavedPlan and Recorded are the entry points, one for each source of a spec. All three lead to applier.run.
// Commands that approve plans themselves, such as watch, use Submit and print its Outcome.
package apply
