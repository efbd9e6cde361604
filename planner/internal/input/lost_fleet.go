package input

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/spec"
)

// Former is an instance or a volume of another fleet, as its backups describe it.
type Former struct {
	Address spec.Address // that it has in this fleet
	UUID    string
	Origin  *state.BackupOrigin
	Backups []*state.Backup // those that hold it, the newest first
	// Expected says that this fleet is likely to bring it back: it has the other's name, or has begun to do so.
	Expected bool
	// WasBack says that this fleet has had it and has destroyed it since, so it is no longer to be restored.
	WasBack bool
}

// lostFleet indexes the backups of other fleets.
type lostFleet struct {
	all       []*Former // the one with the newest backup first
	byAddress map[spec.Address]*Former
	recorded  map[string]bool // the UUIDs of this fleet's instances and volumes
	followed  map[succession]bool
	revived   bool // see state.State.HasRevived
	err       *state.ChoiceError

	// These are set only for a plan that restores all, and while the record awaits something.
	rules  map[spec.Address][]*spec.Backup // the backup blocks of the instances and volumes
	found  []state.BackupStore             // the stores that have backups of other fleets
	failed []state.BackupStore             // the stores whose last scan has not succeeded
}

// succession says that a stack has brought back guests or volumes of a cluster.
type succession struct{ tenant, cluster string }

// Formers returns what other fleets had and this one lacks, in all stacks. A plan that restores all considers only the
// fleet that it restores.
func (g *Given) Formers() []*Former {
	l := g.lostFleet()
	return slices.DeleteFunc(slices.Clone(l.all), func(f *Former) bool { return l.recorded[f.UUID] })
}

// FormerAt returns what another fleet had at an address, or nil if there is nothing, or it is back.
func (g *Given) FormerAt(a spec.Address) *Former {
	l := g.lostFleet()
	if f := l.byAddress[a]; f != nil && !l.recorded[f.UUID] && g.maySee(a.Tenant(), f.Origin) {
		return f
	}
	return nil
}

// maySee reports whether a stack may have the backups of its namesake in another fleet. For a tenant, that fleet must
// be known to be this one's predecessor: by a name that somebody has chosen, by an earlier restore, or by its cluster
// ID, which the record shows only to the host stack.
func (g *Given) maySee(tenant string, origin *state.BackupOrigin) bool {
	const shownDigits = 8
	o, followed := g.Options.RestoreAll, g.cache.lostFleet.followed
	isNamed := o != nil && len(o.Of) >= shownDigits && strings.HasPrefix(origin.Cluster, o.Of)
	return tenant == "" || followed[succession{"", origin.Cluster}] || followed[succession{tenant, origin.Cluster}] ||
		origin.Fleet == g.State.Fleet && (origin.Fleet != "default" || isNamed)
}

// LostFleetError says why a plan that restores all can't tell which fleet's backups to take, or returns nil.
func (g *Given) LostFleetError() *state.ChoiceError { return g.lostFleet().err }

// ForbidsBlank reports whether nothing empty may take the place of f unless the user asks for that. That is so once a
// restore of the site has begun, and in a plan that no person reads.
func (g *Given) ForbidsBlank(f *Former) bool {
	return f.Expected && (g.lostFleet().revived || g.Options.Unasked || g.Options.LeaveHalted)
}

func (g *Given) lostFleet() *lostFleet {
	if g.cache.lostFleet != nil {
		return g.cache.lostFleet
	}
	l := &lostFleet{
		byAddress: map[spec.Address]*Former{}, recorded: map[string]bool{}, followed: map[succession]bool{},
	}
	g.cache.lostFleet = l
	var foreign []*state.Backup
	for _, b := range g.State.Backups.All() {
		if b.Origin != nil {
			foreign = append(foreign, b)
		}
	}
	if g.Options.RestoreAll != nil || g.State.Awaited.Len() > 0 {
		g.indexPlaces(l, foreign)
	}
	if len(foreign) == 0 && g.Options.RestoreAll == nil {
		return l
	}
	slices.SortFunc(foreign, newestFirst)
	l.noteRecorded(g.State, foreign)
	if g.Options.RestoreAll != nil {
		var cluster string
		cluster, l.err = g.chooseLostFleet(foreign)
		foreign = slices.DeleteFunc(foreign, func(b *state.Backup) bool {
			return l.err != nil || b.Origin.Cluster != cluster
		})
	}
	g.indexFormers(l, foreign)
	if g.Options.RestoreAll != nil && l.err == nil {
		l.err = g.checkLocked(l)
		if l.err != nil {
			l.all, l.byAddress = nil, nil
		}
	}
	return l
}

