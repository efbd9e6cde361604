package reconcile

import "github.com/novaplan/novaplan/planner/plan"

// blockedError is ErrBlocked with its reason.
type blockedError struct{ why plan.Message }

// Error gives the summary of the reason.
func (e blockedError) Error() string { return ErrBlocked.Error() + ": " + e.why.Summary }

// Unwrap returns ErrBlocked.
func (blockedError) Unwrap() error { return ErrBlocked }

// Blocker lets callers recognise the error without importing this package.
func (e blockedError) Blocker() plan.Message { return e.why }
