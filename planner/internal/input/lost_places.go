package input

import (
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// UnreadPlaces returns the places in the backup block of an instance or a volume that may have backups of it which the
// record doesn't know. The record has no other fleet's backup from such a place, or its last scan has failed.
func (g *Given) UnreadPlaces(a spec.Address) (places []string) {
	l := g.lostFleet()
	isUnread := func(isPlace func(state.BackupStore) bool) bool {
		return !slices.ContainsFunc(l.found, isPlace) || slices.ContainsFunc(l.failed, isPlace)
	}
	for _, rules := range l.rules[a] {
		for _, place := range g.placesIn(rules, a.Tenant(), isUnread) {
			if !slices.Contains(places, place) {
				places = append(places, place)
			}
		}
	}
	return places
}

// AwaitedPlaces returns the unread places that keep a new instance or volume from being created empty. It has some only
// during a restore of a lost site, or if such a restore has looked for it.
func (g *Given) AwaitedPlaces(a spec.Address) []string {
	o := g.Options.RestoreAll
	switch {
	case o == nil && g.State.Awaited.Len() == 0, g.WantsEmpty(a), g.IsToBeFilled(a):
	case o != nil:
		if !o.IgnoreUnread && g.FormerAt(a) == nil {
			return g.UnreadPlaces(a)
		}
	case slices.ContainsFunc(g.namesOf(a), g.isAwaited):
		return g.UnreadPlaces(a)
	}
	return nil
}

func (g *Given) isAwaited(a spec.Address) bool {
	_, found := g.State.Awaited.Get(string(a))
	return found
}

// NewlyAwaited returns what a state.BackupJob must have so that the record awaits the missing ones of some instances
// and volumes. That is nothing if it does so already.
func (g *Given) NewlyAwaited(all []spec.Address) []spec.Address {
	missing := slices.DeleteFunc(slices.Clone(all), func(a spec.Address) bool { return !g.Owns(a) || g.State.Exists(a) })
	isNew := func(a spec.Address) bool { return !g.isAwaited(a) }
	if !slices.ContainsFunc(missing, isNew) {
		return nil
	}
	return missing
}

// UnreadError says that a guest or a volume has a backup, but that other places may have newer ones.
type UnreadError struct{ Places []string }

func (e UnreadError) Error() string {
	return "a newer backup may be in what is empty or was not read: " + strings.Join(e.Places, ", ")
}

// placesIn returns the wanted places of a backup block, as -from names them. The function wanted gets a test for the
// stores of a place, because a local pool is one store on each host.
func (g *Given) placesIn(
	rules *spec.Backup, tenant string, wanted func(isPlace func(state.BackupStore) bool) bool,
) (places []string) {
	if rules == nil {
		return nil
	}
	if rules.Folder != "" && wanted(state.FolderStore(rules.Folder, tenant).Same) {
		places = append(places, rules.Folder)
	}
	if p := g.Index.Pools[rules.Pool]; p != nil {
		dir := state.NewPool(*p).Dir()
		if wanted(func(s state.BackupStore) bool { return s.InPool() && s.Pool.Dir() == dir }) {
			places = append(places, string(rules.Pool))
		}
	}
	for _, bucket := range []spec.Address{rules.Bucket, rules.CopyTo} {
		if b := g.Index.Buckets[bucket]; b != nil && wanted(state.BackupStore{Bucket: b.URL()}.Same) {
			places = append(places, string(bucket))
		}
	}
	return places
}

// indexPlaces notes the backup blocks of the files, and what the scans of the record have come to.
func (g *Given) indexPlaces(l *lostFleet, foreign []*state.Backup) {
	files := g.Spec
	if g.Desired.Unselected != nil { // The proposal lacks the blocks that have no backup.
		files = g.Desired.Unselected
	}
	l.rules = map[spec.Address][]*spec.Backup{}
	note := func(a spec.Address, rules *spec.Backup) { l.rules[a] = append(l.rules[a], rules) }
	for i := range files.Volumes {
		note(files.Volumes[i].Address, files.Volumes[i].Backup)
	}
	for i := range files.Instances {
		in := &files.Instances[i]
		note(in.Address, in.Backup)
		for _, at := range in.Attach { // A volume is also in the backups of its guest.
			note(at.Volume, in.Backup)
		}
	}
	for _, b := range foreign {
		for _, store := range b.Places() {
			if !slices.ContainsFunc(l.found, store.Same) {
				l.found = append(l.found, store)
			}
		}
	}
	for _, op := range g.State.FailedScans() {
		l.failed = append(l.failed, op.Backup.Store)
	}
}
