package firmware

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/firmware/choice"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/spec"
)

// stepsOf returns the steps that are committed before a part is written, and once the host has it.
func stepsOf(part choice.Part) (writing, wrote string) {
	if part == choice.TPM {
		return state.StepWritingTPM, "wrote tpm"
	}
	return state.StepWritingVariables, "wrote firmware"
}

func (g *Guest) hasGiven(part choice.Part) bool {
	_, wrote := stepsOf(part)
	return g.IsCommitted(wrote)
}

// HasGivenAll reports whether the host has got each part of the current copy, so that its state descends from that.
func (g *Guest) HasGivenAll() bool {
	f := g.current()
	return f == nil ||
		(!f.TPM.IsSaved() || g.hasGiven(choice.TPM)) && (!f.Variables.IsSaved() || g.hasGiven(choice.Variables))
}

func (g *Guest) hasBegunWriting() bool {
	return g.IsCommitted(state.StepWritingTPM) || g.IsCommitted(state.StepWritingVariables)
}

// HasNothingToGive reports whether there is no state to bring, or the guest may have run since it was brought.
// "firmware" is the step with which earlier releases ended that part of a restore.
func (g *Guest) HasNothingToGive() bool {
	if g.IsCommitted(state.StepMoved) || g.IsCommitted("booted") || g.IsCommitted("firmware") {
		return true
	}
	st := g.State()
	if b := st.SourceOf(g.Op.Backup); b != nil && b.Guest.Properties[spec.PropertyTPMVersion] != "" {
		return false // A guest that can't take that TPM is warned.
	}
	return !mayHaveFirmware(st, g.Instance) && !mayHaveFirmware(st, st.Restored(g.Instance, g.Op.Backup))
}

// Copies holds the facts that FindCopies has gathered. Its zero value holds none.
type Copies struct {
	choice.Facts
	found bool
}

// FindCopies opens the copies that the operation may give to the guest's host, once in a run.
func (g *Guest) FindCopies(ctx context.Context) (err error) {
	if g.Copies.found {
		return nil
	}
	f := choice.Facts{Occasion: occasionOf(g.Op), TPMVersion: g.TPMVersion()}
	f.Requested, err = g.openRequested(ctx)
	switch {
	case err != nil:
	case f.Occasion == choice.Failover:
		err = g.addCopiesOfLost(ctx, &f)
	case f.Requested.IsEmpty():
		err = g.addCurrentCopy(ctx, &f)
	}
	if err != nil {
		return err
	}
	if c := choice.Choose(f); c.UnfitTPM && c.Standing != choice.Newest {
		g.Warn(fmt.Sprintf("the saved TPM is not restored: that takes hw_tpm_version = %q", c.Given.TPMVersion))
	}
	*g.Copies = Copies{f, true}
	return nil
}

func occasionOf(op *state.Operation) choice.Occasion {
	switch {
	case op.Kind.FromDead():
		return choice.Failover
	case op.Kind.Returns():
		return choice.Return
	case op.Action == state.StartUp || op.Action == state.Reboot:
		return choice.Boot
	}
	return choice.Define
}

// openRequested returns the state that goes with the disks of a restore or revert, or that a reboot names.
func (g *Guest) openRequested(ctx context.Context) (choice.State, error) {
	isRestore := (g.Op.Kind.FromDead() || g.Op.Kind == state.Restore) && g.Op.RestoresFirmware(g.Instance)
	switch {
	case isRestore && g.Op.SourceSnapshot() != nil:
		s, err := g.open(g.State().FirmwareIn(g.Op.SourceSnapshot()))
		return s, g.warnUnlessPassing(ctx, "only its disks are restored", err)
	case isRestore:
		chain, err := g.RestoredChain()
		if err != nil {
			return choice.State{}, err
		}
		return g.readBackup(ctx, chain[0], chain[0].StoreNear(g.Op.Backup.Store))
	case g.Op.Kind == state.Rebuilt:
		f := g.State().RevertedFirmware(g.Op)
		s, err := g.open(f)
		if err != nil {
			err = g.setAside(ctx, f, "only its disks come back: "+err.Error())
		}
		return s, err
	case g.Op.Firmware == "":
		return choice.State{}, nil
	}
	if f := g.kept(state.FirmwareAside, g.Op.Firmware); f != nil {
		return g.open(f)
	}
	return choice.State{}, fmt.Errorf("%w: the firmware state %s is no longer kept", journal.ErrInvalid, g.Op.Firmware)
}

