package tend

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/reconcile/backup"
)

// Prune deletes the backups that the rules no longer keep now that made exists. It deletes the newest first, and never
// the parent of a remaining backup. A deletion that fails only causes a warning, and the next call retries it.
func (t *Tender) Prune(ctx context.Context, made *state.Backup) error {
	st := t.Record.State()
	rules := st.Desired.BackupRules(made.Instance)
	if !rules.HasPlace() || st.IsHeld(made.Instance.Tenant()) {
		return nil
	}
	if have, ok := st.BackupSubject(made.Instance); ok && have.UUID != made.UUID { // The rules are a successor's.
		return nil
	}
	if mutant.IgnoreHold {
		for _, held := range st.BackupsOf(made.UUID) {
			b := *held
			b.Hold, st.Backups = nil, st.Backups.With(b.ID, &b)
		}
	}
	old, inspector := st.Prunable(made, rules), t.NewInspector()
	all := st.BackupsOf(made.UUID)
	for inspected := map[string]bool{}; len(old) > 0; {
		// A backup displaces another only once its files have been seen. A broken one makes the rules keep others.
		at := slices.IndexFunc(all, func(b *state.Backup) bool {
			return !inspected[b.ID] && b.Damage == "" && b.CompetesWith(made) && !slices.Contains(old, b)
		})
		if at < 0 {
			break
		}
		b := *all[at]
		flaw, err := t.findFlaw(ctx, inspector.list(ctx, b.Store, &b), &b, time.Time{}) // It reads every manifest.
		if err != nil {
			return err
		}
		inspected[b.ID], b.Damage = true, flaw
		if flaw != "" {
			st.Backups = st.Backups.With(b.ID, &b) // This changes only the local copy of the record.
			all, old = st.BackupsOf(made.UUID), st.Prunable(made, rules)
		}
	}
	for _, b := range old {
		awaitsCopy := t.LacksCopy(made) && (b.HasManagedCopy() || !t.LacksCopy(b)) // b is off site, and made is not.
		if awaitsCopy || t.Record.State().Dependent([]string{b.ID}) != nil {
			continue
		}
		if err := t.pruneFiles(ctx, b); err != nil {
			t.Supervisor.Warn("the old backup " + b.ID + " stays for now: " + err.Error())
		} else if err := t.Record.CommitBackups(ctx, &state.BackupNews{Drop: []string{b.ID}}); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// PruneWithoutNew is Prune as if the subject's newest sound backup in a store had just been made.
func (t *Tender) PruneWithoutNew(ctx context.Context, where state.BackupStore, subject *state.Instance) error {
	st := t.Record.State()
	for _, b := range st.BackupsOf(subject.UUID) {
		if !b.Store.Same(where) || b.Instance != subject.Address || st.OriginOf(b) != nil {
			continue
		}
		if _, flaw := st.Chain(b); flaw == "" {
			return t.Prune(ctx, b)
		}
	}
	return nil
}

// pruneFiles deletes the files of a backup and of its copies. It fails if the store has none of the files, because the
// store may be unmounted, unless an earlier call has begun to delete them.
func (t *Tender) pruneFiles(ctx context.Context, b *state.Backup) error {
	if !t.Record.IsPruning(b.ID) {
		l := t.lookForWith(ctx, b.Store, []string{backup.HoldFile(b.ID)}, b)
		if l.err != nil {
			return l.err
		}
		if !backup.HasAny(l.files, b) {
			return fmt.Errorf("it is not in %s: mount that, or give it up with %s", b.Store,
				advise.Command("backup delete %s", b.ID))
		}
		if err := t.checkUnheld(ctx, b, l); err != nil && !mutant.IgnoreHold {
			return err
		}
		if err := t.Record.MarkPruning(ctx, b.ID); err != nil {
			return err
		}
	}
	if err := t.deleteCopies(ctx, b); err != nil {
		return err
	}
	return t.deleteRecorded(ctx, b.Store, b)
}

// Discard deletes and forgets the backups with these IDs, the newest first. A backup of another fleet, or in a store
// that has left the spec, is only forgotten.
func (t *Tender) Discard(ctx context.Context, ids []string) error {
	st := t.Record.State()
	if b := st.Dependent(ids); b != nil {
		return fmt.Errorf("%w: %s depends on %s by now", t.ErrInvalid, b.ID, b.Parent)
	}
	for _, b := range Lookup(st, ids) {
		var l listing
		if st.OriginOf(b) == nil && !t.hasLeftSpec(b.Store) {
			l = t.lookForWith(ctx, b.Store, []string{backup.HoldFile(b.ID)})
		}
		if err := cmp.Or(l.err, t.checkUnheld(ctx, b, l)); err != nil {
			return err
		}
	}
	for _, id := range ids {
		if u := st.UnfinishedWithID(id); u != nil {
			if _, err := t.Trim(ctx, u, nil); err != nil {
				return err
			}
		}
	}
	for _, b := range Lookup(st, ids) {
		if origin := st.OriginOf(b); origin != nil {
			t.Supervisor.Warn(fmt.Sprintf("the files of %s stay in %s: they belong to %s", b.ID, b.Store, origin))
		} else if err := t.deleteCopies(ctx, b); err != nil {
			return err
		} else if t.hasLeftSpec(b.Store) {
			t.Supervisor.Warn(fmt.Sprintf("the files of %s stay in %s, which is not in the spec", b.ID, b.Store))
		} else if err := t.deleteRecorded(ctx, b.Store, b); err != nil {
			return err
		}
		if err := t.Record.CommitBackups(ctx, &state.BackupNews{Drop: []string{b.ID}}); err != nil {
			return err
		}
	}
	return nil
}

// Lookup returns the backups with these IDs that are still recorded, the newest first.
func Lookup(st state.State, ids []string) (all []*state.Backup) {
	for _, id := range ids {
		if b, ok := st.Backups.Get(id); ok {
			all = append(all, b)
		}
	}
	slices.SortFunc(all, func(a, b *state.Backup) int { return b.At.Compare(a.At) })
	return all
}

// DeleteFiles removes from one store the manifest of a backup, and the files with these stems. Any may be missing.
func (t *Tender) DeleteFiles(ctx context.Context, where state.BackupStore, id string, stems []string) error {
	store, err := t.openToDelete(ctx, where)
	if err != nil {
		return err
	}
	return backup.Delete(ctx, store, id, stems)
}

func (t *Tender) openToDelete(ctx context.Context, where state.BackupStore) (backup.Store, error) {
	store, err := t.Stores.Open(ctx, where, false)
	if err != nil {
		return nil, err
	}
	return store, t.Record.CheckLeader()
}

// deleteRecorded removes a recorded backup from one of its stores, and its subfolder if it was the last there.
func (t *Tender) deleteRecorded(ctx context.Context, where state.BackupStore, b *state.Backup) error {
	store, err := t.openToDelete(ctx, where)
	if err != nil {
		return err
	}
	if b.IsPlain() { // It has no other files, and a host scans its pool for each name that doesn't exist.
		for _, name := range backup.FilesOf(b) {
			if err := store.Delete(ctx, name); err != nil {
				return err
			}
		}
	} else if err := backup.Delete(ctx, store, b.ID, b.Stems()); err != nil {
		return err
	}
	t.RemoveSubfolder(ctx, where, b.UUID, b.ID)
	return nil
}

// RemoveSubfolder removes the subfolder of a deleted backup, unless its guest has another there. A subfolder that holds
// any file stays.
func (t *Tender) RemoveSubfolder(ctx context.Context, where state.BackupStore, uuid, id string) {
	dir := where.Dir
	isThere := func(place state.BackupStore) bool { return place.Same(where) && place.Dir == dir }
	if dir == "" || slices.ContainsFunc(t.Record.State().BackupsOf(uuid), func(b *state.Backup) bool {
		return b.ID != id && slices.ContainsFunc(b.Places(), isThere)
	}) {
		return
	}
	where.Dir, where.Key = "", ""
	top, err := t.openToDelete(ctx, where)
	if err == nil {
		err = top.Delete(ctx, dir)
	}
	if err != nil {
		t.Log.Warn("a subfolder without backups stays", "store", where.String(), "subfolder", dir, "error", err)
	}
}

// hasLeftSpec reports whether the bucket or the host of a store has no block any more.
func (t *Tender) hasLeftSpec(where state.BackupStore) bool {
	st := t.Record.State()
	return where.Bucket != "" && st.Whole().BucketAt(where.Bucket) == nil ||
		where.InPool() && !where.Pool.Shared && st.Desired.Index.Hosts[where.Host] == nil
}
