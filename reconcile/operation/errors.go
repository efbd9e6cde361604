package operation

import (
	"errors"

	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
)

// These errors decide the outcome of an operation. After any other definite failure the operation is undone, and a
// create or migration is tried on another host.
var (
	// ErrImage means that the image's source is at fault, so no other host will do better.
	ErrImage = disk.ErrImage
	// ErrForeign means that an object on the host was not made by novaplan, or belongs to another cluster.
	ErrForeign = errors.New("not ours")
	// ErrAhead means that a domain's generation or a claim's epoch is higher than the record's. The record is out of
	// date, and nothing is changed until that is resolved.
	ErrAhead = errors.New("the hosts are ahead of the record")
	// ErrFrozen means that any further step could harm the guest, as when its location can't be determined. Nothing
	// more is done to it.
	ErrFrozen = errors.New("it isn't safe to go on")
	// ErrAborted means that the operation was aborted on request.
	ErrAborted = errors.New("aborted on request")
	// ErrLost means that this process no longer leads, or can't commit. The next leader continues the operation.
	ErrLost = journal.ErrLost
	// ErrInvalid means that the operation is impossible in the current state. Another host won't help.
	ErrInvalid = journal.ErrInvalid
)

// errArrived is returned by an undo that finds the guest already at the migration's destination.
var errArrived = errors.New("it has arrived")

// isUnanswered reports whether err means that the host gave no answer, so that its state is unknown.
func isUnanswered(err error) bool { return hypervisor.IsUnanswered(err) }

// isSilent reports whether err is consistent with the host being off. A host whose libvirt spoke is on.
func isSilent(err error) bool {
	return isUnanswered(err) && hypervisor.SpeakerOf(err) != hypervisor.SpeakerLibvirt
}

// isHostSpecific reports whether the operation that failed with err might succeed on another host.
func isHostSpecific(err error) bool {
	for _, final := range []error{
		ErrImage, ErrAborted, ErrAhead, ErrFrozen, ErrLost, ErrInvalid, hypervisor.ErrAborted,
	} {
		if errors.Is(err, final) {
			return false
		}
	}
	return true
}
