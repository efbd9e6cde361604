package operation

import (
	"context"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// undeleteSteps restore a terminated instance from its disks in the trash. They stay in the trash until the operation
// finishes, so a failure leaves them there.
func undeleteSteps() []Step {
	return append([]Step{
		{Name: "look", Does: "Check the host's claim, and that no other domain has the instance's UUID.",
			Is: checkNotForeign, Do: doNothing},
		secondHostStep(),
		{Name: "disks", Does: "Check that all the instance's disks are still in the trash.", Is: hasDataDisks,
			Do: failTrashMissing},
		sameFilesStep(),
	}, bootAgainSteps()...)
}

// sameFilesStep keeps a guest from coming back on another file that has taken the name of its disk.
func sameFilesStep() Step {
	return Step{
		Name: "same", Does: "For an adopted guest, check that its files in the trash were not changed or replaced.",
		Is: func(_ context.Context, r *Runner) (bool, error) {
			return r.inst.Found == nil || r.isCommitted("cut") || r.isCommitted("define"), nil
		},
		Do: checkSameFiles,
	}
}

func checkSameFiles(ctx context.Context, r *Runner) error {
	st := r.env.Record.State()
	returning := st.ComesBack()
	for _, trash := range st.Trash.All() {
		if by := returning(trash); by == nil || by.ID != r.op.ID {
			continue
		}
		at := trash.Host
		if trash.Pool.Shared {
			at = r.inst.Host
		}
		if err := r.checkIdentities(ctx, trash, at); err != nil {
			return err
		}
	}
	return nil
}

// checkIdentities fails if a host sees that a file of an entry is no longer the one that went to the trash.
func (r *Runner) checkIdentities(ctx context.Context, trash *state.Trash, at spec.Address) error {
	h, err := r.host(ctx, at)
	if err != nil {
		return err
	}
	for _, id := range trash.Identities {
		infos, err := h.StatFiles(ctx, []string{id.Path})
		if err != nil {
			return err
		}
		if now, exists := infos[id.Path]; exists &&
			(now.Bytes != id.Bytes || disk.VersionOf(id.Path, now) != id.Modified) {
			return fmt.Errorf("%w: %s on %s was changed or replaced after it went to the trash: if it is the "+
				"right disk, give it to a domain with virsh, and adopt that", ErrInvalid, id.Path, r.hostName(at))
		}
	}
	return nil
}

// bootAgainSteps define and start an undeleted or unshelved instance on existing disks.
func bootAgainSteps() []Step {
	return []Step{
		{Name: "config-drive", Does: "Write a config drive under a new name.", Is: wasDefined,
			Do: recreateConfigDrive, Undo: retireFiles},
		giveTPMStep(),
		{Name: "define", Does: "Define the domain with the next generation.",
			Is: isDefined, Do: defineDomain, Undo: removeReturnedDomain, Committed: true},
		giveFirmwareStep(),
		{Name: "start", Does: "Verify leadership and start the guest.", Is: isStartedIfWanted, Do: startGuest},
		{Name: "verify", Does: "Verify that the guest is running.", Is: isStartedIfWanted,
			Do: (func(ctx context.Context, r *Runner) error { return r.ensureRunning(ctx) })},
	}
}

// removeReturnedDomain undoes the definition. An undeleted guest may have run, and its disks go back to the trash with
// what it has written, so its UEFI variables and TPM state are saved too.
func removeReturnedDomain(ctx context.Context, r *Runner) error {
	if r.op.Kind != state.Undelete || !r.firmware().MayHaveFirmware() || !r.firmware().HasGivenAll() {
		return removeOwnDomain(ctx, r)
	}
	d, err := r.readDomain(ctx, r.inst.Host, r.inst.Generation)
	if errors.Is(err, ErrForeign) || err == nil && d == nil {
		return nil
	}
	if err == nil && d.Power != hypervisor.PowerOff {
		err = r.destroyDomain(ctx, r.inst.Host, r.inst.Generation)
	}
	if err == nil {
		err = r.firmware().SaveFinalAgain(ctx)
	}
	if err != nil {
		return err
	}
	return removeOwnDomain(ctx, r)
}

func hasDataDisks(ctx context.Context, r *Runner) (bool, error) {
	return r.disksExist(ctx, r.inst.Host,
		r.journal().Disks(hypervisor.DiskRoot, hypervisor.DiskEphemeral, hypervisor.DiskSwap, hypervisor.DiskData))
}

func failTrashMissing(_ context.Context, r *Runner) error {
	return fmt.Errorf("%w: disks of %s are missing in %s on %s; %s",
		ErrInvalid, r.address(), r.inst.Pool.Dir(), r.hostName(r.inst.Host), r.adviseLostTrash(r.address()))
}

// adviseLostTrash names the ways out if files are missing from the trash. Nothing empty takes their place unasked,
// because their storage may only be unmounted. What an API client owns has no folder to apply.
func (r *Runner) adviseLostTrash(a spec.Address) string {
	const mount = "mount that storage if it isn't mounted"
	if r.env.Record.State().OwnedByAPI(a.Tenant()) {
		return mount
	}
	return mount + "; if the data is lost, " + advise.Command("apply -fresh %s", a) + " makes an empty one"
}

func recreateConfigDrive(ctx context.Context, r *Runner) error {
	if r.inst.Found != nil {
		return nil
	}
	content, err := r.driveContent(r.newDriveKind(), r.inst.Host)
	if err != nil {
		return fmt.Errorf("%w: config drive: %w", ErrInvalid, err)
	}
	if content == nil {
		return nil
	}
	if len(r.journal().Attempts()) == 0 {
		if err := r.beginAttempt(ctx); err != nil {
			return err
		}
	}
	drive := r.journal().AttemptDisk(hypervisor.DiskConfig, r.lastAttempt(), content.Size())
	if err := r.writeVolume(ctx, drive, content); err != nil {
		return fmt.Errorf("config drive: %w", err)
	}
	r.setConfigDrive(r.withDriveType(drive))
	return nil
}
