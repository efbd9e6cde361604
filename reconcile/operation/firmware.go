package operation

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/firmware"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// firmware returns the UEFI variables and TPM state of the instance, on the host that the working copy has now.
func (r *Runner) firmware() *firmware.Guest {
	return &firmware.Guest{
		Keeper: r.env.Firmware, Journal: r.journal(), Desired: r.desired, Copies: &r.firmwareCopies,
		Address: r.address, Warn: r.warn, CommitOnce: r.commitOnce,
		Pause:    func(ctx context.Context) error { return r.access().Wait(ctx, r.times.Poll) },
		HostName: r.hostName, Host: r.host, StorageHost: r.storageHostFor, DeleteFile: r.passGate,
		ClaimedHost: func(ctx context.Context, address spec.Address) (hypervisor.TPMs, error) {
			h, err := r.claimedHost(ctx, address)
			return h, cmp.Or(err, r.base.CheckLeader())
		},
		ReadDomain: r.readDomain, FindDomain: r.findDomain,
		Recorded: r.recordedInstance, RestoredChain: r.restoredChain,
		OpenStore: func(ctx context.Context, in state.BackupStore) (backup.Store, error) {
			return r.openStore(ctx, in, false)
		},
	}
}

// onFirmware turns a method of firmware.Guest into the function of a step.
func onFirmware(do func(*firmware.Guest, context.Context) error) func(context.Context, *Runner) error {
	return func(ctx context.Context, r *Runner) error { return do(r.firmware(), ctx) }
}

// onNewHost is onFirmware for the host on which the operation leaves the guest.
func onNewHost(do func(*firmware.Guest, context.Context) error) func(context.Context, *Runner) error {
	return func(ctx context.Context, r *Runner) error {
		if r.op.Action == state.Migrate {
			return atDest(onFirmware(do))(ctx, r)
		}
		return do(r.firmware(), ctx)
	}
}

// giveTPMStep comes before the domain is defined, so that nobody starts the guest without its keys. Its undo thus
// follows that of the definition, which decides whether there is an undo.
func giveTPMStep() Step {
	return Step{
		Name: "tpm", Does: "Give the guest's TPM its saved state, unless the host has the guest's own.",
		Record: func(ctx context.Context, r *Runner) error { return r.firmware().MarkDeadSource(ctx, r.sourceAnswers) },
		Is:     givesNoFirmware, Do: onNewHost((*firmware.Guest).GiveTPM),
		Undo: func(ctx context.Context, r *Runner) error {
			return r.firmware().TakeBack(ctx, func() error { return r.commitUndoCause(ctx, r.undoing) })
		},
	}
}

// giveFirmwareStep follows the definition, which tells where the variables go.
func giveFirmwareStep() Step {
	return Step{
		Name: "variables", Does: "Give a UEFI guest its saved variables, unless the host has the guest's own. A " +
			"restore, a revert and `reboot -firmware` replace those and the TPM's state, and keep a sealed copy.",
		Is: givesNoFirmware, Do: onNewHost((*firmware.Guest).Give),
	}
}

// bootFirmwareStep is giveFirmwareStep for a domain that stays defined.
func bootFirmwareStep() Step {
	s := giveFirmwareStep()
	s.Do = onFirmware((*firmware.Guest).GiveAtBoot)
	return s
}

func givesNoFirmware(_ context.Context, r *Runner) (bool, error) {
	return r.firmware().HasNothingToGive(), nil
}

// findingFirmware reads the state that a restore brings before a step, so that a failure costs no copy and no shutdown.
func findingFirmware(do func(context.Context, *Runner) error) func(context.Context, *Runner) error {
	return func(ctx context.Context, r *Runner) error {
		if g := r.firmware(); !g.HasNothingToGive() {
			if err := g.FindCopies(ctx); err != nil {
				return err
			}
		}
		return do(ctx, r)
	}
}

// saveFirmwareStep precedes the removal of a domain, which takes its UEFI variables with it.
func saveFirmwareStep() Step {
	return Step{
		Name: "seal", Does: "Record a sealed copy of the guest's UEFI variables and TPM state.",
		Is: func(ctx context.Context, r *Runner) (bool, error) {
			if !r.firmware().MayHaveFirmware() {
				return true, nil
			}
			return isGone(ctx, r)
		},
		Do: onFirmware((*firmware.Guest).SaveFinal),
	}
}

