package planner

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/snapshot"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// BackupProblem is why the next backup or scheduled snapshot of an instance would fail.
type BackupProblem = snapshot.Problem

// BackupProblems returns the known reasons why the backups of s will fail, in spec order. Plans warn of the same. seen
// must not be nil.
func BackupProblems(st state.State, s *spec.Spec, seen *observed.Fleet) []BackupProblem {
	return snapshot.Problems(st, s, seen)
}

// RestoreProblems is like BackupProblems, for what a restore of the backups would lack.
func RestoreProblems(st state.State, s *spec.Spec, seen *observed.Fleet) []BackupProblem {
	return snapshot.RestoreProblems(st, s, seen)
}

// IsBackupStreamed reports whether a backup block needs no room for its BackupCopy.
func IsBackupStreamed(b *spec.Backup) bool { return snapshot.IsStreamed(b) }

// BackupCopy returns the disks that a backup block of s has QEMU copy, and the pool that needs room for them.
func BackupCopy(s *spec.Spec, b *spec.Backup, have *state.Instance) ([]state.Disk, state.Pool) {
	return snapshot.CopyOf(s, b, have)
}
