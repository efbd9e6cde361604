package operation

import (
	"context"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/transfer"
	"github.com/novaplan/novaplan/spec"
)

// transfers returns what makes the operation's copies of idle disks.
func (r *Runner) transfers() *transfer.Env {
	e := r.access().Transfers()
	e.Create, e.Commit, e.Steps = r.createLike, r.commitStep, r.journal().StepsWith
	e.Copier, e.CallerEndsCopiers = r.copierUUID(), r.op.Action == state.Migrate && r.op.Kind == state.Cold
	e.BytesPerSecond, e.CheckLeader = r.backupBandwidth(), r.base.CheckLeader
	return e
}

// copierUUID is the guest's UUID if possible, because hosts keep a log for each. Ending the copiers of a guest's UUID
// ends the guest's own mirrors too, so an operation that mirrors needs another.
func (r *Runner) copierUUID() string {
	if r.op.IsBackup() {
		return r.backupCopierUUID()
	}
	if r.inst == nil || r.op.Kind == state.Live || r.op.Action == state.MoveDisks {
		return state.InstanceUUID(r.cluster, spec.Address(r.op.ID), 0)
	}
	return r.inst.UUID
}

// verifyCopy reads the whole copy of a disk, checks its format and size, and returns it with the digest that identifies
// it from then on. Of a volume that is no file it checks only the size, because its zeros would be read too.
func (r *Runner) verifyCopy(
	ctx context.Context, at disk.Ref, copied state.Disk, a transfer.Algorithm,
) (state.DiskImage, error) {
	if !disk.AreFiles(at.Pool) {
		v, err := r.readFile(ctx, at)
		if err == nil && v.Bytes < copied.Bytes {
			err = fmt.Errorf("the copy of the %s disk has %d bytes, not %d", copied.Role, v.Bytes, copied.Bytes)
		}
		return state.DiskImage{Disk: copied, FileBytes: v.FileBytes}, err
	}
	read, err := r.transfers().Read(ctx, at, a)
	if err != nil {
		return state.DiskImage{}, err
	}
	if err := read.CheckStandalone(copied.Bytes); err != nil {
		return state.DiskImage{}, fmt.Errorf("the copy of the %s disk: %w", copied.Role, err)
	}
	return state.DiskImage{Disk: copied, Digest: read.Digest, FileBytes: read.FileBytes}, nil
}

// haveSameBytes reads two small files through the controller.
func (r *Runner) haveSameBytes(ctx context.Context, a, b disk.Ref) (bool, error) {
	first, err := r.transfers().Read(ctx, a, transfer.SHA256)
	if err != nil {
		return false, err
	}
	second, err := r.transfers().Read(ctx, b, transfer.SHA256)
	return err == nil && first.Digest == second.Digest, err
}

// sourceOf returns the file v of a disk as the source of a copy. Its format is the recorded one, because a host takes a
// qcow2 file with a damaged header for a raw disk.
func sourceOf(at disk.Ref, v hypervisor.Volume, d state.Disk) transfer.Source {
	v.Format = d.Format
	return transfer.Volume(at, v)
}

// copyStoppedDisk takes the fingerprint of a disk of the stopped guest, and makes the copy that req describes of it.
func (r *Runner) copyStoppedDisk(ctx context.Context, host spec.Address, d state.Disk, req transfer.Request) error {
	at := r.refOf(host, d)
	v, err := r.access().DescribeDisk(ctx, at, d)
	if err == nil {
		err = r.takeFingerprint(ctx, at)
	}
	if err != nil {
		return err
	}
	req.From, req.Create, req.Small = sourceOf(at, v, d), r.createLike, d.Role == string(hypervisor.DiskConfig)
	return r.transfers().Run(ctx, req)
}
