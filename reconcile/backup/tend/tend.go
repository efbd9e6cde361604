// Package tend looks after backups that exist: it scans stores, verifies backups, copies them off site, and deletes
// them. It needs no guest and no operation. Begin at [Tender], and see DESIGN.md in package backup for the rules.
package tend

import (
	"context"
	"io"
	"log/slog"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
)

// Record is the replicated record.
type Record interface {
	State() state.State
	CommitBackups(ctx context.Context, news *state.BackupNews) error
	// CommitStep commits a step of the operation.
	CommitStep(ctx context.Context, step string) error
	// StepsWith returns the rest of each of its steps that has a prefix, oldest first.
	StepsWith(prefixes ...string) []string
	// CheckLeader fails if this process may no longer change a store.
	CheckLeader() error
	// MarkPruning commits that the deletion of a backup's files begins, and IsPruning reports whether it did.
	MarkPruning(ctx context.Context, id string) error
	IsPruning(id string) bool
	// IsBeingPruned is IsPruning for any operation that is open.
	IsBeingPruned(id string) bool
}

// Stores gives access to the places that keep backups.
type Stores interface {
	// Open returns a store that encrypts and decrypts if where has a key. With write, it may create a folder.
	Open(ctx context.Context, where state.BackupStore, write bool) (backup.Store, error)
	// Access returns the keys of the applied spec.
	Access() backup.Access
	// Bandwidth returns the bytes a second that an off-site copy may send, or 0 for no limit.
	Bandwidth() int64
}

// Supervisor follows the work, and can end it.
type Supervisor interface {
	// Warn tells the user of a problem that doesn't make the work fail.
	Warn(message string)
	// Announce reports the start of an activity. It returns an error instead if the work is to end.
	Announce(activity string) error
	// Meter returns a writer that reports the bytes written to it as the progress of an activity, beyond done.
	Meter(activity string, done, total int64) io.Writer
	// IsInterruption reports whether an error ends the work for now, and says nothing about a store.
	IsInterruption(err error) bool
}

// Tender looks after backups. Each of its tasks can be repeated after an interruption.
type Tender struct {
	Record     Record
	Stores     Stores
	Supervisor Supervisor
	Log        *slog.Logger
	// CopyTo is the bucket for off-site copies, or the zero value.
	CopyTo state.BackupStore
	// ErrInvalid is wrapped in the error for a request that is impossible, however often it is repeated.
	ErrInvalid error
}