func (g *Guest) readBackup(ctx context.Context, b *state.Backup, in state.BackupStore) (choice.State, error) {
	store, err := g.OpenStore(ctx, in)
	if err != nil {
		return choice.State{}, err
	}
	m, err := backup.ReadManifest(ctx, store, b.ID)
	if err != nil {
		return choice.State{}, err
	}
	version := m.Backup.Guest.Properties[spec.PropertyTPMVersion]
	return choice.State{Variables: wholeOrNil(m.Firmware), TPM: wholeOrNil(m.TPM), TPMVersion: version}, nil
}

// addCurrentCopy adds the record's copy to the facts. If that can't be opened and the host lacks the guest's state, the
// copy is set aside, or the operation is refused.
func (g *Guest) addCurrentCopy(ctx context.Context, f *choice.Facts) (openErr error) {
	st, current, here := g.State(), g.current(), g.Instance.Host
	if trash, ok := st.Trash.Get(g.Instance.UUID); ok && g.Op.Kind == state.Undelete {
		f.WasElsewhere = trash.Host != here
	} else if g.Shelved != nil && g.Op.Kind == state.Unshelve {
		f.WasElsewhere = g.Shelved.Instance.Host != here
	}
	f.CurrentIsFinal, f.CurrentIsFromHere = current.IsFinal(), current != nil && st.HostOfFirmware(current) == here
	f.Current, openErr = g.open(current)
	if openErr == nil {
		return nil
	}
	onHost, err := g.readState(ctx, current.Path, f.TPMVersion)
	if err != nil {
		return err
	}
	if choice.Choose(*f).Standing != choice.Newest {
		onHost = choice.State{}
	}
	lacksTPM := current.TPM.IsSaved() && onHost.TPM == nil
	if lacksTPM && g.wantsTPM() {
		return g.refuseBlankTPM(openErr)
	} else if lacksTPM || current.Variables.IsSaved() && onHost.Variables == nil {
		return g.setAside(ctx, current, openErr.Error())
	}
	return nil
}

// addCopiesOfLost adds the record's copy to the facts about a guest of a dead host, and the guest's last backup if that
// may be better. A guest that keeps its disks is refused a blank TPM.
func (g *Guest) addCopiesOfLost(ctx context.Context, f *choice.Facts) error {
	if !g.MayHaveFirmware() {
		return nil
	}
	st, current := g.State(), g.current()
	lost, err := g.Recorded()
	if err != nil {
		return err
	}
	var openErr, backupErr error
	f.Current, openErr = g.open(current)
	b := st.FirmwareBackup(lost, st.BackupsOf(lost.UUID))
	f.BackupIsNewer = b != nil && current != nil && b.At.After(current.AsOf())
	if b != nil && (openErr != nil || !current.HasContent() || current.Failed || f.BackupIsNewer) {
		f.Backup, backupErr = g.readBackup(ctx, b, b.Store)
		what := "the UEFI variables and TPM state of " + b.ID + " are not used"
		if err := g.warnUnlessPassing(ctx, what, backupErr); err != nil {
			return err
		}
	}
	goesBack := g.Op.Reverts && lost.KeptSource() != nil && len(lost.KeptSource().Disks) > 0
	keepsDisks := g.Op.Kind == state.Evacuate && !goesBack ||
		g.Op.Kind == state.RebuildElsewhere && lost.IsVolumeBacked()
	c := choice.Choose(*f)
	if c.Given.TPM == nil && !c.UnfitTPM && keepsDisks && g.wantsTPM() && !st.HasUnusedTPM(lost) {
		return g.refuseBlankTPM(cmp.Or(openErr, backupErr, fmt.Errorf("only %s has its state", g.HostName(g.Op.From))))
	}
	if openErr != nil {
		return g.setAside(ctx, current, openErr.Error())
	}
	return nil
}

