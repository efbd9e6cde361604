package operation

import (
	"cmp"
	"context"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/spec"
)

// overwriting says what becomes of the firmware state that a host has, when an operation brings another.
type overwriting int

const (
	fillOnly     overwriting = iota // it is the guest's newest, and stays
	overOutdated                    // it is from an earlier stay
	overUnknown                     // it probably is, and is set aside
	overOwn                         // it is the guest's, and is kept for an undo or a revert
)

// givenFirmware is the firmware state that an operation brings to its guest's host.
type givenFirmware struct {
	firmwareState
	over overwriting
}

// firmwareToGive finds the state that the operation brings, once in a run.
func (r *Runner) firmwareToGive(ctx context.Context) (_ *givenFirmware, err error) {
	if r.firmware != nil {
		return r.firmware, nil
	}
	st, g := r.env.Record.State(), &givenFirmware{over: overOwn}
	switch {
	case r.op.Kind.FromDead():
		g.over = overUnknown
		g.firmwareState, err = r.findLostFirmware(ctx)
	case r.op.Kind == state.FromBackup:
		g.firmwareState, err = r.findRestoredFirmware(ctx)
	case r.op.Kind == state.Rebuilt:
		f := st.RevertedFirmware(&r.op)
		g.firmwareState, err = r.env.openFirmware(f)
		if err != nil {
			err = r.commitFirmware(ctx, asideNote(f, r.address(), "only its disks come back: "+err.Error()))
		}
	case r.op.Firmware != "":
		f := st.KeptFirmware(r.inst.UUID, state.FirmwareAside, r.op.Firmware)
		g.firmwareState, err = r.env.openFirmware(f)
		if f == nil {
			err = fmt.Errorf("%w: the firmware state %s is no longer kept", ErrInvalid, r.op.Firmware)
		}
	}
	if err == nil && g.over == overOwn && g.tpm == nil && g.variables == nil {
		g, err = r.findOwnFirmware(ctx)
	}
	if err != nil {
		return nil, err
	}
	if g.tpm != nil && (g.version == "" || g.version != r.tpmVersion()) {
		g.tpm = nil
		if g.over != fillOnly {
			r.warn(fmt.Sprintf("the saved TPM is not restored: that takes hw_tpm_version = %q", g.version))
		}
	}
	r.firmware = g
	return g, nil
}

// findOwnFirmware returns the current copy. Only the host that the guest had last can have anything newer.
func (r *Runner) findOwnFirmware(ctx context.Context) (_ *givenFirmware, err error) {
	st, f, g, last := r.env.Record.State(), r.currentFirmware(), &givenFirmware{}, r.inst.Host
	if trash, ok := st.Trash.Get(r.inst.UUID); ok && r.op.Kind == state.Undelete {
		last = trash.Host
	} else if r.shelved != nil && r.op.Kind == state.Unshelve {
		last = r.shelved.Instance.Host
	}
	switch {
	case last != r.inst.Host && f.IsFinal():
		g.over = overOutdated
	case last != r.inst.Host,
		r.op.Kind == state.Undelete && f.IsFinal() && st.HostOfFirmware(f) != last: // It ran there in an undone undelete.
		g.over = overUnknown
	}
	g.firmwareState, err = r.env.openFirmware(f)
	if err == nil {
		return g, nil
	}
	has, failed := r.readFirmwareState(ctx, f.Path, r.tpmVersion())
	if failed != nil {
		return nil, failed
	}
	lacksTPM := f.TPM.IsSaved() && (has.tpm == nil || g.over != fillOnly)
	if lacksTPM && r.wantsTPM() {
		return nil, r.refuseBlankTPM(err)
	} else if lacksTPM || f.Variables.IsSaved() && has.variables == nil {
		return g, r.commitFirmware(ctx, asideNote(f, r.address(), err.Error()))
	}
	return g, nil
}

// wantsTPM reports whether the guest has a TPM that its block doesn't give up.
func (r *Runner) wantsTPM() bool {
	want := r.desired.Index.Instances[r.inst.Address]
	return r.tpmVersion() != "" && (want == nil || !want.GivesUpTPM() && !want.PatchesTPM())
}

func (r *Runner) refuseBlankTPM(cause error) error {
	way := `to give up its keys, apply hw_tpm_version = "none" in its properties`
	if r.inst.Found != nil {
		way = advise.Command("restore %s", r.address()) + " brings back a backup instead"
	}
	return fmt.Errorf("%w: its TPM would be blank: %w; %s", ErrInvalid, cause, way)
}

// findLostFirmware returns the state for a guest of a dead host: that of a boot disk which is restored, or else the
// newer of the record's copy and its last backup.
func (r *Runner) findLostFirmware(ctx context.Context) (firmwareState, error) {
	restored, err := r.findRestoredFirmware(ctx)
	if err != nil || !r.copiesFirmware() {
		return restored, err
	}
	st, f := r.env.Record.State(), r.currentFirmware()
	lost, err := r.recordedInstance()
	if err != nil {
		return restored, err
	}
	s, closed := r.env.openFirmware(f)
	var unread error
	if b := st.FirmwareBackup(lost, st.BackupsOf(lost.UUID)); b != nil &&
		(closed != nil || !f.HasContent() || f.Failed || b.At.After(f.AsOf())) {
		var backedUp firmwareState
		backedUp, unread = r.firmwareInBackup(ctx, b, b.Store)
		what := "the UEFI variables and TPM state of " + b.ID + " are not used"
		if err := r.warnUnlessPassing(ctx, what, unread); err != nil {
			return s, err
		}
		if s = s.or(backedUp); f != nil && b.At.After(f.AsOf()) {
			s = backedUp.or(s)
		}
	}
	goesBack := r.op.Reverts && lost.KeptSource() != nil && len(lost.KeptSource().Disks) > 0
	keepsDisks := r.op.Kind == state.Evacuate && !goesBack ||
		r.op.Kind == state.RebuildElsewhere && lost.IsVolumeBacked()
	if s = restored.or(s); s.tpm == nil && keepsDisks && r.wantsTPM() && !st.HasUnusedTPM(lost) {
		return s, r.refuseBlankTPM(cmp.Or(closed, unread, fmt.Errorf("only %s has its state", r.hostName(r.op.From))))
	}
	if closed != nil {
		err = r.commitFirmware(ctx, asideNote(f, r.address(), closed.Error()))
	}
	return s, err
}

// findRestoredFirmware returns the state that goes with the disks of a restore.
func (r *Runner) findRestoredFirmware(ctx context.Context) (firmwareState, error) {
	if !r.op.RestoresFirmware(r.inst) {
		return firmwareState{}, nil
	}
	if s := r.op.SourceSnapshot(); s != nil {
		f := r.env.Record.State().FirmwareIn(s)
		content, err := r.env.openFirmware(f)
		return content, r.warnUnlessPassing(ctx, "only its disks are restored", err)
	}
	chain, err := r.restoredChain()
	if err != nil {
		return firmwareState{}, err
	}
	return r.firmwareInBackup(ctx, chain[0], chain[0].StoreNear(r.op.Backup.Store))
}

func (r *Runner) firmwareInBackup(ctx context.Context, b *state.Backup, in state.BackupStore) (firmwareState, error) {
	store, err := r.openStore(ctx, in, false)
	if err != nil {
		return firmwareState{}, err
	}
	m, err := backup.ReadManifest(ctx, store, b.ID)
	if err != nil {
		return firmwareState{}, err
	}
	version := m.Backup.Guest.Properties[spec.PropertyTPMVersion]
	return firmwareState{wholeOrNil(m.Firmware), wholeOrNil(m.TPM), version}, nil
}
