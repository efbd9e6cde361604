package operation

import (
	"context"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// fillVolumeSteps give a new or an unattached volume a file with the content of a disk of a snapshot or backup. As in
// an import, each attempt has its own file.
func fillVolumeSteps() []Step {
	return []Step{
		{Name: "fill", Does: "Copy the disk of a snapshot or backup into a new file of the volume's size.",
			Do: fillFromSnapshotOrBackup, Undo: retireFiles, Committed: true, Final: true},
		{Name: "label", Does: "Write the label that identifies the file if the record is lost.", Do: labelFilledVolume},
	}
}

func restoreVolumeSteps() []Step {
	return append(fillVolumeSteps(), Step{
		Name: "unlabel", Does: "Delete the label of the old file, which goes to the trash.",
		Do: func(ctx context.Context, r *Runner) error {
			return r.deleteOldLabel(ctx, r.refOf(r.inst.Host, r.inst.Disks[0]))
		},
		Tidies: true,
	})
}

func fillFromSnapshotOrBackup(ctx context.Context, r *Runner) error {
	loaded, err := r.findLoaded(ctx)
	if err == nil && len(loaded) == 0 {
		err = retireFiles(ctx, r)
	}
	if err != nil {
		return err
	}
	if r.op.Action == state.RestoreVolume {
		if err := checkVolumeUnused(ctx, r); err != nil {
			return err
		}
	}
	v := r.op.Volume
	chain, from, err := r.volumeSource()
	if err != nil {
		return err
	}
	if !from.FitsVolume(v) {
		return volumeTooSmall(v, chain[0].ID, from.Bytes)
	}
	at := disk.At(r.op.To, v.Pool, disk.MovedName(v.UUID, hypervisor.DiskVolume, 0, hostwork.NewToken(), v.Format))
	if s := r.op.SourceSnapshot(); s != nil {
		if p, _ := s.Part(from.Name); p.Returns(s, v.UUID, at.Host, v.Pool) {
			at.Name = disk.OverlayName(p.Disk, 0, 0, hostwork.NewToken())
		}
	}
	if len(loaded) > 0 {
		at = loaded[0].Ref
	} else if err := r.commitStep(ctx, state.StepFilling+at.Name); err != nil {
		return err
	}
	one := state.Replacement{From: from, To: state.NamedDisk{Disk: v.DiskFor(nil)}}
	return r.restoreDisk(ctx, chain, one, at)
}

// volumeSource returns the disk that is to fill a volume, and the chain of its backup or snapshot.
func (r *Runner) volumeSource() ([]*state.Backup, state.BackupDisk, error) {
	chain, err := r.restoredChain()
	if err != nil {
		return nil, state.BackupDisk{}, err
	}
	if s := r.op.SourceSnapshot(); s != nil {
		p, err := s.Part(r.op.Backup.Disk)
		if s.Disk.Path == "" {
			err = fmt.Errorf("%s is gone", s.Address)
		}
		if err != nil {
			err = fmt.Errorf("%w: %w", ErrInvalid, err)
		}
		return chain, p.Of, err
	}
	at := slices.IndexFunc(chain[0].Disks, func(d state.BackupDisk) bool { return d.Name == r.op.Backup.Disk })
	if at < 0 {
		return nil, state.BackupDisk{}, fmt.Errorf("%w: %s has no disk %s", ErrInvalid, chain[0].ID, r.op.Backup.Disk)
	}
	return chain, chain[0].Disks[at], nil
}