// wantsTPM reports whether the guest has a TPM that its block doesn't give up.
func (g *Guest) wantsTPM() bool {
	want := g.Desired.Index.Instances[g.Instance.Address]
	return g.TPMVersion() != "" && (want == nil || !want.GivesUpTPM() && !want.PatchesTPM())
}

func (g *Guest) refuseBlankTPM(cause error) error {
	way := `to give up its keys, apply hw_tpm_version = "none" in its properties`
	if g.Instance.Found != nil {
		way = advise.Command("restore %s", g.Address()) + " brings back a backup instead"
	}
	return fmt.Errorf("%w: its TPM would be blank: %w; %s", journal.ErrInvalid, cause, way)
}

// WarnOfBlankTPM says that a host has no state of the guest's TPM.
func (g *Guest) WarnOfBlankTPM(host spec.Address) {
	g.Warn(fmt.Sprintf("%s has no state of the TPM of %s: unless the guest never ran with it, its keys are lost",
		g.HostName(host), g.Instance.Address))
}

// choose completes the facts with those about one part, and returns the choice.
func (g *Guest) choose(f choice.Facts, part choice.Part, onHost choice.State) choice.Choice {
	writing, wrote := stepsOf(part)
	f.Part, f.OnHost, f.Writing, f.Wrote = part, onHost.Of(part), g.IsCommitted(writing), g.IsCommitted(wrote)
	return choice.Choose(f)
}

// GiveTPM gives the host the state of the guest's TPM before the domain is defined.
func (g *Guest) GiveTPM(ctx context.Context) error {
	d, err := g.FindDomain(ctx, g.Instance.Host, g.Instance.Generation)
	if err != nil || d != nil && d.Power != hypervisor.PowerOff {
		return err
	}
	if err := g.FindCopies(ctx); err != nil || g.TPMVersion() == "" {
		return err
	}
	onHost, err := g.readState(ctx, "", g.TPMVersion())
	switch c := choice.Choose(g.Copies.Facts); {
	case err != nil, c.Standing == choice.Replaced && onHost.TPM != nil: // It stays until the disks change.
		return err
	case c.Given.TPM == nil && onHost.TPM == nil && !g.State().HasUnusedTPM(g.Instance):
		g.WarnOfBlankTPM(g.Instance.Host)
	case c.Given.TPM == nil && onHost.TPM != nil && c.Standing == choice.Doubtful && !g.Op.Reverts:
		g.Warn("no state of its TPM was saved, so it gets the one from its earlier stay on " +
			g.HostName(g.Instance.Host))
	}
	if err := g.keepReplaced(ctx); err != nil {
		return err
	}
	return g.givePart(ctx, choice.TPM, "", onHost)
}

// Give gives the host both parts. It follows the definition of the domain, which tells where the variables go.
func (g *Guest) Give(ctx context.Context) error {
	d, err := g.FindDomain(ctx, g.Instance.Host, g.Instance.Generation)
	if err != nil || d == nil {
		return err
	}
	if d.Power != hypervisor.PowerOff {
		return g.noteEarlyStart(ctx)
	}
	if err := g.fenceVariables(ctx, g.Instance.Host, d.NVRAM); err != nil {
		return err
	}
	if err := g.FindCopies(ctx); err != nil || choice.Choose(g.Copies.Facts).Given.IsEmpty() {
		return err
	}
	onHost, err := g.readState(ctx, d.NVRAM, g.TPMVersion())
	if err == nil {
		err = g.keepReplaced(ctx)
	}
	if err == nil {
		err = g.givePart(ctx, choice.TPM, "", onHost)
	}
	c := choice.Choose(g.Copies.Facts)
	if err != nil || d.NVRAM == "" || c.Given.Variables == nil {
		return err
	}
	if why, err := g.findObstacleToVariables(ctx, c, d.NVRAM, onHost.Variables); err != nil {
		return err
	} else if why != "" {
		why = "its saved UEFI variables are not restored: " + why
		return g.setPartAside(ctx, choice.Variables, d.NVRAM, c.Given, why)
	}
	return g.givePart(ctx, choice.Variables, d.NVRAM, onHost)
}