// checkLocked refuses to restore from backups that are older than one which no key opens. Whose that one is, only its
// key could tell.
func (g *Given) checkLocked(l *lostFleet) *state.ChoiceError {
	o := g.Options.RestoreAll
	store, _ := g.RestoreStore() // chooseLostFleet has reported an error.
	locked := g.State.NewestLocked(func(s state.BackupStore) bool { return o.From == "" || s.Same(store) })
	at := slices.IndexFunc(l.all, func(f *Former) bool {
		return g.Owns(f.Address) && g.Declares(f.Address) && !g.State.Exists(f.Address) &&
			f.Backups[0].At.Before(locked)
	})
	if at < 0 || o.IgnoreLocked {
		return nil
	}
	return &state.ChoiceError{
		Why: fmt.Sprintf("no key opens a backup of %s, and the newest readable one of %s is older",
			phrase.Time(locked), l.all[at].Address),
		Choices: []string{
			"Add a backup_key block with the missing key to the host stack, and scan again, as -from does.",
			"If that key is lost, or those backups are another fleet's, add -ignore-locked to take the older data.",
		},
	}
}

func newestFirst(a, b *state.Backup) int { return cmp.Or(b.At.Compare(a.At), cmp.Compare(b.ID, a.ID)) }

func (l *lostFleet) noteRecorded(st state.State, foreign []*state.Backup) {
	revived := map[string]spec.Address{}
	note := func(a spec.Address, uuid, restoredIn string) {
		l.recorded[uuid] = true
		if restoredIn != "" {
			revived[uuid] = a
		}
	}
	for _, in := range st.Instances.All() {
		note(in.Address, in.UUID, in.RestoredIn)
	}
	for _, s := range st.Shelved.All() {
		note(s.Instance.Address, s.Instance.UUID, s.Instance.RestoredIn)
	}
	for _, v := range st.Volumes.All() {
		note(v.Address, v.UUID, v.RestoredIn)
	}
	for _, b := range foreign {
		if a, ok := revived[b.UUID]; ok {
			l.followed[succession{a.Tenant(), b.Origin.Cluster}] = true
		}
	}
	l.revived = st.HasRevived()
}

// indexFormers gives each UUID the address that it has in its newest backup, and each address the UUID that had it
// last.
func (g *Given) indexFormers(l *lostFleet, foreign []*state.Backup) {
	moves, known := refs.IndexMoves(g.Spec.Moved), map[subject]*Former{}
	for _, b := range foreign {
		for s, a := range subjectsOf(b) {
			f := known[s]
			if f == nil {
				if !g.Declares(a) {
					a = moves.Follow(a)
				}
				f = &Former{Address: a, UUID: s.uuid, Origin: b.Origin}
				f.Expected = b.Origin.Fleet == g.State.Fleet || l.revived || g.Options.RestoreAll != nil
				known[s] = f
			}
			if l.byAddress[f.Address] == nil {
				l.byAddress[f.Address], l.all = f, append(l.all, f)
			}
			f.Backups = append(f.Backups, b)
		}
	}
	for _, b := range g.State.Backups.All() { // It may have been back, and have been destroyed since.
		for s := range subjectsOf(b) {
			if f := known[s]; f != nil && b.Origin == nil && !l.recorded[s.uuid] {
				f.Backups = append(f.Backups, b)
				slices.SortFunc(f.Backups, newestFirst)
				f.WasBack = f.WasBack || !b.Pinned || b.Guest.RestoredIn != ""
			}
		}
	}
	revived := listRevived(g.State)
	for _, f := range l.all {
		_, trashed := g.State.Trash.Get(f.UUID)
		f.WasBack = f.WasBack || trashed || revived[f.UUID]
		f.Expected = f.Expected && (!f.WasBack || g.Options.RestoreAll != nil)
	}
}

// listRevived returns the UUIDs of the instances and volumes that the record's operations have brought back.
func listRevived(st state.State) map[string]bool {
	revived := map[string]bool{}
	for _, op := range st.Operations.All() {
		switch {
		case !op.Revives() || op.Phase != state.Done:
		case op.Volume != nil:
			revived[op.Volume.UUID] = true
		case st.SourceOf(op.Backup) != nil:
			revived[st.SourceOf(op.Backup).UUID] = true
		}
	}
	return revived
}

// subject identifies an instance or a volume in backups.
type subject struct{ tenant, kind, uuid string }