// saveFirmwareAtEnd follows the last step of an operation, which doesn't depend on it: housekeeping tries again.
func (r *Runner) saveFirmwareAtEnd(ctx context.Context) {
	if r.rules().SkipsFirmware || r.op.IsReleased() {
		return
	}
	if err := onNewHost((*firmware.Guest).Save)(ctx, r); err != nil && !errors.Is(err, firmware.ErrBooting) {
		r.log.Warn("the copy of its UEFI variables and TPM state is not up to date", "error", err)
	}
}

// addFirmware puts the firmware state of a whole guest into the manifest of its backup.
func (r *Runner) addFirmware(ctx context.Context, m *backup.Manifest) error {
	if r.op.Volume != nil {
		return nil
	}
	d, err := r.requireDomain(ctx)
	if err != nil {
		return err
	}
	return r.firmware().AddToBackup(ctx, d, m)
}

// copyFirmwareStep copies a UEFI guest's NVRAM file in a cold migration. The file holds the boot entries, among other
// variables, and is deleted with the definition. Without it, a guest whose boot loader is not at the default path would
// not start. A live migration transfers the content itself, but leaves the source's file behind.
func copyFirmwareStep() Step {
	return Step{
		Name: "firmware", Does: "For a UEFI guest, copy the firmware variables and verify the copy.",
		Is: orMoved(func(ctx context.Context, r *Runner) (bool, error) {
			d, err := r.findDomain(ctx, r.op.From, r.inst.Generation)
			return err == nil && (d == nil || d.NVRAM == ""), err
		}),
		Do: onFirmware((*firmware.Guest).CopyVariables),
	}
}

func deleteSourceFirmwareStep() Step {
	return Step{
		Name: "firmware", Does: "For a UEFI guest, delete the firmware variables on the source if it answers.",
		Do: func(ctx context.Context, r *Runner) error {
			r.deleteFirmware(ctx, r.op.From, r.op.To, r.inst.Generation+1)
			return ctx.Err()
		},
	}
}

// deleteFirmware deletes the instance's NVRAM file on a host where the guest is not. The path is read from guestHost,
// since it is the same on both. A failure is only logged: a guest that arrives later brings its own content.
func (r *Runner) deleteFirmware(ctx context.Context, address, guestHost spec.Address, maxGeneration uint64) {
	if r.inst.Found != nil { // Both hosts may see the same file.
		return
	}
	d, err := r.findDomain(ctx, guestHost, maxGeneration)
	if err == nil && d != nil && d.NVRAM != "" {
		err = r.passGate(ctx, disk.FileAt(address, d.NVRAM))
	}
	if err != nil {
		r.log.Warn("a guest's UEFI variables may be left behind", "host", r.hostName(address), "error", err)
	}
}

func (r *Runner) tpmVersion() string { return r.env.Record.State().TPMVersion(r.inst) }

// copyTPMStep comes before the domain is defined at the destination, so that nobody starts it there without its keys.
// The source keeps its copy: the file has the same name at every stay, so a late deletion could hit the only one.
func copyTPMStep() Step {
	return Step{
		Name: "tpm", Does: "Copy the state of the guest's TPM and verify the copy. Copy again if it has changed since.",
		Is: orMoved(isTPMCopied), Do: copyTPM, Undo: onFirmware((*firmware.Guest).EndTPMWrites),
	}
}

// stepTPMCopied returns the step that is committed once the destination has a state.
func stepTPMCopied(content []byte) string { return fmt.Sprintf("tpm %.8x", sha256.Sum256(content)) }

// isTPMCopied reports whether the source's state was copied as it is now, or the guest goes on at the destination.
func isTPMCopied(ctx context.Context, r *Runner) (bool, error) {
	if r.tpmVersion() == "" {
		return true, nil
	}
	content, err := r.firmware().ReadTPM(ctx, r.op.From)
	if err != nil || r.isCommitted(stepTPMCopied(content)) {
		return err == nil, err
	}
	d, err := r.findDomain(ctx, r.op.To, r.inst.Generation+1)
	return err == nil && d != nil && d.Power.Active(), err
}

func copyTPM(ctx context.Context, r *Runner) error {
	g := r.firmware()
	content, err := g.ReadTPM(ctx, r.op.From)
	if err != nil {
		return err
	}
	if len(content) == 0 {
		g.WarnOfBlankTPM(r.op.From)
	} else if err := g.WriteTPM(ctx, r.op.To, content); err != nil {
		return err
	}
	return r.commitStep(ctx, stepTPMCopied(content))
}