// GiveAtBoot is Give for a domain that stays defined. Unless a copy was asked for, the guest starts despite a failure.
func (g *Guest) GiveAtBoot(ctx context.Context) error {
	err := g.Give(ctx)
	if err == nil || g.Op.Firmware != "" {
		return err
	}
	err = g.warnUnlessPassing(ctx, "its UEFI variables and TPM state weren't checked", err)
	if f := g.current(); err == nil && f.HasContent() { // The state with which the guest starts will replace that copy.
		err = g.setAside(ctx, f, "it may start without its "+f.Noun())
	}
	return err
}

// noteEarlyStart keeps the variables that a guest didn't get because somebody started it, before they are replaced by
// the blank ones that it has now.
func (g *Guest) noteEarlyStart(ctx context.Context) error {
	f, isNewDomain := g.current(), g.Op.Kind.FromDead() || g.Op.Kind.Returns() || g.Op.Action == state.RecreateDomain
	switch {
	case g.hasGiven(choice.Variables) || !f.HasContent() || !f.Variables.IsSaved() && g.hasGiven(choice.TPM):
	case isNewDomain && f.Variables.IsSaved():
		return g.setAside(ctx, f, "it was started before it got its UEFI variables")
	case g.Op.RestoresFirmware(g.Instance) || g.Op.Firmware != "":
		g.Warn("it was started too early to get the saved " + f.Noun())
	}
	return nil
}

// findObstacleToVariables says why a file must not get the chosen variables, or returns "".
func (g *Guest) findObstacleToVariables(ctx context.Context, c choice.Choice, file string, has []byte) (string, error) {
	if (has == nil || c.Standing != choice.Newest) && !disk.FitsNVRAM(disk.NameOf(file), c.Given.Variables) {
		return "this host keeps them in another format", nil
	}
	// The owner of an adopted guest may have put the file on shared storage.
	if g.Op.Kind != state.Evacuate || has == nil || bytes.Equal(has, c.Given.Variables) ||
		strings.Contains(file, "/libvirt/qemu/nvram/") || g.IsCommitted(state.StepWritingVariables) {
		return "", nil
	}
	h, err := g.Host(ctx, g.Instance.Host)
	if err != nil {
		return "", err
	}
	infos, err := h.StatFiles(ctx, []string{file})
	if f := g.current(); err == nil && (f == nil || infos[file].Modified >= f.Modified) {
		return file + " has newer ones", nil
	}
	return "", err
}

// givePart carries out the choice for one part. Only the variables have a file.
func (g *Guest) givePart(ctx context.Context, part choice.Part, file string, onHost choice.State) error {
	writing, wrote := stepsOf(part)
	c := g.choose(g.Copies.Facts, part, onHost)
	switch c.Action {
	case choice.Leave:
		return nil
	case choice.Accept:
		return g.CommitOnce(ctx, wrote)
	case choice.Refill:
		g.Warn(fmt.Sprintf("its host had lost its %s, so it gets the last copy", part))
	case choice.Displace:
		why := fmt.Sprintf("its new host had other %s, probably from an earlier stay", part)
		if err := g.setPartAside(ctx, part, file, onHost, why); err != nil {
			return err
		}
	}
	if err := g.CommitOnce(ctx, writing); err != nil {
		return err
	}
	if err := g.writePart(ctx, part, file, c.Given); err != nil {
		return err
	}
	return g.CommitOnce(ctx, wrote)
}

