package operation

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// These steps are committed before a part is written, which is then the operation's own, and after it.
const (
	stepWritingTPM       = state.StepWritingTPM
	stepWritingVariables = state.StepWritingVariables
	stepWroteTPM         = "wrote tpm"
	stepWroteVariables   = "wrote firmware"
)

// giveTPMStep comes before the domain is defined, so that nobody starts the guest without its keys. Its undo thus
// follows that of the definition, which decides whether there is an undo.
func giveTPMStep() Step {
	return Step{
		Name: "tpm", Does: "Give the guest's TPM its saved state, unless the host has the guest's own.",
		Record: noteLeftFirmware, Is: givesNoFirmware, Do: atNewHost(giveTPM), Undo: takeFirmwareBack,
	}
}

// giveFirmwareStep follows the definition, which tells where the variables go.
func giveFirmwareStep() Step {
	return Step{
		Name: "variables", Does: "Give a UEFI guest its saved variables, unless the host has the guest's own. A " +
			"restore, a revert and `reboot -firmware` replace those and the TPM's state, and keep a sealed copy.",
		Is: givesNoFirmware, Do: atNewHost(giveFirmware),
	}
}

// bootFirmwareStep is for a domain that stays defined. Unless a copy was asked for, it never keeps a guest off.
func bootFirmwareStep() Step {
	s := giveFirmwareStep()
	s.Do = func(ctx context.Context, r *Runner) error {
		err := giveFirmware(ctx, r)
		if err == nil || r.op.Firmware != "" {
			return err
		}
		err = r.warnUnlessPassing(ctx, "its UEFI variables and TPM state weren't checked", err)
		if f := r.currentFirmware(); err == nil && f.HasContent() { // Whatever it starts with replaces that copy.
			err = r.commitFirmware(ctx, asideNote(f, r.address(), "it may start without its "+f.Noun()))
		}
		return err
	}
	return s
}

func atNewHost(do func(context.Context, *Runner) error) func(context.Context, *Runner) error {
	return func(ctx context.Context, r *Runner) error {
		if r.op.Action == state.Migrate {
			return atDest(do)(ctx, r)
		}
		return do(ctx, r)
	}
}

// givesNoFirmware reports whether there is no state to bring, or the guest may have run since. "firmware" is the step
// with which earlier releases ended that part of a restore.
func givesNoFirmware(_ context.Context, r *Runner) (bool, error) {
	if r.isCommitted(state.StepMoved) || r.isCommitted("booted") || r.isCommitted("firmware") {
		return true, nil
	}
	st := r.env.Record.State()
	if b := st.SourceOf(r.op.Backup); b != nil && b.Guest.Properties[spec.PropertyTPMVersion] != "" {
		return false, nil // A guest that can't take that TPM is warned.
	}
	return !mayHaveFirmware(st, r.inst) && !mayHaveFirmware(st, st.Restored(r.inst, r.op.Backup)), nil
}

// findingFirmware reads the state that a restore brings before a step, so that a failure costs no copy and no shutdown.
func findingFirmware(do func(context.Context, *Runner) error) func(context.Context, *Runner) error {
	return func(ctx context.Context, r *Runner) error {
		none, err := givesNoFirmware(ctx, r)
		if !none {
			_, err = r.firmwareToGive(ctx)
		}
		if err != nil {
			return err
		}
		return do(ctx, r)
	}
}

// noteLeftFirmware marks the dead host that a guest leaves; see SalvageFirmware. If that answers, it is read first.
func noteLeftFirmware(ctx context.Context, r *Runner) error {
	st := r.env.Record.State()
	if !r.op.Kind.FromDead() || !r.copiesFirmware() ||
		st.KeptFirmware(r.inst.UUID, state.FirmwareLeft, r.op.ID) != nil {
		return nil
	}
	if r.sourceAnswers {
		if err := saveFirmware(ctx, r); errors.Is(err, ErrLost) { // After any other, the older copy will do.
			return err
		}
	}
	left := r.newLeftFirmware(r.op.From, r.op.ID)
	if left.Path+left.TPMVersion == "" {
		return nil
	}
	if r.op.RestoresFirmware(r.inst) {
		if err := r.keepFirmwareAs(ctx, state.FirmwareReplaced, r.op.ID); err != nil {
			return err
		}
	}
	return r.commitFirmware(ctx, &state.NoteFirmware{Put: left})
}

