package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/novaplan/novaplan/internal/advise"
)

// Sentinel errors of this package. Its functions also return state.ErrNewer and state.ErrCorrupt.
var (
	ErrNoRecord  = errors.New("there is no record")                     // the folder is absent, or empty
	ErrClosed    = errors.New("the record is closed")                   // Close was called
	ErrNotLeader = error(leadershipError{"another member leads", true}) // the outcome of a proposal may be unknown
	ErrDisk      = errors.New("the disk under the record failed")       // nothing acknowledged is lost
	// ErrDiskFull comes with ErrDisk if a log write failed, and alone if no write was attempted.
	ErrDiskFull = errors.New("the disk under the record is full")
	ErrReadOnly = errors.New("the record's folder is read-only") // ReadOnly still works
	ErrMode     = errors.New("the record is of another mode")    // real or sim
	// the folder stays in use; delete the archive
	ErrMoveNotMarked = errors.New("the folder could not be marked as moved")
	ErrTooLarge      = error(sizeError{}) // use chunks
	// ErrNoLeader is returned in an error that also matches ErrNotLeader and names the missing members.
	ErrNoLeader   = error(leadershipError{"the cluster has no leader", false})
	ErrWrongOwner = errors.New("the folder has another owner") // embedded, or of another member
	ErrRemoved    = errors.New("this member was removed from its cluster by an operator")
	ErrCannotLead = errors.New("this member was elected, but can't write to the record")
	ErrRefused    = errors.New("the cluster does not let this member in") // wrapped with the reason
)

// leadershipError is an error that a retry, later or on another member, may avoid.
type leadershipError struct {
	text        string
	leaderKnown bool
}

// Error implements error.
func (e leadershipError) Error() string { return e.text }

// LeaderKnown reports whether there is another leader to ask.
func (e leadershipError) LeaderKnown() bool { return e.leaderKnown }

// sizeError is the error for a command that no log entry can hold.
type sizeError struct{}

// Error implements error.
func (sizeError) Error() string { return "the command is too large for the log" }

// TooLarge lets other packages recognize the error without importing this one.
func (sizeError) TooLarge() bool { return true }

// noLeaderError explains why no leader can be elected.
type noLeaderError struct{ reason string }

// Error includes the explanation.
func (e *noLeaderError) Error() string { return fmt.Sprintf("%v: %s", ErrNoLeader, e.reason) }

// Unwrap makes the error match both ErrNoLeader and ErrNotLeader.
func (e *noLeaderError) Unwrap() []error { return []error{ErrNoLeader, ErrNotLeader} }

// MovedError means that a folder's record was moved to servers.
type MovedError struct {
	Dir      string
	Endpoint string // of the servers that have it
}

// Error names the servers.
func (e *MovedError) Error() string {
	first, _, _ := strings.Cut(e.Endpoint, ",")
	advice := "run " + advise.Command("login -addr %s", first) + ", or name them with -addr"
	if !strings.Contains(first, "://") && strings.ContainsAny(first, `/\`) { // A socket needs no login.
		advice = "set NOVAPLAN_ADDR=" + advise.Quote(e.Endpoint)
	}
	return fmt.Sprintf("the record in %s moved to the servers at %s: %s", e.Dir, e.Endpoint, advice)
}

// LockedError means that another process has the record open.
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

// explainRemoval returns ErrRemoved with instructions for the operator.
func explainRemoval(dir folder) error {
	return fmt.Errorf("%s: %w: disable its service; or have it let in again as a new member: move raft, "+
		"version and %s out of that folder, and start it",
		dir, ErrRemoved, filepath.Base(dir.identityPath()))
}

// explainDamage adds recovery instructions to err. A member must get the record from its cluster, because an old copy
// or a new record in its folder would compete with the cluster's.
func explainDamage(dir string, err error) error {
	if _, absent := os.Stat(folder(dir).identityPath()); absent == nil {
		return fmt.Errorf("%s: %w; move that folder away and start this member again: "+
			"the others let it in as a newcomer and send it the record "+
			"(put no old copy of the folder back). When most members are lost at once, "+
			"see peers.json in docs/trouble/lost-record.md", dir, err)
	}
	return fmt.Errorf("%s: %w; put a copy of that folder back, or remove raft and version in it and run 'novaplan "+
		"takeover', which rebuilds the record from the hosts", dir, err)
}
