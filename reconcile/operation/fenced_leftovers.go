package operation

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// unrecordedDisks returns the disks that a create may have made before the record learnt their names. In a pool of
// files a new instance's are empty overlays, which aren't worth an entry in the trash.
func (r *Runner) unrecordedDisks() []state.Disk {
	recorded, err := r.recordedInstance()
	if err != nil || len(recorded.OwnDisks()) > 0 {
		return nil
	}
	if s, ok := r.env.Record.State().Shelved.Get(string(r.op.Instance)); ok && len(r.attempts()) > 0 {
		return r.imageCopies(s, r.lastAttempt()) // Those of earlier attempts were deleted before it began.
	}
	if r.op.Kind != "" || areFiles(r.pool()) {
		return nil
	}
	return []state.Disk{
		r.newDisk(hypervisor.DiskRoot, 0), r.newDisk(hypervisor.DiskEphemeral, 0), r.newDisk(hypervisor.DiskSwap, 0),
	}
}

// unrecordedReplacements returns the disks that an exchange may have made before the record learnt their names.
func (r *Runner) unrecordedReplacements() (left []state.Disk) {
	if !r.op.Action.ExchangesDisks() || len(r.attempts()) == 0 || r.isCommitted("disks") ||
		r.isCommitted(state.StepCopied) {
		return nil
	}
	switch token := r.lastAttempt(); {
	case r.op.Backup != nil, r.op.Kind == state.Rebuilt:
		for _, d := range r.inst.BackedUpDisks() {
			pool := r.inst.PoolOf(d.Disk)
			if r.op.Backup != nil {
				d.Format = pool.Traits().Format
			}
			at := disk.Named(r.inst.Host, disk.HostPool(pool), r.restoredName(d, token, d.Format))
			left = append(left, state.Disk{Role: d.Role, Path: at.Path(), Format: d.Format, Pool: pool})
		}
	case r.op.Action == state.Rescue:
		left = append(left, r.attemptDisk(hypervisor.DiskRescue, token, 0))
	default:
		left = append(left, r.attemptDisk(hypervisor.DiskRoot, token, 0))
	}
	return left
}

// unswitchedCopies returns the copies that a move between pools never switched to, because the host has died.
// It leaves out, with a warning, those that may be all that is left of a disk.
func (r *Runner) unswitchedCopies() (left []state.Disk) {
	if r.op.Action != state.MoveDisks {
		return nil
	}
	for _, i := range r.movingDisks() {
		switch c, old := r.latestCopy(i), r.inst.Disks[i]; {
		case c.token == "", r.mayHaveUsed(c), c.Role == string(hypervisor.DiskConfig):
		case r.inst.Travels(old) && r.op.Pool.Shared, cmp.Or(r.op.To, r.inst.Host) != r.inst.Host:
			r.warn(fmt.Sprintf("%s stays as a copy of %s, and may be incomplete, because %s was fenced during "+
				"the move; delete it by hand once you can read the original",
				c.Path, old.Path, r.hostName(r.inst.Host)), "code", LogCopyLeft, "path", c.Path)
		default:
			left = append(left, c.Disk)
		}
	}
	return left
}

// leftoverFiles returns the files that an unfinished operation may have created through the instance's dead host.
// Nothing else refers to them, and on shared storage they take the space of full disk copies.
func (r *Runner) leftoverFiles() []state.Disk {
	left := r.unrecordedReplacements()
	if r.op.Action == state.Resize {
		left = slices.DeleteFunc(r.resizedInstance().Disks, func(d state.Disk) bool {
			return slices.ContainsFunc(r.inst.Disks, func(had state.Disk) bool { return had.Path == d.Path })
		})
	}
	if r.op.Action == state.MoveDisks {
		for _, i := range r.movingDisks() {
			for _, c := range r.poolCopies(i) {
				left = append(left,
					state.Disk{Role: c.Role, Path: c.Path, Format: c.Format, Pool: r.inst.PoolOf(c.Disk)})
			}
		}
	}
	for _, name := range r.op.FilledFiles() {
		left = append(left, state.Disk{Role: state.DiskVolume, Path: r.inPool(r.inst.Host, name).Path()})
	}
	for _, token := range r.attempts() {
		switch {
		case r.op.Kind == state.Elsewhere:
			for _, name := range r.scratchFiles(token) {
				if r.scratchPool() == r.pool() { // The trash would look for them in no other pool.
					at := r.inPool(r.inst.Host, name)
					left = append(left, state.Disk{Role: "scratch", Path: at.Path(), Format: disk.CopyFormat})
				} else if !areFiles(r.pool()) {
					at := disk.Named(r.inst.Host, r.scratchPool(), name)
					left = append(left, state.Disk{
						Role: "scratch", Path: at.Path(), Format: disk.CopyFormat, Pool: at.RecordedPool(),
					})
				}
			}
		case r.op.Action == state.Replicate:
			left = append(left, r.replicaFiles(token)...)
		case r.op.Kind == state.OfDisks:
			left = append(left, r.leftoverParts(token)...)
		case r.op.Action == state.TakeSnapshot:
			for _, root := range r.disks(hypervisor.DiskRoot) {
				left = append(left, r.snapshotFile(root, token))
			}
		case r.op.Action == state.Shelve, r.op.Kind == state.Revertible:
			left = append(left, r.diskImages(token)...)
		}
	}
	return left
}
