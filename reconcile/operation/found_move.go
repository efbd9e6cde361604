package operation

import (
	"context"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// checkFoundStep refuses early what can't work for an adopted or patched guest, before a cold migration shuts it
// down.
func checkFoundStep() Step {
	return Step{
		Name: "room", Does: "For an adopted guest, check that the destination has room for its local disks and no " +
			"other files with their paths. For it and a patched one, check that no TPM would stay behind.",
		Is: func(_ context.Context, r *Runner) (bool, error) {
			return r.inst.Found == nil && len(r.inst.Setup.OrNone().Patch) == 0 || r.isCommitted("room"), nil
		},
		Do: checkFoundMove,
	}
}

func checkFoundMove(ctx context.Context, r *Runner) error {
	if r.op.Kind == state.Cold {
		exported, err := r.exportDomain(ctx)
		if err != nil {
			return err
		}
		if exported.TPM && r.tpmVersion() == "" {
			return fmt.Errorf("%w: the state of the TPM of %s travels only in a live migration: move it while it runs",
				ErrInvalid, r.inst.Address)
		}
	}
	if err := r.ruleOutPostCopyForTPM(ctx); err != nil {
		return err
	}
	copied := map[hypervisor.Pool][]state.Disk{}
	for i, d := range r.inst.Disks {
		if !d.Found || !r.journal().IsCopied(d) || r.op.OntoReplica && r.inst.IsReplicated(d) {
			continue
		}
		to := r.refOf(r.op.To, d)
		if r.journal().IsRehomed(d) {
			to.Pool = disk.HostPool(r.op.Pool)
		} else if _, err := r.checkDestName(ctx, i); err != nil {
			return err
		}
		copied[to.Pool] = append(copied[to.Pool], d)
		if err := r.checkRoomToMigrate(ctx, to, d, copied[to.Pool]); err != nil {
			return err
		}
	}
	return r.commitStep(ctx, "room")
}

// ruleOutPostCopyForTPM keeps a guest whole at the source until the destination has taken its TPM. Whether the secret
// there opens an encrypted state shows only at the switch, and after a switch to post-copy there is no way back.
func (r *Runner) ruleOutPostCopyForTPM(ctx context.Context) error {
	if r.op.Kind != state.Live || !r.allowsPostCopy() {
		return nil
	}
	d, err := r.findDomain(ctx, r.op.From, r.inst.Generation)
	if err != nil || d == nil || !d.ForeignTPM || d.Migrating {
		return err
	}
	r.warn("it moves without post-copy, which would lose the guest if the destination can't open the state of its TPM")
	return r.commitStep(ctx, stepNoPostCopy)
}

// checkRoomToMigrate fails if the destination lacks room for disks, or the source for the flatCopy of d.
func (r *Runner) checkRoomToMigrate(ctx context.Context, to disk.Ref, d state.Disk, disks []state.Disk) error {
	if r.op.Kind == state.Live {
		return r.checkRoomToMove(ctx, to, disks, hypervisor.PowerRunning)
	}
	from := r.refOf(r.op.From, d)
	v, err := r.access().DescribeDisk(ctx, from, d)
	if err == nil && v.BackingPath != "" {
		err = r.checkRoomForCopies(ctx, from.Pool, []state.Disk{d})
	}
	if err != nil {
		return err
	}
	return r.checkRoomToMove(ctx, to, disks, hypervisor.PowerOff)
}

// autostartStep comes just before a guest is defined on a second host. If its first host booted then, the
// guest could run on both.
func autostartStep() Step {
	return Step{
		Name: "autostart", Does: "Switch off autostart, if the guest has that. A failed move switches it on again.",
		Is: func(ctx context.Context, r *Runner) (bool, error) {
			if r.inst.Found == nil && !r.inst.AskedAutostart && !r.seen.Autostart || r.isCommitted(state.StepMoved) {
				return true, nil
			}
			d, err := r.findDomain(ctx, r.op.From, r.inst.Generation)
			return err == nil && (d == nil || !d.Autostart), err
		},
		Do: func(ctx context.Context, r *Runner) error {
			if err := r.commitStep(ctx, state.StepAutostarted); err != nil {
				return err
			}
			return r.setAutostart(ctx, r.op.From, false)
		},
		Undo: func(ctx context.Context, r *Runner) error {
			if !r.isCommitted(state.StepAutostarted) {
				return nil
			}
			err := r.setAutostart(ctx, r.op.From, true)
			if errors.Is(err, ErrImage) || hypervisor.IsPoolSilent(err) || hypervisor.FailedSubdriver(err) != "" {
				r.warn(err.Error()) // An undo waits for no pool.
			} else if !errors.Is(err, hypervisor.ErrNotFound) {
				return err
			}
			return nil
		},
	}
}

// stayOffStep comes before a guest is shut down for long, so that a boot of its host doesn't start it. The controller
// gives the autostart back after the operation, if the guest is still meant to run.
func stayOffStep() Step {
	return Step{
		Name: "stay-off", Does: "Switch off the autostart that the guest's block has asked for.",
		Is: func(ctx context.Context, r *Runner) (bool, error) {
			if !r.inst.AskedAutostart || r.isCommitted(state.StepMoved) {
				return true, nil
			}
			d, err := r.findDomain(ctx, r.inst.Host, r.inst.Generation)
			return err == nil && (d == nil || !d.Autostart), err
		},
		Do: func(ctx context.Context, r *Runner) error {
			err := r.setAutostart(ctx, r.inst.Host, false)
			if errors.Is(err, hypervisor.ErrRefused) { // A host whose own disk has failed must still stop its guests.
				r.warn(fmt.Sprintf("its autostart stays on, so a boot of its host starts it: %v", err))
				return nil
			}
			return err
		},
	}
}

func (r *Runner) setAutostart(ctx context.Context, address spec.Address, on bool) error {
	return r.changeDomain(ctx, address, func(h hypervisor.Host) error {
		if on {
			if err := disk.CheckImagesWhole(ctx, h, r.inst); err != nil {
				return fmt.Errorf("its autostart stays off: %w", err)
			}
		}
		return h.SetAutostart(ctx, r.inst.UUID, on)
	})
}

// exportDomain reads the source's definition of an adopted guest, with the files of the latest attempt.
func (r *Runner) exportDomain(ctx context.Context) (hypervisor.Exported, error) {
	h, err := r.host(ctx, r.op.From)
	if err != nil {
		return hypervisor.Exported{}, err
	}
	return h.ExportDomain(ctx, r.inst.UUID, r.destRenames())
}

// takeSourceDocument makes def define an adopted guest as its source has it now. The record's document may be older,
// and lacks the passwords. The driver would prefer a definition that the destination still has, so that is removed.
func (r *Runner) takeSourceDocument(ctx context.Context, def *hypervisor.Definition) error {
	exported, err := r.exportDomain(ctx)
	if err != nil {
		return err
	}
	def.Found = exported.Document
	return r.removeDomain(ctx, r.op.To, r.inst.Generation+1)
}
