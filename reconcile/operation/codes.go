package operation

import "errors"

// Remedy identifies what a parked operation waits for. A freeze needs none, because package resolve ends them all.
type Remedy string

const (
	// ResumeGuest asks to resume a guest that somebody has suspended.
	ResumeGuest Remedy = "resume_guest"
	// ReviveHost asks to bring back a host that may have the newest disks.
	ReviveHost Remedy = "revive_host"
	// DeclareGone asks to declare a host gone, unless it comes back.
	DeclareGone Remedy = "declare_gone"
)

// remedyError is an error whose message names a remedy.
type remedyError struct {
	error
	remedy Remedy
}

func (e remedyError) Unwrap() error { return e.error }

// withRemedy marks an error whose message names the remedy.
func withRemedy(remedy Remedy, err error) error { return remedyError{err, remedy} }

// RemedyOf returns the remedy that an error is marked with, or "".
func RemedyOf(err error) Remedy {
	marked, _ := errors.AsType[remedyError](err)
	return marked.remedy
}

// These are the values of the attribute "code", by which a program can recognise a line of the log.
const (
	// LogEndsObserved has the attributes "source", "destination" and "landed" of a migration.
	LogEndsObserved = "ends_observed"
	// LogCopyLeft has the attribute "path" of a copy that is left for the operator to delete.
	LogCopyLeft = "copy_left"
)
