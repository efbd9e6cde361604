package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// The errors that callers decide on. state.ErrNewer and state.ErrCorrupt come through as well.
var (
	ErrNoRecord  = errors.New("there is no record")               // the folder is absent, or empty
	ErrClosed    = errors.New("the record is closed")             // Close was called
	ErrNotLeader = error(elsewhere{"another member leads", true}) // the outcome of a proposal may be unknown
	ErrDisk      = errors.New("the disk under the record failed") // nothing acknowledged is lost
	// with ErrDisk: while logging; alone: nothing was begun
	ErrDiskFull = errors.New("the disk under the record is full")
	ErrReadOnly = errors.New("the record's folder is read-only")        // ReadOnly still works
	ErrMode     = errors.New("the record is of another mode")           // real or sim
	ErrUnmarked = errors.New("the folder could not be marked as moved") // it goes on: what was saved must not
	ErrLevel    = error(tooOld{})                                       // upgrade all members first
	ErrTooLarge = errors.New("the command is too large for the log")    // use chunks
	// its error also is ErrNotLeader, and says what is missing
	ErrNoLeader = error(elsewhere{"the cluster has no leader", false})
	ErrMember   = errors.New("the folder is somebody else's") // embedded, or of another member
	ErrRemoved  = errors.New("this member was removed from its cluster by an operator")
	ErrRefused  = errors.New("the cluster does not let this member in") // its error says why
)

// elsewhere is an error that another member, or a later try, may not run into.
type elsewhere struct {
	text  string
	known bool
}

// Error says what it is.
func (e elsewhere) Error() string { return e.text }

// LeaderKnown reports whether there is another leader to ask; else nobody leads now.
func (e elsewhere) LeaderKnown() bool { return e.known }

// tooOld is an error that goes away when all members are of this version.
type tooOld struct{}

// Error says what it is.
func (tooOld) Error() string { return "not every member knows what this needs" }

// MemberTooOld is how others tell it from their own ones.
func (tooOld) MemberTooOld() bool { return true }

// leaderless is ErrNoLeader and ErrNotLeader with what is missing.
type leaderless struct{ missing string }

// Error says what is missing.
func (e *leaderless) Error() string { return fmt.Sprintf("%v: %s", ErrNoLeader, e.missing) }

// Unwrap lets callers decide on either.
func (e *leaderless) Unwrap() []error { return []error{ErrNoLeader, ErrNotLeader} }

// MovedError says that the record of a folder went on elsewhere.
type MovedError struct {
	Dir      string
	Endpoint string // of the servers that have it
}

// Error names the servers.
func (e *MovedError) Error() string {
	return fmt.Sprintf("the record in %s moved to the servers at %s: set NOVAPLAN_ADDR=%s",
		e.Dir, e.Endpoint, e.Endpoint)
}

// LockedError says who has the record open.
type LockedError struct {
	Dir string
	PID int // 0 when it could not be read
}

// Error names the process.
func (e *LockedError) Error() string {
	if e.PID == 0 {
		return fmt.Sprintf("%s is in use by another novaplan", e.Dir)
	}
	return fmt.Sprintf("%s is in use by another novaplan, process %d", e.Dir, e.PID)
}

// removed adds what a person can do.
func removed(dir folder) error {
	return fmt.Errorf("%s: %w: disable its service; or have it let in again as a new member: move raft, "+
		"version and %s out of that folder, and start it",
		dir, ErrRemoved, filepath.Base(dir.identityPath()))
}

// damaged adds what a person can do. A member's record is its cluster's: the others have it, and an old copy of it or a
// new one put in its place would be a second one.
func damaged(dir string, err error) error {
	if _, absent := os.Stat(folder(dir).identityPath()); absent == nil {
		return fmt.Errorf("%s: %w; move that folder away and start this member again: "+
			"the others let it in as a newcomer and send it the record "+
			"(put no old copy of the folder back). When most members are lost at once, "+
			"see peers.json in docs/server.md", dir, err)
	}
	return fmt.Errorf("%s: %w; put a backup of that folder back, or remove raft and version in it and run 'novaplan "+
		"takeover', which rebuilds the record from the hosts", dir, err)
}
