package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/transfer"
)

// revertRebuildSteps return an instance to the disks that a rebuild or a restore moved to the trash. Its current ones
// go to the trash once the guest runs on the old ones. Until then either can be used, because a disk is not written
// while no guest runs on it.
func revertRebuildSteps() []Step {
	return []Step{
		checkDomainStep(),
		sameFilesStep(),
		{Name: "copy", Does: "Copy the previous disks that are in another pool or on another host, and verify the " +
			"copies. The guest keeps running.",
			Is: areOldDisksCopied, Do: copyOldDisks, Undo: retireFiles},
		{Name: "disk", Does: "Check that the previous disks and their backing images are intact.",
			Is: hasOldDisks, Do: doNothing},
		wasOnStep(),
		shutdownStep(wasStopped),
		committedCutStep(),
		{Name: "grow", Does: "Grow each previous disk if the current one is larger.", Do: growOldDisks},
		giveTPMStep(),
		{Name: "define", Does: "Define the domain with the previous disks.", Is: isDefined,
			Do: defineDomain, Undo: defineAsBefore, Committed: true},
		giveFirmwareStep(),
		{Name: "start", Does: "Verify leadership and start the guest if it was running.", Is: isRestartedOnReplacements,
			Do: startGuest},
		{Name: "booted",
			Does: "Verify that the guest runs on those disks. The replaced ones go to the trash.",
			Do:   verifyRestarted, Committed: true, Final: true},
		{Name: "label", Does: "Move the labels of volumes to their previous files.", Do: relabelVolumes,
			Tidies: true},
	}
}

// oldDisks returns the disks that the instance gets back.
func (r *Runner) oldDisks() (disks []state.Disk) {
	if len(r.op.Swaps) == 0 {
		return r.journal().Disks(hypervisor.DiskRoot)
	}
	for _, s := range r.op.Swaps {
		disks = append(disks, r.inst.Disks[s.Disk])
	}
	return disks
}

// hasOldDisks fails unless the old disks exist, and their backing images too. An image is kept in the same pool as its
// overlays.
func hasOldDisks(ctx context.Context, r *Runner) (bool, error) {
	for _, d := range r.oldDisks() {
		if _, err := r.readOldDisk(ctx, r.refOf(r.inst.Host, d), d); err != nil {
			return false, err
		}
	}
	for n, d := range r.oldDisks() {
		trash, ok := r.env.Record.State().Trash.Get(r.op.RevertedTrash()[n])
		if ok && (len(r.op.Swaps) == 0 || !r.op.Swaps[n].Copy) { // The source of a copy was checked before it was read.
			if err := r.checkNoOverlayInTrash(ctx, trash, r.inst, r.refOf(r.inst.Host, d)); err != nil {
				return false, err
			}
		}
	}
	return true, nil
}

// readOldDisk is DescribeDisk, and also looks for a backing file in the same pool.
func (r *Runner) readOldDisk(ctx context.Context, at disk.Ref, d state.Disk) (hypervisor.Volume, error) {
	v, err := r.access().DescribeDisk(ctx, at, d)
	if err == nil && v.BackingPath != "" && at.Backing(v).Pool == at.Pool {
		_, err = r.readFile(ctx, at.Backing(v))
	}
	if errors.Is(err, hypervisor.ErrNotFound) {
		err = fmt.Errorf("%w: %s on %s, or its backing image, is missing: %s stays as it is",
			ErrInvalid, d.Path, r.hostName(at.Host), r.inst.Address)
	}
	return v, err
}

func growOldDisks(ctx context.Context, r *Runner) error {
	for _, d := range r.oldDisks() {
		if err := r.growTo(ctx, r.refOf(r.inst.Host, d), d); err != nil {
			return err
		}
	}
	return nil
}

// growTo gives an unused file the size of d, if the disk has grown since the file was a copy of it.
func (r *Runner) growTo(ctx context.Context, at disk.Ref, d state.Disk) error {
	v, err := r.access().DescribeDisk(ctx, at, d)
	if err != nil || v.Bytes > d.Bytes-mib { // Sizes are recorded in whole MiB.
		return err
	}
	return r.changeDomain(ctx, at.Host, func(h hypervisor.Host) error { return at.Grow(ctx, h, d.Bytes) })
}

