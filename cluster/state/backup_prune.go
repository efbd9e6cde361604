package state

import (
	"slices"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// Prunable returns the backups that the rules no longer keep now that made exists, the newest first. Only those of its
// instance in the same folder or pool are considered. A backup stays while it is held, is an ancestor of a kept backup,
// or an operation names it.
func (st State) Prunable(made *Backup, rules *spec.Backup) []*Backup {
	known := st.indexedBackups().backupsWith(made.UUID)
	all, links := ownBackups(known), linksOf(known)
	subject := slices.DeleteFunc(slices.Clone(all), func(b *Backup) bool { return !b.CompetesWith(made) })
	good := slices.DeleteFunc(slices.Clone(subject), func(b *Backup) bool { return !links[b.ID].sound })
	isCheap := func(b *Backup) bool { return rules.FullEvery != 0 || links[b.ID].depth <= shortChain }
	// A damaged backup displaces no good one. Nor does it go early: its store may only have been unmounted.
	wanted := slices.Concat([]*Backup{made}, keptByKind(rules, good, isCheap), keptByKind(rules, subject, isCheap))
	for _, b := range all {
		if !b.CompetesWith(made) || b.Hold != nil {
			wanted = append(wanted, b)
		}
	}
	for op := range st.Open() {
		if op.Backup != nil {
			for _, id := range op.Backup.IDs {
				if b, ok := st.Backups.Get(id); ok {
					wanted = append(wanted, b)
				}
			}
		}
	}
	kept := map[string]bool{}
	for _, b := range wanted {
		for !kept[b.ID] {
			kept[b.ID] = true
			if parent, _ := st.Backups.Get(b.Parent); b.mayStandOn(parent) {
				b = parent
			}
		}
	}
	return slices.DeleteFunc(subject, func(b *Backup) bool { return kept[b.ID] })
}

// CompetesWith reports whether the rules that apply after made, a backup of the same instance, apply to b.
func (b *Backup) CompetesWith(made *Backup) bool {
	together := b.Store.Folder == made.Store.Folder && b.Store.Bucket == made.Store.Bucket &&
		b.Store.Pool.Path == made.Store.Pool.Path
	// A managed store is a copy that has taken the place of its lost original.
	return !b.Pinned && b.Instance.Tenant() == made.Instance.Tenant() &&
		(together || b.Store.Managed && slices.ContainsFunc(made.Copies, b.Store.Same))
}

// keptByKind applies the rules to the scheduled backups and to those by hand, each kind by itself. A backup that
// repeats the one before counts for neither, and stays only while it is the newest.
func keptByKind(rules *spec.Backup, backups []*Backup, isCheap func(*Backup) bool) (kept []*Backup) {
	var asked, scheduled []*Backup
	for n, b := range backups {
		switch {
		case b.Asked:
			asked = append(asked, b)
		case !b.Unchanged:
			scheduled = append(scheduled, b)
		case n == 0:
			kept = append(kept, b)
		}
	}
	return slices.Concat(kept, keptBy(rules, asked, isCheap), keptBy(rules, scheduled, isCheap))
}

// PushedOut returns the IDs of the backups that Prunable would return after a job has backed a subject up at a time. It
// takes the new one for a full copy, unless the last chain can go on. ifFull has the further ones that a full copy
// would push out then.
func (st State) PushedOut(subject *Instance, job *BackupJob, rules *spec.Backup, now time.Time) (ids, ifFull []string) {
	all := st.BackupsOf(subject.UUID)
	if len(all) == 0 {
		return nil, nil
	}
	pushedBy := func(parent string) (pushed []string) {
		made := &Backup{
			ID: "new", Instance: subject.Address, UUID: subject.UUID, At: now, Store: job.Store, Asked: job.Asked, Parent: parent,
		}
		after := st
		after.Backups = st.Backups.With(made.ID, made)
		for _, b := range slices.Backward(after.Prunable(made, rules)) {
			pushed = append(pushed, b.ID)
		}
		return pushed
	}
	ifFull = pushedBy("")
	if chain, flaw := st.Chain(all[0]); flaw != "" || job.Full || st.ChainEnd(chain, rules, now) != "" || len(ifFull) == 0 {
		return ifFull, nil
	}
	ids = pushedBy(all[0].ID)
	return ids, slices.DeleteFunc(ifFull, func(id string) bool { return slices.Contains(ids, id) })
}

// keptBy applies each rule by itself to backups, which are the newest first. A month that is over keeps its newest
// backup that isCheap, if it has one. The end of a long chain would keep all nights of the month with it.
func keptBy(rules *spec.Backup, backups []*Backup, isCheap func(*Backup) bool) []*Backup {
	kept := slices.Clone(backups[:min(len(backups), max(1, rules.Keep))])
	schedule := rules.Schedule()
	periods := func(count int, periodOf func(time.Time) (year, n int)) (all [][]*Backup) {
		places := map[[2]int]int{} // in all
		for _, b := range backups {
			year, n := periodOf(schedule.Day(b.At))
			if at, seen := places[[2]int{year, n}]; seen {
				all[at] = append(all[at], b)
			} else if len(all) < count {
				places[[2]int{year, n}], all = len(all), append(all, []*Backup{b})
			}
		}
		return all
	}
	days := periods(rules.KeepDaily, func(at time.Time) (int, int) { return at.Year(), at.YearDay() })
	for _, period := range slices.Concat(days, periods(rules.KeepWeekly, time.Time.ISOWeek)) {
		kept = append(kept, period[0])
	}
	for n, month := range periods(rules.KeepMonthly, func(at time.Time) (int, int) { return at.Year(), int(at.Month()) }) {
		if at := slices.IndexFunc(month, isCheap); n > 0 && at > 0 {
			month = month[at:]
		}
		kept = append(kept, month[0])
	}
	return kept
}

// prunes reports whether the rules of a backup block apply to a backup.
func (st State) prunes(b *Backup) bool {
	want := st.Desired.Index.BackupSubject(b.Instance)
	have, ok := st.BackupSubject(b.Instance)
	if b.Pinned || b.Hold != nil || want == nil || !want.Backup.HasPlace() || ok && have.UUID != b.UUID {
		return false
	}
	if to := st.Desired.Index.Buckets[want.Backup.Bucket]; to != nil {
		return b.Store.Bucket == to.URL()
	}
	if p := st.Desired.Index.Pools[want.Backup.Pool]; p != nil {
		return b.Store.Pool.Path == p.Path
	}
	return b.Store.Folder == FolderStore(want.Backup.Folder, b.Instance.Tenant()).Folder
}

// BackupRules returns the backup block that applies to an address, or nil.
func (d *Desired) BackupRules(a spec.Address) *spec.Backup {
	if in := d.Index.BackupSubject(a); in != nil {
		return in.Backup
	}
	return nil
}

// pinBackups exempts the backups of an instance from rotation until a command discards them. The instance has lost a
// disk, and backups of the new disk must not replace those of the old one.
func (t *transition) pinBackups(instance spec.Address) {
	in, ok := t.Instances.Get(string(instance))
	if !ok {
		return
	}
	t.pinStoring(in.UUID)
	for _, old := range t.BackupsOf(in.UUID) {
		b := *old
		b.Pinned = true
		t.Backups = t.Backups.With(b.ID, &b)
	}
	var left []DiskSnapshot
	for _, s := range t.Snapshots.All() {
		if s.ScheduledFor == in.UUID && !s.Asked {
			left = append(left, *s)
		}
	}
	for i := range left {
		left[i].Asked = true
		t.Snapshots = t.Snapshots.With(string(left[i].Address), &left[i])
	}
}
