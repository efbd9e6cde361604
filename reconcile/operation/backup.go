package operation

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/transfer"
)

// backupSteps copy all disks of an instance to a store.
func backupSteps() []Step {
	return []Step{
		stampRequestStep(),
		thawStep(),
		{Name: "backup", Does: "Copy all disks from one instant, only the changed blocks where " +
			"a bitmap is intact. Compress them into the store, read them back, write the manifest and record the " +
			"backup.",
			Is: isBackedUp, Do: untilFenced(backUp), Undo: deleteBackupAttempts},
		{Name: "clean", Does: "Delete the temporary files, and the bitmap of the backup before.", Do: cleanAfterBackup},
		{Name: "copy", Does: "With copy_to, send what the bucket lacks of the backup's chain, and one older backup. " +
			"Read them back and record the copies.", Do: untilFenced(copyBackups)},
		{Name: "prune", Does: "Look at the files of the backups that the rules keep. Delete the others, unless " +
			"they have to stand in for broken ones.", Do: untilFenced(pruneBackups)},
	}
}

// backupID returns the ID of the backup that an attempt makes.
func (r *Runner) backupID(token string) string {
	return state.BackupID(r.journal().Subject().Name, r.op.Started, token)
}

// madeBackup returns the operation's backup once it is recorded, and otherwise nil.
func (r *Runner) madeBackup() *state.Backup {
	if tokens := r.journal().Attempts(); len(tokens) > 0 {
		b, _ := r.env.Record.State().Backups.Get(r.backupID(tokens[len(tokens)-1]))
		return b
	}
	return nil
}

func isBackedUp(_ context.Context, r *Runner) (bool, error) { return r.madeBackup() != nil, nil }

// backupStore returns where the backup goes. A pool is reached through the instance's host.
func (r *Runner) backupStore() state.BackupStore {
	where := r.op.Backup.Store
	if where.InPool() {
		where.Host = r.inst.Host
	}
	return where
}

func backUp(ctx context.Context, r *Runner) error {
	ctx = r.withLoneDisk(ctx)
	if err := deleteBackupAttempts(ctx, r); err != nil {
		return err
	}
	store, err := r.openStore(ctx, r.backupStore(), true)
	if err != nil {
		return err
	}
	if err := r.tender().CheckMounted(ctx, r.backupStore(), r.journal().Subject()); err != nil {
		return err
	}
	b, err := r.describeBackup(ctx)
	if err != nil {
		return err
	}
	parent, err := r.findParent(ctx, &b)
	if err != nil {
		return err
	}
	if err := r.beginAttempt(ctx); err != nil {
		return err
	}
	token := r.journal().Attempts()[len(r.journal().Attempts())-1]
	b.ID = r.backupID(token)
	m := backup.Manifest{Cluster: r.cluster, Fleet: r.fleet, Mode: r.env.Record.State().Mode}
	if err := r.addFirmware(ctx, &m); err != nil {
		return err
	}
	if r.journal().Subject().Found != nil {
		m.Document = r.inst.Found.Document
	}
	if err := r.saveDisks(ctx, store, &b, parent, token); err != nil {
		return err
	}
	b.Checked = time.Now().UTC()
	m.Backup = b
	if err := backup.WriteManifest(ctx, store, m); err != nil {
		return err
	}
	return r.tender().Record.CommitBackups(ctx, &state.BackupNews{Put: []state.Backup{b}})
}

// saveDisks puts the disks into the store, verifies their files, and completes b.
func (r *Runner) saveDisks(ctx context.Context, store backup.Store, b, parent *state.Backup, token string) error {
	if r.streamsBackup() {
		return r.streamBackup(ctx, store, b, parent, token)
	}
	if err := r.copyToScratch(ctx, b, parent, token); err != nil {
		return err
	}
	if r.staysOnHost() {
		return r.packScratch(ctx, b, token)
	}
	return r.saveScratch(ctx, store, b, token)
}

// describeBackup returns the backup's metadata before anything is copied.
func (r *Runner) describeBackup(ctx context.Context) (state.Backup, error) {
	b := state.Backup{Instance: r.journal().Subject().Address, UUID: r.journal().Subject().UUID, Store: r.backupStore()}
	if err := r.describeSubject(ctx, &b); err != nil {
		return b, err
	}
	for _, one := range r.journal().Subject().BackedUpDisks() {
		bytes, err := r.measureDisk(ctx, one.Disk)
		if err != nil {
			return b, fmt.Errorf("disk %s: %w", one.Name, err)
		}
		b.Disks = append(b.Disks, state.BackupDisk{
			Name: one.Name, Path: one.Path, Volume: one.Volume.UUID, Serial: one.Volume.Serial, Bytes: bytes,
			FirstPath: one.FirstPath,
		})
	}
	if len(b.Disks) == 0 {
		return b, fmt.Errorf("%w: %s has no disk", ErrInvalid, r.inst.Address)
	}
	return b, nil
}

