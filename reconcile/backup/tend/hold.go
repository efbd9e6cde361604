package tend

import (
	"context"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/reconcile/backup"
)

// Hold holds the backups with these IDs. The record comes first, so that a store which is out of reach delays nothing.
func (t *Tender) Hold(ctx context.Context, ids []string, hold *state.BackupHold) error {
	holds := map[string]*state.BackupHold{}
	for _, id := range ids {
		holds[id] = hold
	}
	if err := t.Record.CommitBackups(ctx, &state.BackupNews{Holds: holds}); err != nil {
		return err
	}
	var failed error
	for _, id := range ids {
		b, ok := t.Record.State().Backups.Get(id)
		if !ok || t.Record.IsBeingPruned(id) {
			failed = errors.Join(failed, fmt.Errorf("%w: %s was deleted meanwhile", t.ErrInvalid, id))
			continue
		}
		err := t.inOwnPlaces(ctx, b, func(s backup.Store) error { return backup.WriteHold(ctx, s, id, hold) })
		if ctx.Err() != nil || t.Supervisor.IsInterruption(err) {
			return errors.Join(err, ctx.Err())
		} else if err != nil {
			failed = errors.Join(failed, fmt.Errorf("%w: %s is held, but only as long as the record lasts: %w; %s tries again",
				t.ErrInvalid, id, err, advise.Command("backup hold %s", id)))
		}
	}
	return failed
}

// Release ends the holds of the backups with these IDs. Their files go first, or pruning would find the holds again.
func (t *Tender) Release(ctx context.Context, ids []string) error {
	for _, b := range Lookup(t.Record.State(), ids) {
		err := t.inOwnPlaces(ctx, b, func(s backup.Store) error { return s.Delete(ctx, backup.HoldFile(b.ID)) })
		if err == nil {
			err = t.Record.CommitBackups(ctx, &state.BackupNews{Holds: map[string]*state.BackupHold{b.ID: nil}})
		}
		if err != nil {
			return fmt.Errorf("%s: %w", b.ID, err)
		}
	}
	return nil
}

// inOwnPlaces changes the store of a backup and those of the copies that are deleted with it.
func (t *Tender) inOwnPlaces(ctx context.Context, b *state.Backup, change func(backup.Store) error) (failed error) {
	for _, where := range b.Places() {
		if where != b.Store && !where.Managed || t.hasLeftSpec(where) {
			continue
		}
		store, err := t.openToDelete(ctx, where)
		if err == nil {
			err = change(store)
		}
		failed = errors.Join(failed, err)
	}
	return failed
}

// checkUnheld fails if a backup is held. It asks the store too, and records a hold that only that has.
func (t *Tender) checkUnheld(ctx context.Context, b *state.Backup, l listing) error {
	if _, isHeld := l.files[backup.HoldFile(b.ID)]; isHeld {
		if err := t.learnHold(ctx, l.store, b.ID); err != nil {
			return err
		}
	} else if t.Record.State().HeldAmong([]string{b.ID}) == nil {
		return nil
	}
	return fmt.Errorf("%w: %s is held until an admin runs %s", t.ErrInvalid, b.ID, advise.Command("backup release %s", b.ID))
}

// learnHold records the hold whose file a store has, unless the record has one.
func (t *Tender) learnHold(ctx context.Context, store backup.Store, id string) error {
	st := t.Record.State()
	if b, ok := st.Backups.Get(id); !ok || b.Hold != nil || !st.TakesBackupParts() {
		return nil
	}
	hold, err := backup.ReadHold(ctx, store, id)
	if err != nil {
		return err
	}
	return t.Record.CommitBackups(ctx, &state.BackupNews{Holds: map[string]*state.BackupHold{id: hold}})
}
