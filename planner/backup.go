package planner

import (
	"iter"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/backup"
	"github.com/novaplan/novaplan/planner/internal/restore"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// BackupProblem is why the next backup or scheduled snapshot of an instance would fail.
type BackupProblem = backup.Problem

// BackupProblems returns the known reasons why the backups of s will fail, in spec order. Plans warn of the same. seen
// must not be nil.
func BackupProblems(st state.State, s *spec.Spec, seen *observed.Fleet) []BackupProblem {
	return backup.Problems(st, s, seen)
}

// RestoreProblems is like BackupProblems, for what a restore of the backups would lack.
func RestoreProblems(st state.State, s *spec.Spec, seen *observed.Fleet) []BackupProblem {
	return restore.Problems(st, s, seen)
}

// IsBackupStreamed reports whether a backup block needs no room for its BackupCopy.
func IsBackupStreamed(b *spec.Backup) bool { return backup.IsStreamed(b) }

// BackupCopy returns the disks that a backup block of s has QEMU copy, and the pool that needs room for them.
func BackupCopy(s *spec.Spec, b *spec.Backup, have *state.Instance) ([]state.Disk, state.Pool) {
	return backup.CopyOf(s, b, have)
}

// NextBackup returns the earliest time after now at which a backup becomes due, or the zero time if there is none.
func NextBackup(st state.State, now time.Time) time.Time { return backup.NextBackup(st, now) }

// BackupTurn says when something with a backup block is backed up.
type BackupTurn = backup.Turn

// BackupTurns yields the turn of everything that exists and has a backup block in the applied spec.
func BackupTurns(st state.State) iter.Seq[BackupTurn] { return backup.Turns(st) }
