package tend

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
)

// listing is an open store with the files that one guest's backups have there, or the error of looking for them.
type listing struct {
	store backup.Store
	stats map[string]backup.File
	files map[string]int64 // their lengths
	err   error
	// soundAt has an entry for each backup that was looked for: a time after its manifest was read, which is that of
	// the next backup. For the newest it is zero.
	soundAt map[string]time.Time
}

// listingKey identifies a listing.
type listingKey struct {
	where state.BackupStore
	uuid  string
}

// Inspector looks at the files of backups. It asks a store once for those of all backups of a guest, and for no others.
type Inspector struct {
	*Tender
	listings map[listingKey]listing
}

// NewInspector returns an Inspector that has looked at no store yet.
func (t *Tender) NewInspector() Inspector { return Inspector{t, map[listingKey]listing{}} }

// keyOf leaves out of a store what doesn't change the files that it shows.
func keyOf(where state.BackupStore, uuid string) listingKey {
	if where.Pool.Shared {
		where.Host = ""
	}
	where.Managed = false
	return listingKey{where, uuid}
}

// list returns a listing that covers the files of b in one of its stores.
func (i Inspector) list(ctx context.Context, where state.BackupStore, b *state.Backup) listing {
	key := keyOf(where, b.UUID)
	l, known := i.listings[key]
	if !known {
		isThere := func(place state.BackupStore) bool { return keyOf(place, b.UUID) == key }
		var there []*state.Backup
		for _, other := range i.Record.State().BackupsOf(b.UUID) {
			if slices.ContainsFunc(other.Places(), isThere) {
				there = append(there, other)
			}
		}
		l = i.lookFor(ctx, where, there...)
		i.listings[key] = l
	}
	if _, covered := l.soundAt[b.ID]; !covered { // It is another fleet's, or newer than the listing.
		return i.lookFor(ctx, where, b)
	}
	return l
}

// lookFor asks a store for the files of backups, which are the newest first.
func (t *Tender) lookFor(ctx context.Context, where state.BackupStore, backups ...*state.Backup) listing {
	return t.lookForWith(ctx, where, nil, backups...)
}

// lookForWith is lookFor with the names of further files.
func (t *Tender) lookForWith(ctx context.Context, where state.BackupStore, names []string, backups ...*state.Backup) listing {
	l := listing{soundAt: map[string]time.Time{}}
	var next time.Time
	for _, b := range backups {
		names, l.soundAt[b.ID] = append(names, backup.FilesOf(b)...), next
		next = b.At
	}
	if len(names) == 0 {
		return l
	}
	l.store, l.err = t.Stores.Open(ctx, where, false)
	if l.err == nil {
		l.stats, l.err = l.store.Stat(ctx, names)
		l.files = backup.Lengths(l.stats)
	}
	return l
}

// FindFlaw returns why a backup can't be relied on, or "". It records damage, unless the store can't be read or has no
// file of the backup, because such a store may only be unmounted. Of the manifests, it reads only the guest's newest
// and those that have changed, so a long chain costs no more reads than a short one.
func (i Inspector) FindFlaw(ctx context.Context, b *state.Backup) (string, error) {
	l := i.list(ctx, b.Store, b)
	return i.findFlaw(ctx, l, b, l.soundAt[b.ID])
}

// findFlaw is FindFlaw, which reads the manifest if it was written after soundAt.
func (t *Tender) findFlaw(ctx context.Context, l listing, b *state.Backup, soundAt time.Time) (string, error) {
	flaw, verified := l.err, false
	if flaw == nil && !backup.HasAny(l.files, b) {
		flaw = fmt.Errorf("it is not in %s", b.Store)
	}
	if flaw == nil {
		verified, flaw = backup.Inspect(ctx, l.store, l.stats, b, soundAt)
	}
	if errors.Is(flaw, backup.ErrDamaged) || flaw == nil && verified {
		if err := t.NoteDamage(ctx, b.ID, flaw); err != nil {
			return "", err
		}
	}
	if flaw == nil || ctx.Err() != nil {
		return "", ctx.Err()
	}
	t.Supervisor.Warn(fmt.Sprintf("the backup %s doesn't count: %s", b.ID, flaw))
	return flaw.Error(), nil
}

// CheckMounted fails if a store lacks the newest backup that the record has there, as an empty mount point does. It
// looks for a backup of the subject, or else of the subject's stack. A damaged backup proves nothing.
func (t *Tender) CheckMounted(ctx context.Context, where state.BackupStore, subject *state.Instance) error {
	newest := newestIn(t.Record.State(), where, subject)
	if newest == nil || newest.Damage != "" {
		return nil
	}
	if l := t.lookFor(ctx, newest.Store, newest); l.err != nil || backup.HasAny(l.files, newest) {
		return l.err
	}
	return fmt.Errorf("%w: %w", t.ErrInvalid, backup.Unmounted(newest))
}

// newestIn returns the subject's newest backup in a store, or else that of its stack, or nil.
func newestIn(st state.State, where state.BackupStore, subject *state.Instance) (newest *state.Backup) {
	isThere := func(b *state.Backup) bool {
		return b.Store.Same(where) && b.Instance.Tenant() == subject.Address.Tenant()
	}
	for _, b := range st.BackupsOf(subject.UUID) {
		if isThere(b) {
			return b
		}
	}
	for b := range st.DistinctBackups() {
		if isThere(b) && (newest == nil || b.At.After(newest.At)) {
			newest = b
		}
	}
	return newest
}

// NoteDamage records the result of reading a backup: nil, or a backup.ErrDamaged. It returns any other readErr
// unrecorded, because that error says nothing about the backup's files.
func (t *Tender) NoteDamage(ctx context.Context, id string, readErr error) error {
	damage := ""
	if errors.Is(readErr, backup.ErrDamaged) && ctx.Err() == nil {
		damage = describeDamage(readErr)
	} else if readErr != nil {
		return readErr
	}
	return t.Record.CommitBackups(ctx, &state.BackupNews{Checked: map[string]string{id: damage}})
}

// describeDamage returns the message of a backup.ErrDamaged without its prefix.
func describeDamage(err error) string {
	return strings.TrimPrefix(err.Error(), backup.ErrDamaged.Error()+": ")
}

// ErrNoTrace means that a store has no file of any backup of a guest. That proves no damage, because a share that isn't
// mounted looks the same, and a restore would then pass over a sound backup.
var ErrNoTrace = errors.New("none of its guest's backups is there: mount that place; if they are really lost, " +
	"`novaplan backup verify` notes that")

// LacksAll reports whether ErrNoTrace holds for a backup and one of its stores.
func (i Inspector) LacksAll(ctx context.Context, b *state.Backup, where state.BackupStore) bool {
	l := i.list(ctx, where, b)
	return l.err == nil && len(l.files) == 0
}
