package operation

import (
	"context"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
)

// reviveSteps build an instance of a lost fleet on the disks of its backup. Its volumes were filled before.
// The domain is defined only once the disks are complete, so nothing can boot it blank. It needs no image.
func reviveSteps() []Step {
	return append([]Step{
		{Name: "look", Does: "Check the host's claim, and that no other domain has the instance's UUID.",
			Is: checkNotForeign, Do: doNothing},
		{Name: "fit", Does: "Choose a virtualisation type, machine type and CPU with which the guest can move.",
			Do: choosePlatformOnce},
		{Name: "media", Does: "Upload any ISOs to the host's pool, unless they are cached there.", Is: wasDefined,
			Do: func(ctx context.Context, r *Runner) error {
				_, err := r.loadDrives(ctx, r.inst)
				return err
			}},
		{Name: "disks", Does: "Upload the files of the backup and of its parents, check them, and merge them into " +
			"disks under new names. Create swap.", Is: wasDefined, Do: findingFirmware(fetchOwnDisks), Undo: retireFiles},
	}, bootAgainSteps()...)
}

// fetchOwnDisks makes the root, ephemeral and swap disks. It keeps the complete ones of an earlier run, which may have
// defined the domain on them.
func fetchOwnDisks(ctx context.Context, r *Runner) error {
	if len(r.journal().Attempts()) > 0 && r.isCommitted(journal.StepCopied+r.lastAttempt()) {
		disks := r.journal().RevivedDisks(r.lastAttempt())
		if there, err := r.disksExist(ctx, r.inst.Host, disks); err != nil || there {
			r.inst.Disks = append(disks, r.inst.AttachedVolumes()...)
			return err
		}
	}
	chain, err := r.restoredChain()
	if err != nil {
		return err
	}
	if err := r.resumeOrRetry(ctx, retireFiles); err != nil {
		return err
	}
	disks := r.journal().RevivedDisks(r.lastAttempt())
	for _, d := range disks {
		if err := r.makeOwnDisk(ctx, chain, d); err != nil {
			return fmt.Errorf("%s: %w", d.Role, err)
		}
	}
	if err := r.commitFingerprints(ctx); err != nil {
		return err
	}
	r.inst.Disks = append(disks, r.inst.AttachedVolumes()...)
	return r.commitStep(ctx, journal.StepCopied+r.lastAttempt())
}

// makeOwnDisk makes a disk from the backup, or empty if that lacks it, and takes its fingerprint.
func (r *Runner) makeOwnDisk(ctx context.Context, chain []*state.Backup, d state.Disk) (err error) {
	at, saved := r.refOf(r.inst.Host, d), chain[0].Disks
	if n := slices.IndexFunc(saved, func(from state.BackupDisk) bool { return from.Name == d.Role }); n >= 0 {
		err = r.restoreDisk(ctx, chain, state.Replacement{From: saved[n], To: state.NamedDisk{Disk: d}}, at)
	} else {
		err = r.createDisk(ctx, at, d.Format, d.Bytes, Image{})
	}
	if err != nil {
		return err
	}
	return r.takeFingerprint(ctx, at)
}
