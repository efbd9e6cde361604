package state

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"
)

// backupIndex has the backups by the UUID of their instance or volume. Unlike the other lookup tables, it is not
// updated with each row. It knows the version of the table that it describes, and catches up by comparing that with the
// present one. So it also holds for a State whose backups were edited by hand.
type backupIndex struct {
	of      Map[*Backup]
	sets    Map[*backupSet] // by UUID
	tenants Map[int]        // the number of backups, by tenant
}

// backupSet describes the backups with one UUID. It is never modified.
type backupSet struct {
	all    []*Backup // the newest first
	groups []backupGroup
	usable time.Time // of this fleet's newest backup that can be restored
}

// backupGroup stands for the backups of a set that have the same address, places and pin, and are all held or not.
type backupGroup struct {
	newest *Backup
	count  int
	short  int // those whose chains have at most shortChain members
}

func newestBackupFirst(a, b *Backup) int {
	return cmp.Or(b.At.Compare(a.At), strings.Compare(b.ID, a.ID))
}

func newBackupSet(all []*Backup) *backupSet {
	slices.SortFunc(all, newestBackupFirst)
	set, links := &backupSet{all: all}, linksOf(all)
	for _, b := range all {
		if b.Origin == nil && links[b.ID].sound && b.At.After(set.usable) {
			set.usable = b.At
		}
		at := slices.IndexFunc(set.groups, func(g backupGroup) bool {
			return g.newest.Instance == b.Instance && g.newest.Pinned == b.Pinned && g.newest.Store == b.Store &&
				(g.newest.Hold == nil) == (b.Hold == nil) && slices.Equal(g.newest.Copies, b.Copies)
		})
		if at < 0 {
			at, set.groups = len(set.groups), append(set.groups, backupGroup{newest: b})
		}
		set.groups[at].count++
		if links[b.ID].depth <= shortChain {
			set.groups[at].short++
		}
	}
	return set
}

// indexedBackups returns the index of st.Backups. Its cost depends on what has changed since Apply or Reindex.
func (st *State) indexedBackups() backupIndex {
	index := st.index.backups
	if index.of.tree.root == st.Backups.tree.root {
		return index
	}
	added, growth := map[string][]*Backup{}, map[string]int{}
	for _, old := range Changed(st.Backups, index.of) {
		added[old.UUID] = nil
		growth[old.Instance.Tenant()]--
	}
	for _, b := range Changed(index.of, st.Backups) {
		added[b.UUID] = append(added[b.UUID], b)
		growth[b.Instance.Tenant()]++
	}
	for _, uuid := range slices.Sorted(maps.Keys(added)) {
		all := added[uuid]
		for _, old := range index.backupsWith(uuid) {
			if now, _ := st.Backups.Get(old.ID); now == old {
				all = append(all, old)
			}
		}
		updateIndex(&index.sets, uuid, newBackupSet(all), len(all))
	}
	for _, tenant := range slices.Sorted(maps.Keys(growth)) {
		n, _ := index.tenants.Get(tenant)
		updateIndex(&index.tenants, tenant, n+growth[tenant], n+growth[tenant])
	}
	index.of = st.Backups
	return index
}

// backupsWith returns the backups of all fleets with a UUID, the newest first. The caller must not modify them.
func (index backupIndex) backupsWith(uuid string) []*Backup {
	if set, ok := index.sets.Get(uuid); ok {
		return set.all
	}
	return nil
}

// BackupsOf returns the backups of the instance with a UUID, the newest first. It omits those of other fleets, where an
// adopted guest may have the same UUID.
func (st State) BackupsOf(uuid string) []*Backup {
	return ownBackups(st.indexedBackups().backupsWith(uuid))
}

func ownBackups(all []*Backup) []*Backup {
	return slices.DeleteFunc(slices.Clone(all), func(b *Backup) bool { return b.Origin != nil })
}

// LastBackups yields each UUID with the time of this fleet's newest backup of it that can be restored, if there is one.
func (st State) LastBackups() iter.Seq2[string, time.Time] {
	return func(yield func(string, time.Time) bool) {
		for uuid, set := range st.indexedBackups().sets.All() {
			if !set.usable.IsZero() && !yield(uuid, set.usable) {
				return
			}
		}
	}
}

// DistinctBackups yields only the newest of the backups that have the same UUID, address, places and pin. That is
// enough to learn who has backups where, at a cost that doesn't grow with their number.
func (st State) DistinctBackups() iter.Seq[*Backup] {
	return func(yield func(*Backup) bool) {
		for g := range st.backupGroups() {
			if !yield(g.newest) {
				return
			}
		}
	}
}

func (st State) backupGroups() iter.Seq[backupGroup] {
	return func(yield func(backupGroup) bool) {
		for _, set := range st.indexedBackups().sets.All() {
			for _, g := range set.groups {
				if !yield(g) {
					return
				}
			}
		}
	}
}