// noteStrandedFirmware marks a host on which the guest of an undone undelete may have run, and that can't be read.
func (r *Runner) noteStrandedFirmware(ctx context.Context) error {
	if r.op.Kind != state.Undelete || !r.isCommitted("define") || !r.copiesFirmware() ||
		!r.currentFirmware().HasContent() {
		return nil
	}
	return r.commitFirmware(ctx, &state.NoteFirmware{Put: r.newLeftFirmware(r.op.To, r.op.ID+"-"+r.op.To.Short())})
}

// newLeftFirmware returns the mark of a host that can't be read, with the HMACs of the state that the guest keeps.
func (r *Runner) newLeftFirmware(host spec.Address, name string) *state.Firmware {
	left := newFirmware(r.env.Record.State(), r.inst.UUID, host).As(state.FirmwareLeft, name)
	left.Operation, left.TPMVersion = r.op.ID, r.tpmVersion()
	if f := r.currentFirmware(); f != nil {
		left.Path = f.Path
		left.Variables.Content.HMAC, left.TPM.Content.HMAC = f.Variables.Content.HMAC, f.TPM.Content.HMAC
	}
	return left
}

func giveTPM(ctx context.Context, r *Runner) error {
	d, err := r.findDomain(ctx, r.inst.Host, r.inst.Generation)
	if err != nil || d != nil && d.Power != hypervisor.PowerOff {
		return err
	}
	g, err := r.firmwareToGive(ctx)
	if err != nil || r.tpmVersion() == "" {
		return err
	}
	has, err := r.readFirmwareState(ctx, "", r.tpmVersion())
	switch {
	case err != nil, g.over == overOwn && has.tpm != nil: // The old disks go with it for as long as they are defined.
		return err
	case g.tpm == nil && has.tpm == nil && !r.env.Record.State().HasUnusedTPM(r.inst):
		r.warnOfBlankTPM(r.inst.Host)
	case g.tpm == nil && has.tpm != nil && g.over == overUnknown && !r.op.Reverts:
		r.warn("no state of its TPM was saved, so it gets the one from its earlier stay on " + r.hostName(r.inst.Host))
	}
	if err := r.keepReplacedFirmware(ctx, g); err != nil {
		return err
	}
	return r.givePart(ctx, g.over, "", g.tpm, has.tpm)
}

func giveFirmware(ctx context.Context, r *Runner) error {
	d, err := r.findDomain(ctx, r.inst.Host, r.inst.Generation)
	if err != nil || d == nil {
		return err
	}
	if d.Power != hypervisor.PowerOff {
		return r.noteEarlyStart(ctx)
	}
	g, err := r.firmwareToGive(ctx)
	if err != nil || g.tpm == nil && g.variables == nil {
		return err
	}
	has, err := r.readFirmwareState(ctx, d.NVRAM, r.tpmVersion())
	if err == nil {
		err = r.keepReplacedFirmware(ctx, g)
	}
	if err == nil {
		err = r.givePart(ctx, g.over, "", g.tpm, has.tpm)
	}
	if err != nil || d.NVRAM == "" || g.variables == nil {
		return err
	}
	if why, err := r.findObstacleToVariables(ctx, g, d.NVRAM, has.variables); err != nil {
		return err
	} else if why != "" {
		return r.setAside(ctx, d.NVRAM, g.variables, "its saved UEFI variables are not restored: "+why)
	}
	return r.givePart(ctx, g.over, d.NVRAM, g.variables, has.variables)
}

