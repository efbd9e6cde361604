package attention

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// addBackups lists the backups that fail, and those that are overdue.
func (f *finder) addBackups() {
	st, failed := f.State, map[spec.Address]*state.Operation{}
	for _, p := range planner.BackupProblems(st, st.Desired.Spec, f.Seen) {
		f.add(keyOf(BackupFailing, p.Instance, ""), "its backup block won't work: "+p.Why,
			"once that is mended, "+adviseBackup(p.Instance, st.Desired.BackupRules(p.Instance)))
	}
	for _, op := range st.Operations.All() {
		if last := failed[op.BackedUp()]; op.Phase == state.Failed && op.MakesBackup() &&
			(last == nil || op.Ended.After(last.Ended)) {
			failed[op.BackedUp()] = op
		}
	}
	for turn := range planner.BackupTurns(st) {
		a, noun := turn.Address, turn.Rules.Noun()
		if op := failed[a]; op != nil && op.Ended.After(turn.Since) {
			f.add(keyOf(BackupFailing, a, ""), fmt.Sprintf("its last %s failed: %s", noun, op.Error),
				"once that is mended, "+adviseBackup(a, turn.Rules))
		} else if f.IsUndecided(keyOf(DiskLost, a, "")) { // Its host wasn't seen.
			f.leaveUndecided(a, BackupFailing)
		}
		if !turn.IsOverdue(st, f.Now) {
			continue
		}
		item := f.add(keyOf(BackupOverdue, a, ""),
			fmt.Sprintf("its %s is overdue since %s", noun, turn.Due.UTC().Format("2006-01-02 15:04 MST")),
			adviseBackup(a, turn.Rules))
		if op := st.Busy(a); op != nil && op.MakesBackup() {
			item.Remedy = "one is being made; if they take this long, raise the interval in its backup block"
		} else if turn.Rules.StartWithin > 0 {
			item.Remedy += "; it comes first in its next window, and if that recurs, raise window or parallel_per_host"
		}
	}
}

func adviseBackup(a spec.Address, rules *spec.Backup) string {
	if rules.Elsewhere() {
		return advise.Command("backup %s", a) + " makes one"
	}
	return "`novaplan apply` makes those that are due"
}
