package attention

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// addBackups lists the backups that fail, and those that are overdue.
func (f *finder) addBackups() {
	st, failed := f.State, f.State.FailedBackups()
	for _, p := range planner.BackupProblems(st, st.Desired.Spec, f.Seen) {
		f.add(keyOf(BackupFailing, p.Instance, ""), "its backup block won't work: "+p.Why,
			"once that is mended, "+adviseBackup(p.Instance, st.Desired.BackupRules(p.Instance)))
	}
	sending := map[spec.Address]bool{}
	for _, op := range st.Operations.All() {
		if op.IsBackup() && !op.Phase.Final() {
			sending[op.BackedUp()] = true
		}
		if last := failed[op.BackedUp()]; op.Phase == state.Failed && op.IsScheduledCopy() && !op.IsBackup() &&
			(last == nil || op.Ended.After(last.Ended)) {
			failed[op.BackedUp()] = op
		}
	}
	for turn := range planner.BackupTurns(st) {
		a, noun := turn.Address, turn.Rules.Noun()
		f.addKeptBackups(turn.Address, turn.Rules, sending[a])
		if op := failed[a]; op != nil && (op.IsBackup() && turn.Rules.HasPlace() || op.Ended.After(turn.Since)) {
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
		if op := st.Busy(a); op != nil && op.IsScheduledCopy() || st.IsStoringBackupOf(a) {
			item.Remedy = "one is being made; if they take this long, raise the interval in its backup block"
		} else if turn.Rules.StartWithin > 0 {
			item.Remedy += "; it comes first in its next window, and if that recurs, raise window or parallel_per_host"
		}
	}
}

// addKeptBackups lists a guest or volume that has a damaged or unreadable backup, or lacks its off-site copy. sending
// says that a backup of it is under way.
func (f *finder) addKeptBackups(a spec.Address, rules *spec.Backup, sending bool) {
	have, ok := f.State.BackupSubject(a)
	if !ok || !rules.HasPlace() {
		return
	}
	all := f.State.BackupsOf(have.UUID)
	if at := slices.IndexFunc(all, func(b *state.Backup) bool { return b.Damage != "" }); at >= 0 {
		f.add(keyOf(BackupDamaged, a, ""), fmt.Sprintf("its backup %s is damaged: %s", all[at].ID, all[at].Damage),
			"once its files are back, "+advise.Command("backup verify %s", all[at].ID)+" reads them again; otherwise "+
				advise.Command("backup delete %s", all[at].ID)+" gives it up")
	}
	if at := slices.IndexFunc(all, func(b *state.Backup) bool { return b.Unreadable != "" }); at >= 0 {
		f.add(keyOf(BackupUnreadable, a, ""),
			fmt.Sprintf("its backup %s couldn't be read %s", all[at].ID, all[at].Unreadable),
			"once that is mended, "+advise.Command("backup verify %s", all[at].ID)+" reads it again; otherwise "+
				advise.Command("backup delete %s", all[at].ID)+" gives it up")
	}
	bucket := f.State.Desired.Index.Buckets[rules.CopyTo]
	if bucket == nil || len(all) == 0 {
		return
	}
	there, behind := "no backup", all[0].At.Sub(all[len(all)-1].At)
	at := f.findWholeIn(state.BackupStore{Bucket: bucket.URL()}, all)
	if at >= 0 {
		there, behind = "no backup after "+all[at].At.UTC().Format("2006-01-02 15:04 MST"), all[0].At.Sub(all[at].At)
	}
	what := fmt.Sprintf("%s of it can be restored from %s", there, bucket.Address)
	switch {
	case at == 0:
	case !sending:
		f.add(keyOf(BackupUncopied, a, ""), what,
			"the next backup copies what is missing, and "+adviseBackup(a, rules)+" now")
	case behind > 2*rules.Interval+rules.Interval/2:
		f.add(keyOf(BackupUncopied, a, ""), what,
			"a copy is being sent; if copies take this long, raise bandwidth or the interval in its backup block")
	}
}

// findWholeIn returns the index of the first of the backups whose whole chain is in a store, or -1.
func (f *finder) findWholeIn(store state.BackupStore, backups []*state.Backup) int {
	isAbsent := func(b *state.Backup) bool { return !slices.ContainsFunc(b.Places(), store.Same) }
	aboveGap := map[*state.Backup]bool{} // so that no chain is walked once for each of its backups
	return slices.IndexFunc(backups, func(b *state.Backup) bool {
		if aboveGap[b] || isAbsent(b) {
			return false
		}
		chain, _ := f.State.Chain(b)
		gap := slices.IndexFunc(chain, isAbsent)
		for _, link := range chain[:gap+1] {
			aboveGap[link] = true
		}
		return gap < 0
	})
}

func adviseBackup(a spec.Address, rules *spec.Backup) string {
	if rules.HasPlace() {
		return advise.Command("backup %s", a) + " makes one"
	}
	return "`novaplan apply` makes those that are due"
}
