// Package backup plans backups: those that are due ([PlanDue]), those that a command requests ([OnRequest],
// [VolumeOnRequest]), and the commands that verify, delete and look for them ([TendOnRequest]). It also says when each
// is due ([Turns]), and why one would fail ([Problems]). A backup block without a place gets snapshots instead, on the
// same schedule. reconcile/backup/DESIGN.md shows where a backup goes from here.
package backup
