package operation

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// rebuildSteps give an instance a new root disk and config drive on its host. The new files are created while the guest
// is still running. The old ones stay intact until it runs on the new ones, so the rebuild can be undone until then.
func rebuildSteps() []Step {
	return []Step{
		checkExchangeStep(),
		{Name: "image", Does: "Upload the image unless it is cached. The guest keeps running.", Is: hasReplacements,
			Do: advisingOtherPool(ensureRebuildImage)},
		{Name: "disks", Does: "Create a root overlay and a config drive under new names.",
			Is: hasReplacements, Do: advisingOtherPool(createReplacements), Undo: retireFiles, Committed: true},
		lostFilesStep(),
		wasOnStep(),
		shutdownStep(wasStopped),
		committedCutStep(),
		inRecoveryOnly(giveTPMStep()),
		{Name: "define", Does: "Define the domain with the new disks.", Is: isDefined,
			Do: defineDomain, Undo: defineAsBefore, Committed: true},
		inRecoveryOnly(giveFirmwareStep()),
		{Name: "start", Does: "Verify leadership and start the guest if it was running.", Is: isRestartedOnReplacements,
			Do: startGuest},
		healthyStep(),
		{Name: "booted",
			Does: "Verify that the guest runs on the new disks. The old root disk goes to the trash.",
			Do:   verifyRestarted, Committed: true, Final: true},
		{Name: "clean", Does: "Delete the old config drive, which holds no guest data.",
			Do: deleteOldFiles, Tidies: true},
	}
}

// inRecoveryOnly skips a step unless the host has lost the guest's domain or disks.
func inRecoveryOnly(s Step) Step {
	is := s.Is
	s.Is = func(ctx context.Context, r *Runner) (bool, error) {
		if r.op.Recovery == nil {
			return true, nil
		}
		return is(ctx, r)
	}
	return s
}

// hasReplacements reports whether the new disks were committed. They are not created again then, because the guest may
// have booted from them.
func hasReplacements(_ context.Context, r *Runner) (bool, error) { return r.isCommitted("disks"), nil }

func ensureRebuildImage(ctx context.Context, r *Runner) error {
	got, err := r.ensureImageOn(ctx, r.inst.Host, r.inst.Image)
	if err != nil {
		return err
	}
	if have := r.inst.Size.DiskMiB; have*mib < got.Bytes {
		return fmt.Errorf("%w: %s needs a root disk of %d MiB, %s has %d", ErrImage, r.inst.Image.Short(),
			(got.Bytes+mib-1)/mib, r.inst.Address, have)
	}
	r.inst.ImageDigest = got.Digest
	r.backing = got
	return nil
}

// createOverlay begins a new attempt and creates an overlay of the image. It first deletes the files of earlier
// attempts, whose names are not reused.
func (r *Runner) createOverlay(ctx context.Context, role hypervisor.DiskRole, size int64) (state.Disk, error) {
	if err := retireFiles(ctx, r); err != nil {
		return state.Disk{}, err
	}
	if err := r.beginAttempt(ctx); err != nil {
		return state.Disk{}, err
	}
	d := r.journal().AttemptDisk(role, r.lastAttempt(), size*mib)
	if err := r.ensureVolume(ctx, d, r.backing); err != nil {
		return state.Disk{}, fmt.Errorf("disk %s: %w", disk.NameOf(d.Path), err)
	}
	return d, nil
}

func createReplacements(ctx context.Context, r *Runner) error {
	r.noteFirstBoot()
	content, err := r.driveContent(r.newDriveKind(), r.inst.Host)
	if err != nil {
		return fmt.Errorf("%w: config drive: %w", ErrInvalid, err)
	}
	root, err := r.createOverlay(ctx, hypervisor.DiskRoot, r.inst.Size.DiskMiB)
	if err != nil {
		return err
	}
	fresh := []state.Disk{root}
	if content != nil {
		drive := r.journal().AttemptDisk(hypervisor.DiskConfig, r.lastAttempt(), content.Size())
		if err := r.writeVolume(ctx, drive, content); err != nil {
			return fmt.Errorf("config drive: %w", err)
		}
		fresh = append(fresh, r.withDriveType(drive))
	}
	before, err := r.recordedInstance()
	if err != nil {
		return err
	}
	r.inst.Disks = replaceDisks(r.op.Recovery.Relocate(before).Disks, fresh)
	return r.remakeRelocated(ctx)
}

