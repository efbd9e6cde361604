package hostwork

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/reconcile/operation/journal"
)

// The errors by which callers decide whether to undo, wait or give up.
var (
	// ErrForeign means that an object on the host was not made by novaplan, or belongs to another cluster.
	ErrForeign = errors.New("not ours")
	// ErrAhead means that a domain's generation or a claim's epoch is higher than the record's. The record is out of
	// date, and nothing is changed until that is resolved.
	ErrAhead = errors.New("the hosts are ahead of the record")
	// ErrFrozen means that any further step could harm the guest, as when its location can't be determined. Nothing
	// more is done to it.
	ErrFrozen = errors.New("it isn't safe to go on")
	// ErrAborted means that the work was aborted on request.
	ErrAborted = errors.New("aborted on request")
	// ErrLost means that this process no longer leads, or can't commit. The next leader continues the work.
	ErrLost = journal.ErrLost
	// ErrInvalid means that the work is impossible in the current state. Another host won't help.
	ErrInvalid = journal.ErrInvalid
)

// ErrOtherDisks means that a guest has other disks than the record.
var ErrOtherDisks = fmt.Errorf("%w: the guest has other disks than recorded", ErrInvalid)

// IsAnyOf reports whether err matches one of the targets.
func IsAnyOf(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// CauseOf returns the reason for which ctx has ended instead of err, which is only its effect then.
func CauseOf(ctx context.Context, err error) error {
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
