package operation

import "context"

// Step is one idempotent part of an operation.
type Step struct {
	Name string
	Does string // one sentence for the documentation
	// Record commits what it sees on the hosts, and changes nothing there. It runs before Is, and may be nil.
	Record func(context.Context, *Runner) error
	// Is reports whether the step's effect is already present. If Is is nil, Do runs unless the step was committed.
	Is func(context.Context, *Runner) (bool, error)
	// Do produces the effect.
	Do func(context.Context, *Runner) error
	// Undo reverses the effect and verifies that it is gone. It must succeed if there is nothing to reverse. It may be
	// nil.
	Undo func(context.Context, *Runner) error
	// Committed steps are recorded before the next one begins.
	Committed bool
	// Final steps are the point of no return: once done, the operation is finished, never undone.
	Final bool
	// Tidies marks a step after the final one that removes replaced files or their labels; see tryWithoutOldSide.
	Tidies bool
}
