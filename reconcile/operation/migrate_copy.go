package operation

import (
	"context"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/reconcile/transfer"
	"github.com/novaplan/novaplan/spec"
)

// stepSendingPrefix is committed with an attempt's token before the hosts may have copiers for it.
const stepSendingPrefix = "sending "

// copyToDest copies disk i from the migration's source to a new file at its destination.
func (r *Runner) copyToDest(ctx context.Context, i int, to disk.Ref) error {
	d := r.inst.Disks[i]
	from := r.refOf(r.op.From, d)
	v, err := r.access().DescribeDisk(ctx, from, d)
	if err != nil {
		return err
	}
	if r.inst.Found == nil && !disk.StandsOnBase(v) || v.BackingPath == "" {
		return r.sendToDest(ctx, i, transfer.Volume(from, v), to)
	}
	// The destination lacks these backing files, so they are merged into a temporary file.
	token := r.lastAttempt()
	flat := r.journal().FlatCopy(i, token)
	if err := r.commitStep(ctx, journal.FileStep(journal.StepFlat, i, token)); err != nil {
		return err
	}
	if err := r.copyStoppedDisk(ctx, r.op.From, d, transfer.Request{To: flat, Format: disk.CopyFormat}); err != nil {
		return err
	}
	if v, err = r.readFile(ctx, flat); err != nil {
		return err
	}
	if err := r.sendToDest(ctx, i, transfer.Volume(flat, v), to); err != nil {
		return err
	}
	return r.deleteFile(ctx, flat)
}

// sendToDest creates the destination's file for disk i, with the bytes of one at the source. An overlay gets the image
// that prepareBacking has provided.
func (r *Runner) sendToDest(ctx context.Context, i int, from transfer.Source, to disk.Ref) error {
	isConfigDrive := r.inst.Disks[i].Role == string(hypervisor.DiskConfig)
	if r.op.Kind == state.Cold && !isConfigDrive {
		if err := r.commitOnce(ctx, stepSendingPrefix+r.lastAttempt()); err != nil {
			return err
		}
	}
	return r.transfers().Run(ctx, transfer.Request{
		From: from, To: to, Format: from.Files[0].Format, Exact: true, Backing: r.backing.Path, Small: isConfigDrive,
		Create: func(ctx context.Context, at disk.Ref, like hypervisor.Volume) error {
			return r.createCopy(ctx, i, at, like)
		},
	})
}

// endSending ends the copiers of an attempt that broke off. They end with their controller's connections, but a host
// can take long to notice a controller that has lost its network, and meanwhile they lock the files.
func (r *Runner) endSending(ctx context.Context) error {
	if len(r.journal().Attempts()) == 0 || !r.isCommitted(stepSendingPrefix+r.lastAttempt()) || r.hasCompleteCopy() {
		return nil
	}
	for _, host := range []spec.Address{r.op.From, r.op.To} {
		if r.isFenced(host) {
			continue
		}
		err := r.changeDomain(ctx, host, func(h hypervisor.Host) error { return h.EndCopy(ctx, r.inst.UUID) })
		if err != nil {
			return err
		}
	}
	return nil
}
