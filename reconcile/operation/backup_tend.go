package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/backup"
)

func verifyBackupSteps() []Step {
	return []Step{{Name: "verify", Do: verifyBackups,
		Does: "Read all files of the backups and of those that they stand on, and record which are damaged."}}
}

func discardBackupSteps() []Step {
	return []Step{{Name: "discard", Does: "Delete the files of the backups, the newest first.", Do: discardBackups}}
}

func scanBackupSteps() []Step {
	return []Step{{Name: "scan", Does: "Record the backups whose manifests are in a store.", Do: scanBackups}}
}

// openStore opens a store of backups, to write to it or only to read. A shared pool is reached through the instance's
// host, or else any that answers.
func (r *Runner) openStore(ctx context.Context, where state.BackupStore, write bool) (backup.Store, error) {
	if where.Folder != "" {
		store, err := r.env.Backups.Open(where.Folder, write)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
		}
		return store, nil
	}
	if where.Pool.Shared && r.inst != nil {
		where.Host = r.inst.Host
	}
	pool := hypervisorPool(where.Pool)
	h, err := r.storageHostFor(ctx, where.Host, pool)
	for i := 0; err != nil && pool.Shared && r.inst == nil && i < len(r.desired.Spec.Hosts); i++ {
		h, err = r.storageHostFor(ctx, r.desired.Spec.Hosts[i].Address, pool)
	}
	if err != nil && (r.inst == nil || where.Host != r.inst.Host) {
		err = asDefinite(err) // Nothing is left half done on that host, so there is no reason to wait for it.
	}
	return backup.InPool(h, pool), err
}

// commitBackups records news about backups.
func (r *Runner) commitBackups(ctx context.Context, news *state.BackupNews) error {
	return r.commit(ctx, state.Command{
		Step: &state.Step{Operation: r.op.ID, Epoch: r.op.Epoch, Step: "backups", Backups: news},
	})
}

func (r *Runner) deleteBackup(ctx context.Context, where state.BackupStore, id string, disks int) error {
	store, err := r.openStore(ctx, where, false)
	if err != nil {
		return err
	}
	if err := r.checkLeader(); err != nil {
		return err
	}
	return backup.Delete(ctx, store, id, disks)
}

// warn tells the user of something that doesn't make the operation fail.
func (r *Runner) warn(message string) {
	r.log.Warn(message)
	r.report(planner.Progress{Step: state.StepWarning, Message: message})
}

// namedBackups returns the operation's backups that are still recorded, the newest first.
func (r *Runner) namedBackups(st state.State) (all []*state.Backup) {
	for _, id := range r.op.Backup.IDs {
		if b, ok := st.Backups.Get(id); ok {
			all = append(all, b)
		}
	}
	slices.SortFunc(all, func(a, b *state.Backup) int { return b.At.Compare(a.At) })
	return all
}

// noteDamage records the result of reading a backup, and returns an error that says nothing about its files.
func (r *Runner) noteDamage(ctx context.Context, id string, found error) error {
	damage := ""
	if errors.Is(found, backup.ErrDamaged) && ctx.Err() == nil {
		damage = strings.TrimPrefix(found.Error(), backup.ErrDamaged.Error()+": ")
	} else if found != nil {
		return found
	}
	return r.commitBackups(ctx, &state.BackupNews{Checked: map[string]string{id: damage}})
}

func verifyBackups(ctx context.Context, r *Runner) error {
	st, read := r.env.Record.State(), map[string]bool{}
	for _, named := range r.namedBackups(st) {
		chain, _ := st.Chain(named)
		for _, b := range chain {
			if read[b.ID] {
				continue
			}
			if read[b.ID] = true; r.isAborted() {
				return ErrAborted
			}
			r.report(planner.Progress{Step: "verifying " + b.ID})
			store, err := r.openStore(ctx, b.Store, false)
			if err != nil {
				return err
			}
			if err := r.noteDamage(ctx, b.ID, backup.Verify(ctx, store, b)); err != nil {
				return err
			}
		}
	}
	var flaws []string
	st = r.env.Record.State()
	for _, b := range r.namedBackups(st) {
		if _, flaw := st.Chain(b); flaw != "" {
			flaws = append(flaws, flaw)
		}
	}
	if len(flaws) > 0 {
		return fmt.Errorf("%d of %d can't be restored: %s", len(flaws), len(r.op.Backup.IDs), flaws[0])
	}
	return nil
}

