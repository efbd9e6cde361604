package operation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/disk/sharedpool"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/spec"
)

// deleteDisk is deleteFile for a disk that was created on the instance's host.
func (r *Runner) deleteDisk(ctx context.Context, d state.Disk) error {
	return r.deleteFile(ctx, r.refOf(r.inst.Host, d))
}

// deleteDisks retires the files of disks on a host.
func (r *Runner) deleteDisks(ctx context.Context, host spec.Address, disks []state.Disk) error {
	files := make([]journal.File, len(disks))
	for i, d := range disks {
		files[i], _ = r.journal().EntryOf(r.refOf(host, d))
		files[i].Disk = d
	}
	return r.retire(ctx, files)
}

func (r *Runner) deleteFile(ctx context.Context, at disk.Ref) error {
	f, _ := r.journal().EntryOf(at)
	return r.deleteEntry(ctx, f)
}

// deleteEntry gets rid of a file that the operation no longer needs. The file goes to the trash if the guest may have
// written data to it that is nowhere else, or if the gate keeps it. It fails while the instance's domain is active on
// the file.
func (r *Runner) deleteEntry(ctx context.Context, f journal.File) error {
	at, reading := f.Ref, ctx
	if disk.RoleOf(at.Name) == hypervisor.DiskConfig { // Its format never changes.
		reading = hypervisor.WithMaxAge(ctx, time.Hour)
	}
	v, err := r.readFile(reading, at)
	if errors.Is(err, hypervisor.ErrNotFound) && r.mayBeOutOfSight(f) {
		if err := r.checkPoolMounted(ctx, at); err != nil {
			return err
		}
		v, err = r.readFile(ctx, at) // The host may have got the pool back only just now.
	}
	if errors.Is(err, hypervisor.ErrNotFound) {
		return nil
	}
	mayHaveUsers := !disk.IsAuxiliary(at.Name) || f.Disk.Role == "scratch" // See disk.Target.Abandoned.
	if err != nil || mayHaveUsers && r.env.Record.State().HasInTrash(at.Host, at.RecordedPool(), at.Path()) {
		return err
	}
	written, err := r.mayHoldWrites(ctx, f, v)
	if err != nil {
		return err
	}
	if written {
		return r.trashFile(ctx, at, v, "the guest may have written to it")
	}
	if st := r.env.Record.State(); f.HoldsData() && f.Stage >= journal.Offered && st.MayHaveOnlyCopies(r.operationIn(st)) {
		return r.trashFile(ctx, at, v, "its original is on a fenced host")
	}
	if r.lacksOriginal(ctx, f) {
		return r.trashFile(ctx, at, v, state.OriginalUnread)
	}
	if disk.TraitsOf(at.Pool).InstantSnapshots && len(r.env.Record.State().HeldSnapshots()[at.Path()]) > 0 {
		return r.trashFile(ctx, at, v, "it holds a snapshot")
	}
	err = r.passGate(ctx, at)
	if errors.Is(err, disk.ErrUnread) && r.isFence(at) {
		return r.passGate(ctx, at) // Ask again: in the trash it would still let a late migration begin.
	}
	if errors.Is(err, disk.ErrInUse) || errors.Is(err, disk.ErrUnread) && !isUnanswered(err) && ctx.Err() == nil {
		return r.trashFile(ctx, at, v, err.Error())
	}
	return err
}

// mayBeOutOfSight reports whether a missing file may have writes of the guest, and is in a shared folder. Only a folder
// looks empty to a host that has lost it.
func (r *Runner) mayBeOutOfSight(f journal.File) bool {
	isUnused := (r.op.Action == state.Create || r.op.Action == state.CreateVolume) && r.op.Kind == "" &&
		!r.resumed && !r.begun["define"]
	return f.Ref.Pool.Shared && disk.AreFiles(f.Ref.Pool) && f.HoldsData() && f.Stage >= journal.Offered && !isUnused &&
		!slices.Contains(r.deleted, f.Ref)
}

// checkPoolMounted fails if the host of a missing file doesn't see its pool's marker or, where there is none, any file.
func (r *Runner) checkPoolMounted(ctx context.Context, at disk.Ref) error {
	st := r.env.Record.State()
	h, err := r.storageHostFor(ctx, at.Host, at.Pool)
	if err != nil {
		return err
	}
	if id := st.IdentityOf(st.Whole(), at.Pool.Path); id.Binds() {
		if changed, err := sharedpool.ReadMarker(ctx, st, h, id.Path); err != nil || changed == id.Changed {
			return err
		}
	} else if files, err := h.SelectVolumes(ctx, at.Pool, hypervisor.NamesOnly); len(files) > 0 ||
		err != nil && !errors.Is(err, hypervisor.ErrNotFound) {
		return err
	}
	return fmt.Errorf("%w: %s is missing on %s, which may have lost the pool", hypervisor.ErrRefused, at.Path(),
		r.hostName(at.Host))
}

