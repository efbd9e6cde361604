package state

import (
	"fmt"
	"slices"
	"strings"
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
