package operation

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// noParent returns the result of findParent for a backup that begins a chain, and notes the reason in b.
func (r *Runner) noParent(b *state.Backup, why state.FullReason) (*state.Backup, error) {
	for n := range b.Disks {
		b.Disks[n].WhyFull = why
	}
	return nil, nil
}

// diskCopy asks for the n-th disk of a backup, or for its changes since parent. The caller sets To.
func (r *Runner) diskCopy(b, parent *state.Backup, n int) hypervisor.DiskCopy {
	c := hypervisor.DiskCopy{Path: b.Disks[n].Path, MarkInMemory: b.Running}
	c.BytesPerSecond = r.backupBandwidth() / int64(len(b.Disks))
	if base, ok := b.BaseOf(n, parent); ok && base.Path == c.Path {
		c.Since = hypervisor.MarkPrefix + parent.ID
	}
	return c
}

// noteCopied notes in b how its disks were copied, and tells the user the reasons for full copies.
func (r *Runner) noteCopied(b, parent *state.Backup, done hypervisor.Copied) {
	b.Still, b.MadeOn = done.Quiesced, r.inst.Host
	for n, incremental := range done.Incremental {
		d := &b.Disks[n]
		d.Compared = d.Compared && incremental
		if incremental && !mutant.DropBackupParent {
			b.AddTo(n, parent)
		} else if parent != nil {
			d.WhyFull = r.explainFull(b, parent, *d)
		}
		if d.Compared {
			r.report(planner.Progress{Step: state.StepNote, Message: "read all of " + d.Name +
				" again, and stored only its changes: " + r.explainFull(b, parent, *d).Describe()})
		}
	}
	if why := b.WhyFull(); why != "" {
		r.report(planner.Progress{Step: state.StepNote, Message: "full copy: " + why})
	}
}

// explainFull returns what the record knows of why no bitmap had the changes of a disk since parent.
func (r *Runner) explainFull(b, parent *state.Backup, d state.BackupDisk) state.FullReason {
	var now state.Disk
	if at := slices.IndexFunc(r.inst.Disks, func(one state.Disk) bool { return one.Path == d.Path }); at >= 0 {
		now = r.inst.Disks[at]
	}
	samePath := slices.ContainsFunc(parent.Disks, func(was state.BackupDisk) bool { return was.Path == d.Path })
	sameSize := func(was state.BackupDisk) bool { return was.Path == d.Path && was.Bytes == d.Bytes }
	sameName := slices.ContainsFunc(parent.Disks, func(was state.BackupDisk) bool { return was.Name == d.Name })
	// A host that is no longer in the spec may only have been renamed.
	moved := parent.MadeOn != r.inst.Host && r.desired.Index.Hosts[parent.MadeOn] != nil
	switch raw := now.Format == disk.FileFormat; {
	case !samePath && !sameName:
		return state.FullNewDisk
	case samePath && !slices.ContainsFunc(parent.Disks, sameSize):
		return state.FullResized
	case now.Volume.ReadOnly:
		return state.FullReadOnly
	case raw && !b.Running:
		return state.FullOff
	case moved && (raw || !r.inst.PoolOf(now).Shared):
		return state.FullMoved
	case !samePath:
		return state.FullReplaced
	case !raw:
		return state.FullNoBitmap
	case !parent.Running:
		return state.FullStarted
	case parent.MadeOn == "":
		return state.FullUnmarked
	}
	return state.FullForgotten
}
