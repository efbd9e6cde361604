package state

import (
	"slices"
	"strings"
	"time"
)

// Operations commit as steps what they find out about files that the record has no entry for.
const (
	stepLockedPrefix = "locked "
	// StepDamagedCopyPrefix, followed by an ID, says that a restore has found the copy in its job's store damaged.
	StepDamagedCopyPrefix = "damaged copy "
)

// StepLocked returns the step by which a scan notes when the newest of the backups that no key opens was made.
func StepLocked(ids []string) string {
	newest := ""
	for _, id := range ids {
		if parts := strings.Split(id, "-"); len(parts) > 2 {
			if _, err := time.Parse(backupIDTime, parts[len(parts)-2]); err == nil {
				newest = max(newest, parts[len(parts)-2])
			}
		}
	}
	return stepLockedPrefix + newest
}

// lockedAt returns the time in the operation's last StepLocked, or the zero time.
func (o *Operation) lockedAt() (at time.Time) {
	for _, step := range o.Steps {
		if text, ok := strings.CutPrefix(step, stepLockedPrefix); ok {
			at, _ = time.Parse(backupIDTime, text) // Without a time, no backup is known to be newer than another.
		}
	}
	return at
}

// NewestLocked returns the time of the newest backup that the last scan of a store has left out for lack of a key, or
// the zero time. It considers the stores that isMeant accepts.
func (st State) NewestLocked(isMeant func(BackupStore) bool) (newest time.Time) {
	var scans []*Operation
	for _, op := range st.Operations.All() {
		if op.Action == TendBackups && op.Kind == ScanBackups && op.Backup != nil && isMeant(op.Backup.Store) {
			scans = append(scans, op)
		}
	}
	for _, scan := range scans {
		supersedes := func(later *Operation) bool {
			return later.Phase == Done && later.Approved.After(scan.Approved) &&
				later.Backup.Store.Same(scan.Backup.Store)
		}
		if at := scan.lockedAt(); at.After(newest) && !slices.ContainsFunc(scans, supersedes) {
			newest = at
		}
	}
	return newest
}

// HadDamagedCopy reports whether a restore that the record still has found the copy of a backup in a store damaged.
func (st State) HadDamagedCopy(id string, store BackupStore) bool {
	step := StepDamagedCopyPrefix + id
	for _, op := range st.Operations.All() {
		if op.Backup != nil && op.hasStep(step) && op.Backup.Store.Same(store) {
			return true
		}
	}
	return false
}
