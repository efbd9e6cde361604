package operation

import (
	"context"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
)

// recreateDomainSteps define and start an instance again from its recorded disks, because its domain is
// missing from its host.
func recreateDomainSteps() []Step {
	return []Step{
		{Name: "look", Does: "Check the host's claim, and that no other domain has the instance's UUID.",
			Is: checkNotForeign, Do: doNothing},
		astrayStep(),
		lostFilesStep(),
		{Name: "disks", Does: "Check that every recorded disk exists.", Is: hasAllDisks, Do: failDisksMissing},
		giveTPMStep(),
		{Name: "define", Does: "Define the domain with its stamp. If its pool holds no files, write the config " +
			"drive again first.", Is: isDefined, Do: defineRecreated, Undo: removeOwnDomain, Committed: true},
		giveFirmwareStep(),
		{Name: "start", Does: "Verify leadership and start the guest.", Is: isStartedIfWanted, Do: startGuest},
		{Name: "verify", Does: "Verify that the guest is running.", Is: isStartedIfWanted, Do: verifyRunning},
	}
}

func hasAllDisks(ctx context.Context, r *Runner) (bool, error) {
	return r.disksExist(ctx, r.inst.Host, slices.DeleteFunc(slices.Clone(r.inst.Disks), r.inst.IsLooseDrive))
}

func defineRecreated(ctx context.Context, r *Runner) error {
	if i := slices.IndexFunc(r.inst.Disks, r.inst.IsLooseDrive); i >= 0 {
		if err := r.renewLooseDrive(ctx, r.inst.Disks[i]); err != nil {
			return err
		}
	}
	return defineDomain(ctx, r)
}

// renewLooseDrive writes a config drive again, unless a domain has it. The host may have been reinstalled, or have died
// before a migration had written the drive there.
func (r *Runner) renewLooseDrive(ctx context.Context, drive state.Disk) error {
	if d, err := r.findDomain(ctx, r.inst.Host, r.inst.Generation); err != nil || d != nil {
		return err
	}
	at := r.refOf(r.inst.Host, drive)
	exists, err := r.fileExists(ctx, at)
	if err != nil {
		return err
	}
	if err = r.checkKeyUsable(); err == nil || !exists {
		_, err = r.driveContent(r.kindOf(drive), r.inst.Host)
	}
	switch {
	case err != nil && exists: // The drive that it has is better than no guest.
		r.warn(fmt.Sprintf("the config drive %s can't be written again, and may be empty or outdated: %v",
			drive.Path, err))
		return nil
	case err != nil:
		return fmt.Errorf("%w: config drive: %w", ErrInvalid, err)
	case !exists:
		if err := r.createDisk(ctx, at, drive.Format, drive.Bytes, Image{}); err != nil {
			return err
		}
	}
	return rewriteConfigDrive(ctx, r)
}

func failDisksMissing(_ context.Context, r *Runner) error {
	st := r.env.Record.State()
	action, remedy := plan.AskRebuild, advise.Command("rebuild %s", r.address())+" builds it anew"
	if len(st.BackupsOf(r.inst.UUID)) > 0 {
		action, remedy = plan.AskRestore, advise.Command("restore %s", r.address())+" brings back its backup"
	}
	if planner.Objection(st, r.inst, action) != "" {
		remedy = "`novaplan plan` says how to go on"
	}
	return fmt.Errorf("%w: disks of %s are missing in %s on %s; mount their storage, or if they are lost, %s",
		ErrInvalid, r.inst.Address, r.inst.Pool.Path, r.hostName(r.inst.Host), remedy)
}
