package status

import (
	"cmp"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// BackupSets sums up the backups and scheduled snapshots of each instance and volume that has any, or is to get some.
// It counts only the backups of the addresses that owns accepts.
func BackupSets(st state.State, now time.Time, owns func(spec.Address) bool) []wire.BackupSet {
	sets := map[spec.Address]*wire.BackupSet{}
	setOf := func(a spec.Address) *wire.BackupSet {
		if sets[a] == nil {
			sets[a] = &wire.BackupSet{Address: string(a)}
		}
		return sets[a]
	}
	ownerOf := backupOwners(st)
	backups := findBackups(st, func(b *state.Backup) bool { return owns(b.Instance) })
	sortByAge(backups)
	flaws := findFlaws(st, backups)
	for _, b := range backups {
		set := setOf(ownerOf(b))
		set.Backups, set.Name = set.Backups+1, cmp.Or(set.Name, b.Guest.Name)
		for _, d := range b.Disks {
			set.StoredBytes += d.StoredBytes
		}
		if flaws[b] != "" {
			set.Flawed++
		} else if b.At.After(set.Newest) {
			set.Newest, set.Backup, set.Where = b.At, b.ID, b.Store.String()
		}
	}
	for _, s := range st.Snapshots.All() {
		if s.ScheduledFor == "" {
			continue
		}
		set := setOf(s.Of())
		set.Snapshots++
		if s.At.After(set.Newest) {
			set.Newest, set.Backup, set.Where = s.At, "", ""
		}
	}
	for _, next := range describeNextBackups(st, now) {
		set := setOf(spec.Address(next.Of))
		set.Due, set.Overdue = next.Due, next.Overdue
	}
	all := make([]wire.BackupSet, 0, len(sets))
	for address, set := range sets {
		if in, ok := st.Instances.Get(string(address)); ok {
			set.Name = nameInForce(st, in)
		}
		set.Gone = !st.Exists(address)
		all = append(all, *set)
	}
	slices.SortFunc(all, func(a, b wire.BackupSet) int { return cmp.Compare(a.Address, b.Address) })
	return all
}

// BackupsIn lists the backups of one of BackupSets, the oldest first.
func BackupsIn(st state.State, set spec.Address) []wire.Backup {
	ownerOf := backupOwners(st)
	return describeBackups(st, findBackups(st, func(b *state.Backup) bool { return ownerOf(b) == set }))
}

// backupOwners returns the function that gives the present address of a backup's instance, which may have been renamed
// within its stack.
func backupOwners(st state.State) func(*state.Backup) spec.Address {
	addresses := make(map[string]spec.Address, st.Instances.Len())
	for _, in := range st.Instances.All() {
		addresses[in.UUID] = in.Address
	}
	return func(b *state.Backup) spec.Address {
		if now, exists := addresses[b.UUID]; exists && now.Tenant() == b.Instance.Tenant() {
			return now
		}
		return b.Instance
	}
}