// subjectsOf yields the instance and the volumes in a backup, with the addresses that they have there.
func subjectsOf(b *state.Backup) iter.Seq2[subject, spec.Address] {
	return func(yield func(subject, spec.Address) bool) {
		owner := b.FormerAddress()
		tenant := owner.Tenant()
		if owner.Kind() == "instance" && !yield(subject{tenant, "instance", b.UUID}, owner) {
			return
		}
		for _, d := range b.Disks {
			a := spec.Address(d.Name).Local().In(tenant)
			if d.Volume != "" && a.Kind() == "volume" && !yield(subject{tenant, "volume", d.Volume}, a) {
				return
			}
		}
	}
}

// Declares reports whether the spec has an instance or a volume at an address.
func (g *Given) Declares(a spec.Address) bool {
	return g.Index.Instances[a] != nil || g.Index.Volumes[a] != nil
}

// chooseLostFleet returns the cluster ID of the only fleet that can be meant. It never guesses by age, because the
// newest backups may be those of a drill.
func (g *Given) chooseLostFleet(foreign []*state.Backup) (string, *state.ChoiceError) {
	o := g.Options.RestoreAll
	store, err := g.RestoreStore()
	if err != nil {
		return "", &state.ChoiceError{Why: err.Error()}
	}
	newest := map[string]*state.Backup{}
	for _, b := range foreign {
		isForStack := !g.IsTenant() || b.Origin.Stack == g.Options.Tenant // The host stack may have had no guests.
		if newest[b.Origin.Cluster] == nil && isForStack && g.isInPlace(b, store) &&
			strings.HasPrefix(b.Origin.Cluster, o.Of) && g.maySee(g.Options.Tenant, b.Origin) {
			newest[b.Origin.Cluster] = b
		}
	}
	clusters := slices.Sorted(maps.Keys(newest))
	namesakes := slices.DeleteFunc(slices.Clone(clusters), func(c string) bool {
		return newest[c].Origin.Fleet != g.State.Fleet
	})
	switch {
	case len(clusters) == 1:
		return clusters[0], nil
	case len(namesakes) == 1:
		return namesakes[0], nil
	case len(clusters) == 0 && g.IsTenant():
		return "", &state.ChoiceError{Why: "the record has no backups of this stack from a lost fleet", Choices: []string{
			"The host stack must scan their place first. If the fleet has no name, add -of with the lost one's",
			"cluster ID, which `novaplan backup list` shows in the host stack.",
		}}
	case g.State.Backups.Len() == 0:
		return "", &state.ChoiceError{Why: "no backups have been found", Choices: []string{
			"Make their places reachable and run the command again, or name another place with -from.",
		}}
	case len(clusters) == 0:
		return "", &state.ChoiceError{Why: "the record has no such backups of another fleet",
			Choices: []string{"`novaplan backup list` shows what there is. Restore this fleet's own guests by name."}}
	}
	choices := []string{"Say which to take:"}
	for _, c := range clusters {
		choices = append(choices, fmt.Sprintf("  -of %.8s  %s, last backed up %s", c, newest[c].Origin,
			phrase.Time(newest[c].At)))
	}
	return "", &state.ChoiceError{Why: fmt.Sprintf("%d fleets have backups", len(clusters)), Choices: choices}
}

// RestoreStore returns the place from which a plan restores all, or the zero store if any will do.
func (g *Given) RestoreStore() (state.BackupStore, error) {
	if o := g.Options.RestoreAll; o.From != "" {
		return g.State.StoreAt(o.From, o.Host)
	}
	return state.BackupStore{}, nil
}

func (g *Given) isInPlace(b *state.Backup, store state.BackupStore) bool {
	return g.Options.RestoreAll.From == "" || slices.ContainsFunc(b.Places(), store.Same)
}

// Revival is the backup from which an instance or a volume of a lost fleet comes back.
type Revival struct {
	*Former
	Backup  *state.Backup
	Job     *state.BackupJob
	Details []string // for its line of the plan
}