func discardBackups(ctx context.Context, r *Runner) error {
	st := r.env.Record.State()
	if b := st.Dependent(r.op.Backup.IDs); b != nil {
		return fmt.Errorf("%w: %s stands on %s by now", ErrInvalid, b.ID, b.Parent)
	}
	for _, b := range r.namedBackups(st) {
		// The files of a host that has left the fleet can only be forgotten.
		if b.Store.Folder == "" && !b.Store.Pool.Shared && r.desired.Index.Hosts[b.Store.Host] == nil {
			r.warn(fmt.Sprintf("the files of %s stay in %s, which is not in the spec", b.ID, b.Store))
		} else if err := r.deleteBackup(ctx, b.Store, b.ID, len(b.Disks)); err != nil {
			return err
		}
		if err := r.commitBackups(ctx, &state.BackupNews{Drop: []string{b.ID}}); err != nil {
			return err
		}
	}
	return nil
}

// scanBackups records the backups of a store. One that the record has elsewhere is taken from here only if it is no
// longer there, because both may be one folder under two names.
func scanBackups(ctx context.Context, r *Runner) error {
	where, st := r.op.Backup.Store, r.env.Record.State()
	store, err := r.openStore(ctx, where, false)
	if err != nil {
		return err
	}
	files, err := store.List(ctx)
	if err != nil {
		return err
	}
	ids := backup.IDs(files)
	if len(ids) == 0 {
		return fmt.Errorf("%w: there are no backups in %s", ErrInvalid, where)
	}
	listed := map[state.BackupStore]map[string]int64{where: files}
	for _, id := range ids {
		known, _ := st.Backups.Get(id)
		if known != nil && (known.Store.Same(where) || r.isStillThere(ctx, known, listed)) {
			continue
		}
		m, err := backup.ReadManifest(ctx, store, id)
		switch {
		case errors.Is(err, backup.ErrDamaged):
			r.warn("a backup is left out, it is " + err.Error())
		case err != nil:
			return err
		case m.Mode != st.Mode:
			r.warn(fmt.Sprintf("%s is left out: it is of a fleet in mode %.10q", id, m.Mode))
		default:
			b := r.scannedBackup(m, known, backup.IsListed(files, &m.Backup))
			if err := r.commitBackups(ctx, &state.BackupNews{Put: []state.Backup{b}}); err != nil {
				return err
			}
		}
	}
	return nil
}

// isStillThere reports whether an undamaged backup is where the record says. listed holds the stores that were listed.
func (r *Runner) isStillThere(
	ctx context.Context, b *state.Backup, listed map[state.BackupStore]map[string]int64,
) bool {
	if _, ok := listed[b.Store]; !ok {
		listed[b.Store] = nil
		if store, err := r.openStore(ctx, b.Store, false); err == nil {
			listed[b.Store], _ = store.List(ctx) // A store that can't be read has nothing.
		}
	}
	return b.Damage == "" && backup.IsListed(listed[b.Store], b)
}

// scannedBackup returns the entry for a manifest. known, which may be nil, is the one that the record has.
func (r *Runner) scannedBackup(m *backup.Manifest, known *state.Backup, complete bool) state.Backup {
	b := m.Backup
	b.Store, b.Damage = r.op.Backup.Store, ""
	if m.Cluster != r.cluster { // A stack of another fleet is not the one that has its name here.
		b.Instance, b.Pinned = b.Instance.Local(), true
	}
	for _, in := range r.env.Record.State().Instances.All() {
		if in.UUID == b.UUID && in.Address.Tenant() == m.Backup.Instance.Tenant() { // as after a takeover
			b.Instance, b.Pinned = in.Address, false
		}
	}
	if known != nil {
		b.Instance, b.Pinned = known.Instance, known.Pinned
	}
	if !complete {
		b.Damage = "one of its files is missing or has another length"
	}
	return b
}
