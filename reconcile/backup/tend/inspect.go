package tend

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
)

// listing is an open store with the lengths of its files, or the error of opening or listing the store.
type listing struct {
	store backup.Store
	files map[string]int64
	err   error
}

// Inspector looks at the files of backups, and lists each store only once.
type Inspector struct {
	*Tender
	listings map[state.BackupStore]listing
}

// NewInspector returns an Inspector that has listed no store yet.
func (t *Tender) NewInspector() Inspector { return Inspector{t, map[state.BackupStore]listing{}} }

func (i Inspector) list(ctx context.Context, where state.BackupStore) listing {
	l, known := i.listings[where]
	if !known {
		l.store, l.err = i.Stores.Open(ctx, where, false)
		if l.err == nil {
			l.files, l.err = l.store.List(ctx)
		}
		i.listings[where] = l
	}
	return l
}

// FindFlaw returns why a backup can't be relied on, or "". It records damage, unless the store can't be read or has no
// file of the backup, because such a store may only be unmounted.
func (i Inspector) FindFlaw(ctx context.Context, b *state.Backup) (string, error) {
	l := i.list(ctx, b.Store)
	flaw, verified := l.err, false
	if flaw == nil && !backup.HasAny(l.files, b) {
		flaw = fmt.Errorf("it is not in %s", b.Store)
	}
	if flaw == nil {
		verified, flaw = backup.Inspect(ctx, l.store, l.files, b)
	}
	if errors.Is(flaw, backup.ErrDamaged) || flaw == nil && verified {
		if err := i.NoteDamage(ctx, b.ID, flaw); err != nil {
			return "", err
		}
	}
	if flaw == nil || ctx.Err() != nil {
		return "", ctx.Err()
	}
	i.Supervisor.Warn(fmt.Sprintf("the backup %s doesn't count: %s", b.ID, flaw))
	return flaw.Error(), nil
}

// CheckMounted fails if a store lacks the newest backup that the record has there, as an empty mount point does. It
// looks for a backup of the subject, or else of the subject's stack. A damaged backup proves nothing.
func (t *Tender) CheckMounted(ctx context.Context, where state.BackupStore, subject *state.Instance) error {
	var newest *state.Backup
	for _, b := range t.Record.State().Backups.All() {
		switch own := b.UUID == subject.UUID; {
		case !b.Store.Same(where) || b.Instance.Tenant() != subject.Address.Tenant():
		case newest == nil, own && newest.UUID != subject.UUID,
			own == (newest.UUID == subject.UUID) && b.At.After(newest.At):
			newest = b
		}
	}
	if newest == nil || newest.Damage != "" {
		return nil
	}
	if l := t.NewInspector().list(ctx, newest.Store); l.err != nil || backup.HasAny(l.files, newest) {
		return l.err
	}
	return fmt.Errorf("%w: %w", t.ErrInvalid, backup.Unmounted(newest))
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