// noteEarlyStart keeps the variables that a guest didn't get because somebody started it, before they are replaced by
// the blank ones that it has now.
func (r *Runner) noteEarlyStart(ctx context.Context) error {
	f, isNew := r.currentFirmware(), r.op.Kind.FromDead() || r.op.Kind.Returns() || r.op.Action == state.RestoreDomain
	switch {
	case r.isCommitted(stepWroteVariables) || !f.HasContent() || !f.Variables.IsSaved() && r.isCommitted(stepWroteTPM):
	case isNew && f.Variables.IsSaved():
		return r.commitFirmware(ctx, asideNote(f, r.address(), "it was started before it got its UEFI variables"))
	case r.op.RestoresFirmware(r.inst) || r.op.Firmware != "":
		r.warn("it was started too early to get the saved " + f.Noun())
	}
	return nil
}

// findObstacleToVariables says why a file must not get the saved variables, or returns "".
func (r *Runner) findObstacleToVariables(
	ctx context.Context, g *givenFirmware, file string, has []byte,
) (string, error) {
	if (has == nil || g.over != fillOnly) && !disk.FitsNVRAM(disk.NameOf(file), g.variables) {
		return "this host keeps them in another format", nil
	}
	// The owner of an adopted guest may have put them on shared storage.
	if r.op.Kind != state.Evacuate || has == nil || bytes.Equal(has, g.variables) ||
		strings.Contains(file, "/libvirt/qemu/nvram/") || r.isCommitted(stepWritingVariables) {
		return "", nil
	}
	h, err := r.host(ctx, r.inst.Host)
	if err != nil {
		return "", err
	}
	infos, err := h.StatFiles(ctx, []string{file})
	if f := r.currentFirmware(); err == nil && (f == nil || infos[file].Modified >= f.Modified) {
		return file + " has newer ones", nil
	}
	return "", err
}

// givePart writes the variables to a file, or the TPM's state if file is "". Once that is committed the guest may have
// run, so a later run only fills what is missing.
func (r *Runner) givePart(ctx context.Context, over overwriting, file string, want, has []byte) error {
	writing, wrote, noun := stepWritingVariables, stepWroteVariables, "UEFI variables"
	if file == "" {
		writing, wrote, noun = stepWritingTPM, stepWroteTPM, "TPM state"
	}
	isOwn, isUntouched := r.isCommitted(writing), r.op.Action == state.StartUp || r.op.Action == state.Reboot
	switch {
	case want == nil, has != nil && (r.isCommitted(wrote) || over == fillOnly && !isOwn && isUntouched):
		return nil
	case bytes.Equal(has, want), has != nil && over == fillOnly && !isOwn:
		return r.commitFact(ctx, wrote)
	case has != nil && over == overUnknown && !isOwn:
		why := fmt.Sprintf("its new host had other %s, probably from an earlier stay", noun)
		if err := r.setAside(ctx, file, has, why); err != nil {
			return err
		}
	case over == fillOnly && isUntouched:
		r.warn("its host had lost its " + noun + ", so it gets the last copy")
	}
	if err := r.commitFact(ctx, writing); err != nil {
		return err
	}
	if err := r.writePart(ctx, file, want); err != nil {
		return err
	}
	return r.commitFact(ctx, wrote)
}

func (r *Runner) writePart(ctx context.Context, file string, content []byte) error {
	if file == "" {
		return r.writeTPM(ctx, r.inst.Host, content)
	}
	return r.writeVariables(ctx, disk.FileAt(r.inst.Host, file), content)
}

// setAside keeps one part that would be lost, and says so. Where no copy can be made, it only says so.
func (r *Runner) setAside(ctx context.Context, file string, content []byte, why string) error {
	if !r.copiesFirmware() {
		r.warn(why)
		return nil
	}
	part, err := r.env.sealPart(content)
	if err != nil {
		return r.warnUnlessPassing(ctx, why, err)
	}
	f := newFirmware(r.env.Record.State(), r.inst.UUID, r.inst.Host)
	if file == "" {
		f.TPMVersion, f.TPM = r.tpmVersion(), part
	} else {
		f.Path, f.Variables = file, part
	}
	return r.commitFirmware(ctx, asideNote(f, r.address(), why))
}