func areOldDisksCopied(_ context.Context, r *Runner) (bool, error) {
	return r.isCommitted(state.StepCopied) ||
		!slices.ContainsFunc(r.op.Swaps, func(s state.Swap) bool { return s.Copy }), nil
}

func copyOldDisks(ctx context.Context, r *Runner) error {
	if err := retireFiles(ctx, r); err != nil {
		return err
	}
	if err := r.beginAttempt(ctx); err != nil {
		return err
	}
	disks := slices.Clone(r.inst.Disks)
	for _, d := range r.inst.BackedUpDisks() {
		at := slices.IndexFunc(r.op.Swaps, func(s state.Swap) bool { return s.Copy && s.Disk == d.Index })
		if at < 0 {
			continue
		}
		to := r.refOf(r.inst.Host, d.Disk).Sibling(r.journal().RestoredName(d, r.lastAttempt(), d.Format))
		if err := r.copyFromTrash(ctx, r.op.Swaps[at].Trash, to, d.Disk); err != nil {
			return fmt.Errorf("%s: %w", d.Name, err)
		}
		disks[d.Index].Path = to.Path()
	}
	r.inst.Disks = disks
	return r.commitStep(ctx, state.StepCopied)
}

// copyFromTrash copies the disk of an entry to a new volume, which is to be the disk d.
func (r *Runner) copyFromTrash(ctx context.Context, id string, to disk.Ref, d state.Disk) error {
	trash, ok := r.env.Record.State().Trash.Get(id)
	if !ok {
		return fmt.Errorf("%w: it is no longer in the trash", ErrInvalid)
	}
	old := trash.Disks[0]
	from := disk.At(trash.Host, trash.Pool, old.Path)
	if trash.Pool.Shared {
		from.Host = r.inst.Host
	}
	top, v, err := r.openInTrash(ctx, trash, r.inst, from, old)
	if err != nil {
		return err
	}
	req := transfer.Request{From: sourceOf(top, v, old), To: to, Format: d.Format, Create: r.createLike, Exact: true}
	switch {
	case !disk.AreFiles(from.Pool, to.Pool):
		req.Bytes = d.Bytes
	case disk.StandsOnBase(v): // Other backing files than an image are merged.
	case v.BackingPath != "" && r.inst.Found == nil && top == from:
		if err := r.provideOldImage(ctx, from.Sibling(disk.NameOf(v.BackingPath))); err != nil {
			return err
		}
		req.Backing = r.backing.Path
	}
	err = r.transfers().Run(ctx, req)
	if errors.Is(err, hypervisor.ErrNoSpace) {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return err
}

// openInTrash returns the file with the newest data of the disk d that owner has left in the trash.
func (r *Runner) openInTrash(
	ctx context.Context, trash *state.Trash, owner *state.Instance, at disk.Ref, d state.Disk,
) (top disk.Ref, v hypervisor.Volume, err error) {
	if err = r.checkNoOverlayInTrash(ctx, trash, owner, at); err == nil {
		top, err = r.findTopInTrash(ctx, trash, at)
	}
	if err == nil {
		v, err = r.readOldDisk(ctx, top, d)
	}
	return top, v, err
}

// provideOldImage makes the previous root disk's backing image available in the instance's pool.
func (r *Runner) provideOldImage(ctx context.Context, at disk.Ref) error {
	base, err := r.readFile(ctx, at)
	if err != nil {
		return err
	}
	dest, err := r.storageHost(ctx, r.inst.Host)
	if err != nil {
		return err
	}
	got, err := r.findSameImage(ctx, dest, base)
	if errors.Is(err, hypervisor.ErrNotFound) {
		got, err = r.copyBase(ctx, dest, at, base, r.inst.Image)
	}
	r.backing = got
	return err
}