// Revive chooses the newest backup of f that can be restored. The error completes "it can't be restored: ".
func (g *Given) Revive(f *Former) (*Revival, error) {
	if _, trashed := g.State.Trash.Get(f.UUID); trashed {
		return nil, errors.New("it has been back, and its newer disks are in the trash: undelete it, or delete those")
	}
	store, _ := g.RestoreStore() // Without a store there is no Former.
	var flaws []string
	for _, b := range f.Backups {
		if !g.isInPlace(b, store) {
			continue
		}
		c := BackupCandidate(g.State, b, store, g.Options.RestoreAll.From != "", func(h spec.Address) (string, bool) {
			return g.HostName(h), g.State.HostMode(h) == spec.ModeFenced
		})
		if c.Flaw != "" {
			flaws = append(flaws, c.Flaw)
			continue
		}
		chain, _ := g.State.Chain(b)
		for _, link := range chain { // An older backup is no substitute for one that only lacks its key.
			if lack := link.StoreNear(store).DescribeMissingBlock(g.Spec); lack != "" {
				return nil, fmt.Errorf("%s can't be read: %s", link.ID, lack)
			}
		}
		details := []string{fmt.Sprintf("from %s, %s old", b.ID, phrase.Age(g.Now.Sub(b.At)))}
		if len(flaws) > 0 {
			details = append(details, "NOT ITS NEWEST BACKUP: "+flaws[0])
		}
		if unread := g.UnreadPlaces(f.Address); len(unread) > 0 {
			if o := g.Options.RestoreAll; o.From == "" && !o.IgnoreUnread {
				return nil, UnreadError{unread}
			}
			details = append(details, "A NEWER ONE MAY BE IN "+strings.Join(unread, " or "))
		}
		return &Revival{f, b, &state.BackupJob{IDs: []string{b.ID}, Store: store}, details}, nil
	}
	if len(flaws) == 0 {
		return nil, fmt.Errorf("its backups are in %s, and not in %s", f.Backups[0].Store, store)
	}
	return nil, errors.New(flaws[0])
}

// IsToBeFilled reports whether a restore follows this plan and puts data into a new instance or volume. That is the
// plan's target, or one of its volumes that the backup has.
func (g *Given) IsToBeFilled(a spec.Address) bool {
	if g.Options.EmptyFor == "" || len(g.Options.Target) == 0 {
		return false
	}
	b, isKnown := g.State.Backups.Get(g.Options.EmptyFor)
	f := g.FormerAt(a)
	return g.Chooses(a) || isKnown && f != nil && g.IsNeeded(a) &&
		slices.ContainsFunc(b.Disks, func(d state.BackupDisk) bool {
			return d.Volume == f.UUID || spec.Address(d.Name).Local() == a.Local()
		})
}

// AwaitsRestore reports whether a backup that the plan's options name is to fill a new volume. Unlike for IsToBeFilled,
// that may be one of this fleet.
func (g *Given) AwaitsRestore(volume spec.Address) bool {
	b, isKnown := g.State.Backups.Get(g.Options.EmptyFor)
	isOfIt := func(d state.BackupDisk) bool { return spec.Address(d.Name).Local() == volume.Local() }
	return g.IsToBeFilled(volume) || isKnown && g.IsNeeded(volume) && slices.ContainsFunc(b.Disks, isOfIt)
}

// awaitsOtherRestore reports whether something that the target of a restore can do without is still to be restored.
func (g *Given) awaitsOtherRestore(a spec.Address) bool {
	return g.Options.EmptyFor != "" && g.FormerAt(a) != nil && !g.State.Exists(a) && !g.IsNeeded(a)
}

// MayRestoreFrom reports whether a stack may restore from a backup. The record files those of another fleet's tenants
// under the host stack, which gets them only by their ID. The tenant gets the originals of what it has brought back.
func MayRestoreFrom(tenant string, b *state.Backup, id string, isOriginal bool) bool {
	hasIt, hadIt := b.Instance.Tenant() == tenant, b.FormerAddress().Tenant() == tenant
	return hasIt && (hadIt || tenant != "" || b.ID == id) || hadIt && isOriginal
}

// WithoutBackup returns the new blocks that a plan which restores all can't fill. They must stay out of the revision,
// or a server would create them empty by itself. A volume stays if a guest that comes back needs it.
func (g *Given) WithoutBackup() (left []spec.Address) {
	if g.LostFleetError() != nil { // The plan is blocked, and must find that error again.
		return nil
	}
	isLeft, isNeeded := map[spec.Address]bool{}, map[spec.Address]bool{}
	leave := func(a spec.Address) { left, isLeft[a] = append(left, a), true }
	inForce := refs.Declared(g.Base().Spec)
	isNew := func(a spec.Address) bool { return g.Owns(a) && !inForce[a] && !g.State.Exists(a) }
	for i := range g.Spec.Instances {
		in := &g.Spec.Instances[i]
		if in.Adopt == nil && isNew(in.Address) && g.FormerAt(in.Address) == nil {
			leave(in.Address)
			continue
		}
		for _, a := range refs.Of(in) {
			isNeeded[a] = true
		}
	}
	for i := range g.Spec.Volumes {
		if a := g.Spec.Volumes[i].Address; isNew(a) && g.FormerAt(a) == nil && !isNeeded[a] {
			leave(a)
		}
	}
	for i := range g.Spec.Snapshots {
		if s := &g.Spec.Snapshots[i]; isNew(s.Address) && isLeft[s.Of()] && !isNeeded[s.Address] {
			leave(s.Address)
		}
	}
	return left
}