func (g *Guest) writePart(ctx context.Context, part choice.Part, file string, s choice.State) error {
	if part == choice.TPM {
		return g.WriteTPM(ctx, g.Instance.Host, s.TPM)
	}
	return g.uploadVariables(ctx, disk.FileAt(g.Instance.Host, file), s.Variables)
}

// setPartAside keeps one part of s that would be lost, and says why. Where no copy can be made, it only warns.
func (g *Guest) setPartAside(ctx context.Context, part choice.Part, file string, s choice.State, why string) error {
	if !g.MayHaveFirmware() {
		g.Warn(why)
		return nil
	}
	sealed, err := g.sealPart(s.Of(part))
	if err != nil {
		return g.warnUnlessPassing(ctx, why, err)
	}
	f := g.newCopy(g.Instance.UUID, g.Instance.Host)
	if part == choice.TPM {
		f.TPMVersion, f.TPM = g.TPMVersion(), sealed
	} else {
		f.Path, f.Variables = file, sealed
	}
	return g.setAside(ctx, f, why)
}

// keepReplaced records the guest's own state before the first write replaces it. If that can't be done, nothing could
// bring the state back, so the choice is told to keep it.
func (g *Guest) keepReplaced(ctx context.Context) error {
	if choice.Choose(g.Copies.Facts).Standing != choice.Replaced {
		return nil
	}
	if g.hasBegunWriting() || !g.MayHaveFirmware() {
		g.Copies.CannotUndo = g.kept(state.FirmwareReplaced, g.Op.ID) == nil
		return nil
	}
	if err := g.Save(ctx); errors.Is(err, ErrUnsealed) {
		g.Copies.CannotUndo = true
		return g.warnUnlessPassing(ctx, "it keeps the UEFI variables and TPM state that it has", err)
	} else if err != nil {
		return err
	}
	if asked := g.kept(state.FirmwareAside, g.Op.Firmware); asked != nil {
		used := *asked
		used.Newer = false
		err := g.note(ctx, &state.NoteFirmware{Put: &used})
		if f := g.current(); err == nil && f.HasContent() {
			err = g.setAside(ctx, f, "it gives up its present "+f.Noun())
		}
		if err != nil {
			return err
		}
	}
	return g.keepCurrentAs(ctx, state.FirmwareReplaced, g.Op.ID)
}

// TakeBack undoes GiveTPM and Give: a guest that stays on its disks gets the state that it had. Before TakeBack writes,
// it calls commitUndo, which keeps later runs from going forward.
func (g *Guest) TakeBack(ctx context.Context, commitUndo func() error) error {
	if !g.hasBegunWriting() {
		return nil
	}
	if g.Op.Action == state.Migrate || g.Op.Action == state.Create {
		return g.EndTPMWrites(ctx)
	}
	former := g.kept(state.FirmwareReplaced, g.Op.ID)
	if !former.HasContent() || g.IsCommitted(state.StepFirmwareBack) { // The guest may have run since.
		return nil
	}
	d, err := g.FindDomain(ctx, g.Instance.Host, g.Instance.Generation)
	if err := cmp.Or(err, commitUndo()); err != nil {
		return err
	}
	f := choice.Facts{Occasion: choice.Undo, TPMVersion: g.TPMVersion()}
	f.Requested, err = g.open(former)
	if d != nil && d.Power != hypervisor.PowerOff {
		err = errors.New("it was started meanwhile")
	}
	for _, part := range []choice.Part{choice.TPM, choice.Variables} {
		if c := g.choose(f, part, choice.State{}); err == nil && c.Action == choice.Write {
			err = g.writePart(ctx, part, former.Path, c.Given)
		}
	}
	if err != nil && !hypervisor.IsUnanswered(err) && ctx.Err() == nil {
		err = g.setAside(ctx, former, fmt.Sprintf("it didn't get its former %s back: %v", former.Noun(), err))
	}
	if err != nil {
		return err
	}
	return g.CommitOnce(ctx, state.StepFirmwareBack)
}
