package state

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// gaveWay begins the reason with which the record cancels a backup for urgent work on its guest.
const gaveWay = "it gave way"

// reasonRebalance is plan.ReasonRebalance.
const reasonRebalance = "rebalance"

// GaveWay reports whether a backup was cancelled for urgent work. That is no failure, and no decision of a user.
func (o *Operation) GaveWay() bool { return strings.HasPrefix(o.CancelReason, gaveWay) }

// isUrgent reports whether an operation brings a guest up, down or away, and so should not wait hours for a backup.
func (o *Operation) isUrgent() bool {
	switch o.Action {
	case StartUp, Stop, Reboot, Resume, RecreateDomain, Rescue:
		return true
	case Migrate:
		return o.Reason.Code != reasonRebalance
	case RebuildOrRestore:
		return o.IsRestore() || o.Recovery != nil
	}
	return false
}

// GivesWay reports whether the approval of work cancels a backup of the same guest. A scheduled backup gives way to all
// urgent work, and one that a tenant has asked for to migrations. One that another operation waits for never does.
func (st State) GivesWay(backup, work *Operation) bool {
	switch {
	case st.Level < levelDrift, !backup.ReadsForBackup(), backup.Instance != work.Instance, !work.isUrgent(),
		st.hasDependents(backup.ID):
		return false
	}
	return backup.IsScheduledCopy() || backup.Owner() != "" && work.Action == Migrate
}

// makeWay cancels the earlier backups that give way to newly approved operations.
func (t *transition) makeWay(approved []Operation) {
	if t.Level < levelDrift || t.index.open == len(approved) {
		return
	}
	var backups []*Operation
	for op := range t.Open() {
		if op.ReadsForBackup() && op.CancelReason == "" {
			backups = append(backups, op)
		}
	}
	for _, backup := range backups {
		at := slices.IndexFunc(approved, func(work Operation) bool { return t.GivesWay(backup, &work) })
		if at < 0 || slices.ContainsFunc(approved, func(op Operation) bool { return op.ID == backup.ID }) {
			continue
		}
		next := *backup
		next.CancelReason = fmt.Sprintf("%s to operation %s (%s)", gaveWay, approved[at].ID, approved[at].Intent())
		if backup.IsScheduledCopy() {
			next.CancelReason += ", and is made again afterwards"
		}
		t.setOperation(&next)
		t.withdrawOperation(next.ID, next.CancelReason)
	}
}

// WhyBackupWaits returns why a pending operation on backups has not begun, or "" for any other operation.
func (st State) WhyBackupWaits(op *Operation) string {
	if op.Phase != Pending || op.Backup == nil && !op.isBackupOrScheduledSnapshot() {
		return ""
	}
	t := transition{State: st}
	for _, check := range []func(*Operation) *Refusal{
		t.checkDependencies, t.checkStoring, t.checkBackupLimit, t.checkBackupJob,
	} {
		if refused := check(op); refused != nil {
			return refused.Message
		}
	}
	if op.SharesFleetsTurns() {
		return fmt.Sprintf("the fleet makes at most %d at once",
			st.Whole().Backup.WithDefaults().ParallelTotal)
	}
	return ""
}

// SharesFleetsTurns reports whether a backup counts against parallel_total. All do but those that the operators of the
// host stack ask for.
func (o *Operation) SharesFleetsTurns() bool {
	return o.ReadsForBackup() && (o.IsScheduledCopy() || o.Owner() != "")
}

// BackupHost returns the host against whose limit of backups an operation counts, or "" if it reads for none.
func (st State) BackupHost(op *Operation) spec.Address {
	if !op.ReadsForBackup() {
		return ""
	}
	if in, ok := st.Instances.Get(string(op.Instance)); ok {
		return in.Host
	}
	return op.From
}

// StreamsToBucket reports whether an operation is a backup that reads its disks only as fast as a bucket takes them.
// Such backups have turns of their own, on each host and in the fleet, so that a slow uplink holds up no others.
func (st State) StreamsToBucket(op *Operation) bool {
	return st.Level >= levelDrift && op.IsBackup() && op.Backup != nil && op.Backup.Store.Bucket != ""
}

// checkBackupLimit limits the backups that read disks on each host. As many again may be storing what they have read,
// but no more, because their temporary files would fill the host.
func (t *transition) checkBackupLimit(op *Operation) *Refusal {
	host := t.BackupHost(op)
	if host == "" {
		return nil
	}
	limits := t.Whole().Backup.WithDefaults()
	if op.IsBackup() && op.Backup.Store.InPool() && op.SharesFleetsTurns() && t.IsPoolWritingFull(limits) {
		return refuse(LimitReached, "%d backups are being written into pools", limits.ParallelTotal)
	}
	running, storing, most := 0, 0, limits.ParallelPerHost
	for _, other := range t.Running() {
		if t.StreamsToBucket(other) != t.StreamsToBucket(op) {
			continue
		}
		if other.IsStoring() && other.From == host {
			storing++
		}
		if t.BackupHost(other) != host {
			continue
		}
		if running++; most == 1 && (op.Owner() == "" || op.Owner() == other.Owner() || t.Level < levelDrift) {
			return refuse(LimitReached, "%s is being copied, and %s does that one at a time", other.Subject(), host)
		}
	}
	if running >= most {
		return refuse(LimitReached, "%d backups are under way on %s, the most is %d", running, host, most)
	}
	if running+storing >= 2*most {
		return refuse(LimitReached, "%s has yet to store %d backups that it has read", host, storing)
	}
	return nil
}

// FailedBackups returns the last failed backup of each guest or volume that hasn't been backed up since, whoever has
// asked for it. The record keeps those operations.
func (st State) FailedBackups() map[spec.Address]*Operation {
	failed, succeeded := map[spec.Address]*Operation{}, map[spec.Address]time.Time{}
	for _, op := range st.Operations.All() {
		if op.Phase == Done && op.IsBackup() && op.Ended.After(succeeded[op.BackedUp()]) {
			succeeded[op.BackedUp()] = op.Ended // Its backup may have been deleted since.
		}
		if op.Phase != Failed || !op.IsBackup() {
			continue
		}
		a := op.BackedUp()
		have, exists := st.BackupSubject(a)
		if last := failed[a]; !exists || op.Ended.Before(have.CreatedAt) || last != nil && !op.Ended.After(last.Ended) {
			continue
		}
		if all := st.BackupsOf(have.UUID); len(all) == 0 || op.Ended.After(all[0].At) {
			failed[a] = op
		}
	}
	maps.DeleteFunc(failed, func(a spec.Address, op *Operation) bool { return succeeded[a].After(op.Ended) })
	return failed
}
