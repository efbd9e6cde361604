package attention

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// addBackups lists the backups that fail, and those that are late by half their interval.
func (f *finder) addBackups() {
	st, failed := f.State, map[spec.Address]*state.Operation{}
	for _, p := range planner.BackupProblems(st, st.Desired.Spec, f.Seen) {
		f.add(keyOf(BackupFailing, p.Instance, ""), "its backup block won't work: "+p.Why,
			"once that is mended, "+adviseBackup(st.Desired.Index.Instances[p.Instance]))
	}
	for _, op := range st.Operations.All() {
		if last := failed[op.Instance]; op.Phase == state.Failed && op.MakesBackup() &&
			(last == nil || op.Ended.After(last.Ended)) {
			failed[op.Instance] = op
		}
	}
	for want, due := range planner.BackupDueTimes(st) {
		a, noun, interval := want.Address, want.Backup.Noun(), want.Backup.Interval
		if op := failed[a]; op != nil && op.Ended.After(due.Add(-interval)) {
			f.add(keyOf(BackupFailing, a, ""), fmt.Sprintf("its last %s failed: %s", noun, op.Error),
				"once that is mended, "+adviseBackup(want))
		} else if f.IsUndecided(keyOf(DiskLost, a, "")) { // Its host wasn't seen.
			f.leaveUndecided(a, BackupFailing)
		}
		if f.Now.Sub(due) <= interval/2 {
			continue
		}
		item := f.add(keyOf(BackupOverdue, a, ""),
			fmt.Sprintf("its %s is overdue since %s", noun, due.UTC().Format("2006-01-02 15:04 MST")), adviseBackup(want))
		if op := st.Busy(a); op != nil && op.MakesBackup() {
			item.Remedy = "one is being made; if they take this long, raise the interval in its backup block"
		}
	}
}

func adviseBackup(want *spec.Instance) string {
	if want.Backup.Elsewhere() {
		return advise.Command("backup %s", want.Address) + " makes one"
	}
	return "`novaplan apply` makes those that are due"
}
