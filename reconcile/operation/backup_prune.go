package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
)

// pruneBackups deletes the newest first, and never the parent of a remaining backup. The next backup retries failed
// deletions.
func pruneBackups(ctx context.Context, r *Runner) error {
	st, made := r.env.Record.State(), r.madeBackup()
	want := st.Desired.Index.BackupSubject(r.op.BackedUp())
	if made == nil || want == nil || !want.Backup.Elsewhere() || st.IsHeld(r.op.Owner()) {
		return nil
	}
	old, inspector := st.Prunable(made, want.Backup), r.newBackupInspector()
	for inspected := map[string]bool{}; len(old) > 0; {
		// A backup displaces another only once its files have been seen. A broken one makes the rules keep others.
		all := st.BackupsOf(made.UUID)
		at := slices.IndexFunc(all, func(b *state.Backup) bool {
			return !inspected[b.ID] && b.Damage == "" && b.CompetesWith(made) && !slices.Contains(old, b)
		})
		if at < 0 {
			break
		}
		b := *all[at]
		flaw, err := inspector.findFlaw(ctx, all[at])
		if err != nil {
			return err
		}
		inspected[b.ID], b.Damage = true, flaw
		if flaw != "" {
			st.Backups = st.Backups.With(b.ID, &b) // This is a copy of the record.
			old = st.Prunable(made, want.Backup)
		}
	}
	for _, b := range old {
		if r.env.Record.State().Dependent([]string{b.ID}) != nil || r.keepsForItsCopy(made, b) {
			continue
		}
		if err := r.pruneBackup(ctx, b); err != nil {
			r.warn("the old backup " + b.ID + " stays for now: " + err.Error())
		} else if err := r.commitBackups(ctx, &state.BackupNews{Drop: []string{b.ID}}); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// backupInspector looks at the files of backups, and lists each store once.
type backupInspector struct {
	r      *Runner
	stores map[state.BackupStore]listedStore
}

type listedStore struct {
	backup.Store
	files map[string]int64
	err   error
}

func (r *Runner) newBackupInspector() backupInspector {
	return backupInspector{r, map[state.BackupStore]listedStore{}}
}

func (i backupInspector) list(ctx context.Context, where state.BackupStore) listedStore {
	store, known := i.stores[where]
	if !known {
		store.Store, store.err = i.r.openStore(ctx, where, false)
		if store.err == nil {
			store.files, store.err = store.List(ctx)
		}
		i.stores[where] = store
	}
	return store
}

// findFlaw returns why a backup can't be relied on, or "". It records damage, unless the store can't be read or has
// nothing of the backup: then it may only be unmounted.
func (i backupInspector) findFlaw(ctx context.Context, b *state.Backup) (string, error) {
	store := i.list(ctx, b.Store)
	found, read := store.err, false
	if found == nil && !backup.HasAny(store.files, b) {
		found = fmt.Errorf("it is not in %s", b.Store)
	}
	if found == nil {
		read, found = backup.Inspect(ctx, store, store.files, b)
	}
	if errors.Is(found, backup.ErrDamaged) || found == nil && read {
		if err := i.r.noteDamage(ctx, b.ID, found); err != nil {
			return "", err
		}
	}
	if found == nil || ctx.Err() != nil {
		return "", ctx.Err()
	}
	i.r.warn(fmt.Sprintf("the backup %s doesn't count: %s", b.ID, found))
	return found.Error(), nil
}

// stepPruningPrefix, followed by an ID, is committed once the files of that backup were seen in their store.
const stepPruningPrefix = "pruning "

// pruneBackup deletes the files of a backup. It fails if there are none, because the store may not be mounted.
func (r *Runner) pruneBackup(ctx context.Context, b *state.Backup) error {
	if !r.isCommitted(stepPruningPrefix + b.ID) {
		store, err := r.openStore(ctx, b.Store, false)
		if err != nil {
			return err
		}
		files, err := store.List(ctx)
		if err != nil {
			return err
		}
		if !backup.HasAny(files, b) {
			return fmt.Errorf("it is not in %s: mount that, or give it up with %s", b.Store,
				advise.Command("backup delete %s", b.ID))
		}
		if err := r.commitStep(ctx, stepPruningPrefix+b.ID); err != nil {
			return err
		}
	}
	if err := r.deleteCopies(ctx, b); err != nil {
		return err
	}
	return r.deleteBackup(ctx, b.Store, b.ID, len(b.Disks))
}

// noteUnsoundSnapshots commits which earlier scheduled snapshots of the instance can't be seen whole, so that their
// rotation keeps others instead.
func noteUnsoundSnapshots(ctx context.Context, r *Runner) error {
	if r.op.Snapshot == nil || r.op.Snapshot.BackupOf == "" {
		return nil
	}
	st := r.env.Record.State()
	for _, s := range st.Snapshots.All() {
		if s.BackupOf != r.inst.UUID || !st.Rotates(s) {
			continue
		}
		at := disk.At(s.Host, s.Pool, s.Disk.Path)
		if s.Pool.Shared {
			at.Host = r.inst.Host
		}
		v, err := r.readFile(ctx, at)
		if err == nil && s.FileBytes != 0 && v.FileBytes != s.FileBytes {
			err = errors.New("its file has another length")
		}
		if err != nil && ctx.Err() == nil {
			r.warn(fmt.Sprintf("%s doesn't count: %s", s.Address, err))
			if err := r.commitOnce(ctx, state.StepUnsoundPrefix+s.Disk.Path); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}