// findParent returns the backup that an incremental one may add to, or nil. That is the instance's newest, if its whole
// chain is in this store, undamaged and shorter than the limit. Otherwise next gets the reason.
func (r *Runner) findParent(ctx context.Context, next *state.Backup) (*state.Backup, error) {
	st := r.env.Record.State()
	all, want := st.BackupsOf(r.journal().Subject().UUID), r.desired.Index.BackupSubject(next.Instance)
	if len(all) == 0 || all[0].Instance.Tenant() != r.inst.Address.Tenant() {
		return r.noParent(next, state.FullFirst)
	}
	chain, flaw := st.Chain(all[0])
	if flaw != "" {
		return r.noParent(next, state.FullBroken)
	}
	if want == nil || want.Backup == nil || len(chain) >= want.Backup.ChainLength() {
		return r.noParent(next, state.FullChain)
	}
	if r.op.Backup.Full {
		return r.noParent(next, state.FullScheduled)
	}
	inspector := r.tender().NewInspector()
	for _, b := range chain {
		if !b.Store.Same(r.backupStore()) {
			return r.noParent(next, state.FullPlace)
		}
		if b.IsPlain() != r.staysOnHost() || b.Store.Key != r.backupStore().Key {
			return r.noParent(next, state.FullFormat)
		}
		if flaw, err := inspector.FindFlaw(ctx, b); err != nil {
			return nil, err
		} else if flaw != "" {
			return r.noParent(next, state.FullBroken)
		}
	}
	return all[0], nil
}

// copyToScratch copies the disks into new temporary files, and notes in b how.
func (r *Runner) copyToScratch(ctx context.Context, b, parent *state.Backup, token string) error {
	h, err := r.storageHostFor(ctx, r.inst.Host, r.journal().ScratchPool())
	if err != nil {
		return err
	}
	rooms, err := r.roomForScratch(ctx, h, parent != nil)
	if err != nil {
		return err
	}
	copies := make([]hypervisor.DiskCopy, len(b.Disks))
	for n, d := range b.Disks {
		if err := r.createEmpty(ctx, r.journal().ScratchRef(token, n), disk.CopyFormat, d.Bytes); err != nil {
			return err
		}
		copies[n] = r.diskCopy(b, parent, n)
		copies[n].To = r.journal().ScratchRef(token, n).Path()
	}
	progress := func(now hypervisor.JobProgress) { r.reportBytes("copying its disks", now) }
	return r.whileRoomLasts(ctx, h, rooms, false, func(ctx context.Context) error { // A full pool ends this job.
		b.At = time.Now().UTC()
		done, err := h.BackUpDisks(ctx, r.inst.UUID, copies, hypervisor.MarkPrefix+b.ID, progress)
		if err == nil {
			r.noteCopied(b, parent, done)
		}
		return err
	})
}

// saveScratch compresses the temporary files into the store.
func (r *Runner) saveScratch(ctx context.Context, store backup.Store, b *state.Backup, token string) error {
	h, err := r.storageHostFor(ctx, r.inst.Host, r.journal().ScratchPool())
	if err != nil {
		return err
	}
	store = r.tender().Verifying(store, b)
	for n := range b.Disks {
		d, progress := &b.Disks[n], r.transferProgress("compressing "+b.Disks[n].Name)
		err := backup.SaveDisk(ctx, store, backup.DiskFile(b.ID, n), d, func(w io.Writer) error {
			_, err := transfer.Download(ctx, h, r.journal().ScratchRef(token, n), w, progress)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// deleteBackupAttempts removes all traces of attempts that made no backup. A store that fails must not keep the
// instance busy, so files there may be left.
func deleteBackupAttempts(ctx context.Context, r *Runner) error {
	if err := retireFiles(ctx, r); err != nil {
		return err
	}
	var failed []string
	for _, token := range r.journal().Attempts() {
		if _, made := r.env.Record.State().Backups.Get(r.backupID(token)); !made {
			failed = append(failed, r.backupID(token))
		}
	}
	r.dropMarks(ctx, failed)
	for _, id := range failed {
		err := r.tender().DeleteFiles(ctx, r.backupStore(), id, len(r.journal().Subject().BackedUpDisks()))
		if err != nil {
			r.warn("files of the unfinished backup " + id + " may be left: " + err.Error())
		}
	}
	return ctx.Err()
}

func cleanAfterBackup(ctx context.Context, r *Runner) error {
	if err := retireFiles(ctx, r); err != nil {
		return err
	}
	made := r.madeBackup()
	for _, b := range r.env.Record.State().BackupsOf(r.journal().Subject().UUID) {
		if made != nil && b.ID != made.ID {
			r.dropMarks(ctx, []string{b.ID})
			break
		}
	}
	return ctx.Err()
}

// dropMarks removes the bitmaps that began with these backups. One that stays costs a little memory and nothing else.
func (r *Runner) dropMarks(ctx context.Context, ids []string) {
	if len(ids) == 0 {
		return
	}
	var marks []string
	for _, id := range ids {
		marks = append(marks, hypervisor.MarkPrefix+id)
	}
	h, err := r.claimedHost(ctx, r.inst.Host)
	if err == nil {
		err = h.DropMarks(r.withLoneDisk(ctx), r.inst.UUID, marks)
	}
	if err != nil {
		r.log.Warn("a bitmap that is no longer needed may be left", "error", err)
	}
}