// replaceDisks replaces each disk in have with the fresh disk of the same role. It drops a config drive that has no
// replacement.
func replaceDisks(have, fresh []state.Disk) []state.Disk {
	var disks []state.Disk
	for _, d := range have {
		i := slices.IndexFunc(fresh, func(f state.Disk) bool { return f.Role == d.Role })
		switch {
		case i >= 0:
			disks = append(disks, fresh[i])
			fresh = slices.Delete(slices.Clone(fresh), i, i+1)
		case d.Role != string(hypervisor.DiskConfig):
			disks = append(disks, d)
		}
	}
	return append(disks, fresh...)
}

// usesReplacements reports whether a domain has the disks that the operation gives it: those of an attempt, those that
// a revert restores, or, for an unrescue, no rescue disk.
func (r *Runner) usesReplacements(d *hypervisor.Domain) bool {
	switch r.op.Action {
	case state.Unrescue:
		return !r.usesRescueDisk(d)
	case state.Revert:
		if r.op.Kind == state.Rebuilt {
			return slices.ContainsFunc(r.oldDisks(), func(old state.Disk) bool {
				return slices.Contains(d.Disks, old.Path)
			})
		}
		if size := r.inst.Nominal(); r.inst.IsVolumeBacked() && len(r.journal().DataDisks()) == 0 { // No disk was copied.
			return d.VCPUs == size.VCPUs && d.MemoryMiB == size.MemoryMiB && len(d.Disks) == len(r.inst.Disks)
		}
		return slices.Contains(d.Disks, r.inst.Disks[0].Path)
	}
	return slices.ContainsFunc(d.Disks, func(file string) bool {
		return slices.ContainsFunc(r.journal().Attempts(), func(token string) bool {
			return strings.Contains(disk.NameOf(file), "-"+token+".")
		})
	})
}

// defineAsBefore gives the domain its old disks back. It returns errArrived if the guest works on the new ones. One that
// has proved unhealthy there is destroyed first.
func defineAsBefore(ctx context.Context, r *Runner) error {
	d, err := r.findDomain(ctx, r.inst.Host, r.inst.Generation)
	if err != nil || d == nil || !r.isCommitted("define") && !r.usesReplacements(d) {
		return err
	}
	if r.mustFinishExchange(d) {
		return errArrived
	}
	if r.usesReplacements(d) {
		if err := r.destroyDomain(ctx, r.inst.Host, r.inst.Generation); err != nil {
			return err
		}
	}
	before, err := r.recordedInstance()
	if err != nil {
		return err
	}
	def, err := r.definitionOn(ctx, before)
	if err != nil {
		return err
	}
	return r.changeDomain(ctx, r.inst.Host, func(h hypervisor.Host) error { return r.sendDefinition(ctx, h, def) })
}

// isRestartedOnReplacements reports whether the guest is running on the new disks, or was off before.
func isRestartedOnReplacements(ctx context.Context, r *Runner) (bool, error) {
	if !r.isCommitted("was-on") {
		return true, nil
	}
	return isRunningOnReplacements(ctx, r)
}

// isRunningOnReplacements reports whether the guest is running on the new disks.
func isRunningOnReplacements(ctx context.Context, r *Runner) (bool, error) {
	d, err := r.requireDomain(ctx)
	if err != nil || d.Power != hypervisor.PowerRunning {
		return false, err
	}
	return r.usesThroughOverlays(ctx, r.inst.Host, d, r.usesReplacements)
}

// verifyRestarted requires a guest that was running to run on the new disks, and any other not to use the old ones.
func verifyRestarted(ctx context.Context, r *Runner) error {
	if r.isCommitted("was-on") {
		return verifyOnReplacements(ctx, r)
	}
	return verifyNotOnOldDisks(ctx, r)
}

func verifyNotOnOldDisks(ctx context.Context, r *Runner) error {
	d, err := r.findDomain(ctx, r.inst.Host, r.inst.Generation)
	if err != nil || d == nil || !d.Power.Active() {
		return err
	}
	uses, err := r.usesThroughOverlays(ctx, r.inst.Host, d, r.usesReplacements)
	if err == nil && !uses {
		return r.startedMeanwhileError()
	}
	return err
}

func verifyOnReplacements(ctx context.Context, r *Runner) error {
	if err := r.ensureRunning(ctx); err != nil {
		return err
	}
	if r.recordedStop() != nil {
		return verifyNotOnOldDisks(ctx, r)
	}
	if other, err := isRunningOnReplacements(ctx, r); err != nil || other {
		return err
	}
	return fmt.Errorf("%s runs on its old disks: somebody else has started it", r.inst.Address)
}
