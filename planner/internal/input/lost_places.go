package input

import (
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// UnreadPlaces returns the places in the backup block of an instance or a volume that may have backups of it which the
// record doesn't know. The record has no other fleet's backup from such a place, or its last scan has failed.
func (g *Given) UnreadPlaces(a spec.Address) []string {
	l := g.lostFleet()
	return g.listPlaces(a, func(isPlace func(state.BackupStore) bool) bool {
		return !slices.ContainsFunc(l.found, isPlace) || slices.ContainsFunc(l.failed, isPlace)
	})
}

// OtherPlaces returns the places in the backup block of an instance or a volume, except the one that the plan restores
// from.
func (g *Given) OtherPlaces(a spec.Address) []string {
	from, _ := g.RestoreStore() // chooseLostFleet has reported an error.
	return g.listPlaces(a, func(isPlace func(state.BackupStore) bool) bool { return !isPlace(from) })
}

// listPlaces returns the wanted places in the backup block of an instance or a volume, as -from names them. The
// function wanted gets a test for the stores of a place, because a local pool is one store on each host.
func (g *Given) listPlaces(a spec.Address, wanted func(isPlace func(state.BackupStore) bool) bool) (places []string) {
	rules := g.lostFleet().rules[a]
	if rules == nil {
		return nil
	}
	if rules.Folder != "" && wanted(state.FolderStore(rules.Folder, a.Tenant()).Same) {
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
	l.rules = map[spec.Address]*spec.Backup{}
	for i := range files.Instances {
		l.rules[files.Instances[i].Address] = files.Instances[i].Backup
	}
	for i := range files.Volumes {
		l.rules[files.Volumes[i].Address] = files.Volumes[i].Backup
	}
	for _, b := range foreign {
		for _, store := range b.Places() {
			if !slices.ContainsFunc(l.found, store.Same) {
				l.found = append(l.found, store)
			}
		}
	}
	lastScans := map[string]*state.Operation{}
	for _, op := range g.State.Operations.All() {
		if op.Action != state.TendBackups || op.Kind != state.ScanBackups {
			continue
		}
		if last := lastScans[op.Backup.Store.String()]; last == nil || state.CompareIDs(last.ID, op.ID) < 0 {
			lastScans[op.Backup.Store.String()] = op
		}
	}
	for _, store := range slices.Sorted(maps.Keys(lastScans)) {
		if op := lastScans[store]; op.Phase != state.Done {
			l.failed = append(l.failed, op.Backup.Store)
		}
	}
}