func (r *Runner) hasWrittenFirmware() bool {
	return r.isCommitted(stepWritingTPM) || r.isCommitted(stepWritingVariables)
}

// hasGivenFirmware reports whether the host has got each part of the current copy, so that its own descends from that.
func (r *Runner) hasGivenFirmware() bool {
	f := r.currentFirmware()
	return f == nil || (!f.TPM.IsSaved() || r.isCommitted(stepWroteTPM)) &&
		(!f.Variables.IsSaved() || r.isCommitted(stepWroteVariables))
}

// keepReplacedFirmware records the guest's own state before the first write. If that can't be done, nothing could
// bring it back, so it is not replaced.
func (r *Runner) keepReplacedFirmware(ctx context.Context, g *givenFirmware) error {
	if g.over != overOwn {
		return nil
	}
	if r.hasWrittenFirmware() || !r.copiesFirmware() {
		if r.env.Record.State().KeptFirmware(r.inst.UUID, state.FirmwareReplaced, r.op.ID) == nil {
			g.over = fillOnly
		}
		return nil
	}
	if err := saveFirmware(ctx, r); errors.Is(err, ErrUnsealed) {
		g.over = fillOnly
		return r.warnUnlessPassing(ctx, "it keeps the UEFI variables and TPM state that it has", err)
	} else if err != nil {
		return err
	}
	if asked := r.env.Record.State().KeptFirmware(r.inst.UUID, state.FirmwareAside, r.op.Firmware); asked != nil {
		used := *asked
		used.Newer = false
		err := r.commitFirmware(ctx, &state.NoteFirmware{Put: &used})
		if f := r.currentFirmware(); err == nil && f.HasContent() {
			err = r.commitFirmware(ctx, asideNote(f, r.address(), "it gives up its present "+f.Noun()))
		}
		if err != nil {
			return err
		}
	}
	return r.keepFirmwareAs(ctx, state.FirmwareReplaced, r.op.ID)
}

// takeFirmwareBack gives a guest that stays on its disks the state that it had.
func takeFirmwareBack(ctx context.Context, r *Runner) error {
	if !r.hasWrittenFirmware() {
		return nil
	}
	if r.op.Action == state.Migrate || r.op.Action == state.Create {
		return endTPMWrites(ctx, r)
	}
	f := r.env.Record.State().KeptFirmware(r.inst.UUID, state.FirmwareReplaced, r.op.ID)
	if !f.HasContent() || r.isCommitted(state.StepFirmwareBack) { // The guest may have run since.
		return nil
	}
	d, err := r.findDomain(ctx, r.inst.Host, r.inst.Generation)
	if err := cmp.Or(err, r.commitUndoCause(ctx, r.undoing)); err != nil {
		return err
	}
	s, err := r.env.openFirmware(f)
	if d != nil && d.Power != hypervisor.PowerOff {
		err = errors.New("it was started meanwhile")
	}
	if err == nil && s.tpm != nil && s.version == r.tpmVersion() && r.isCommitted(stepWritingTPM) {
		err = r.writePart(ctx, "", s.tpm)
	}
	if err == nil && s.variables != nil && r.isCommitted(stepWritingVariables) {
		err = r.writePart(ctx, f.Path, s.variables)
	}
	if err != nil && !isUnanswered(err) && ctx.Err() == nil {
		why := fmt.Sprintf("it didn't get its former %s back: %v", f.Noun(), err)
		err = r.commitFirmware(ctx, asideNote(f, r.address(), why))
	}
	if err != nil {
		return err
	}
	return r.commitFact(ctx, state.StepFirmwareBack)
}
