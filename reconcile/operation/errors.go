package operation

import (
	"errors"

	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// These errors decide the outcome of an operation. After any other definite failure the operation is undone, and a
// create or migration is tried on another host.
var (
	// ErrImage means that the image's source is at fault, so no other host will do better.
	ErrImage = disk.ErrImage

	// Package hostwork explains these.

	ErrForeign = hostwork.ErrForeign
	ErrAhead   = hostwork.ErrAhead
	ErrFrozen  = hostwork.ErrFrozen
	ErrAborted = hostwork.ErrAborted
	ErrLost    = hostwork.ErrLost
	ErrInvalid = hostwork.ErrInvalid
)

// errArrived is returned by an undo that finds the guest already at the migration's destination.
var errArrived = errors.New("it has arrived")

// errNoDomain means that the instance's own host answers, and lacks its domain.
var errNoDomain = errors.New("has no domain")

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

func isAnyOf(err error, targets ...error) bool { return hostwork.IsAnyOf(err, targets...) }
