package journal

import "errors"

// The packages that do the work of steps return these errors, which decide the outcome of an operation.
var (
	// ErrLost means that this process no longer leads, or can't commit. The next leader continues the operation.
	ErrLost = errors.New("the record can't be written")
	// ErrInvalid means that the operation is impossible in the current state. Another host won't help.
	ErrInvalid = errors.New("can't be done")
)