// lacksOriginal reports whether a shelve or a move between pools has made a complete copy of a disk that is now missing
// or can't be read.
func (r *Runner) lacksOriginal(ctx context.Context, f journal.File) bool {
	if r.op.Action == state.Shelve {
		f.Of = slices.IndexFunc(r.inst.Disks, func(d state.Disk) bool { return d.Role == f.Disk.Role })
	} else if r.op.Action != state.MoveDisks {
		return false
	}
	if !f.Latest || f.Stage != journal.Filled || !f.HoldsData() || f.Of < 0 {
		return false
	}
	exists, err := r.fileExists(ctx, r.refOf(r.inst.Host, r.inst.Disks[f.Of]))
	return err != nil || !exists
}

// isFence reports whether a file is the config drive at the destination of a live migration; see retire.
func (r *Runner) isFence(at disk.Ref) bool {
	return r.op.Action == state.Migrate && r.op.Kind == state.Live && at.Host == r.op.To &&
		disk.RoleOf(at.Name) == hypervisor.DiskConfig
}

// passGate deletes a file, unless the instance's active domain or any other domain of its host uses it.
func (r *Runner) passGate(ctx context.Context, at disk.Ref) error {
	h, err := r.storageHostFor(ctx, at.Host, at.Pool)
	if err != nil {
		return err
	}
	if !disk.AreFiles(at.Pool) {
		if err := r.transfers().EndCopiesInto(ctx, h, at); err != nil {
			return err
		}
	}
	if r.op.Action == state.Terminate && disk.RoleOf(at.Name) == hypervisor.DiskConfig {
		shared, _ := r.env.listings.LoadOrStore(at.Host, &sharedListing{turn: make(chan struct{}, 1)})
		h = listingHost{h, shared.(*sharedListing), r.op.Request}
	}
	return r.guest().DeleteUnused(ctx, h, at)
}

// mayHoldWrites reports whether a file may have data of the guest that no other file has.
func (r *Runner) mayHoldWrites(ctx context.Context, f journal.File, v hypervisor.Volume) (bool, error) {
	// Only a file can be seen to be blank. Of any other volume, a first run knows whether a domain has had it.
	isBlank := disk.IsBlank(v) || !disk.AreFiles(f.Ref.Pool) && !r.resumed && !r.begun["define"]
	if !f.HoldsData() || f.Stage < journal.Offered || f.Is(journal.StartsBlank) && isBlank ||
		mutant.UndoDeletesUsedDisk && f.Is(journal.StartsBlank|journal.Layered) {
		return false, nil
	}
	if len(f.Fingerprints) == 0 {
		return true, nil
	}
	unwritten, err := r.areUnwritten(ctx, f.Attempt, f.Ref)
	return !unwritten, err
}

// trashFile moves a file to the trash at once.
func (r *Runner) trashFile(ctx context.Context, at disk.Ref, v hypervisor.Volume, why string) error {
	if err := r.guest().CheckFileUnused(ctx, at); err != nil {
		return err
	}
	return r.commitTrash(ctx, at, v, why)
}

// commitTrash is trashFile without a look at the domain.
func (r *Runner) commitTrash(ctx context.Context, at disk.Ref, v hypervisor.Volume, why string) error {
	if err := r.checkNoLateArrival(ctx, at); err != nil {
		return err
	}
	role := disk.RoleOf(at.Name)
	if f, made := r.journal().EntryOf(at); made && !f.Disk.Found {
		role = hypervisor.DiskRole(f.Disk.Role)
	}
	d := state.Disk{
		Role: cmp.Or(string(role), state.DiskData), Path: at.Path(), Format: v.Format, Bytes: v.Bytes,
		Found: role == "",
	}
	err := r.commit(ctx, state.Command{TrashFile: &state.TrashFile{
		Operation: r.op.ID, Epoch: r.op.Epoch, Host: at.Host, Pool: at.RecordedPool(), Disk: d, Why: why,
	}})
	if err == nil {
		r.warn(fmt.Sprintf("%s on %s goes to the trash: %s", at.Path(), r.hostName(at.Host), why))
	}
	return err
}
