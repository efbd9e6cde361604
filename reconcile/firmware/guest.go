package firmware

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/firmware/choice"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/spec"
)

// Guest is the firmware state of an operation's instance, in one run of that operation.
type Guest struct {
	*Keeper
	journal.Journal
	Desired *state.Desired // the spec with which the run began
	Copies  *Copies        // shared by all steps of the run

	Address    func() spec.Address // of the instance now, for a command that a message advises
	Warn       func(message string, attrs ...any)
	CommitOnce func(ctx context.Context, step string) error
	Pause      func(context.Context) error // waits between two reads

	HostName    func(spec.Address) string
	Host        func(context.Context, spec.Address) (hypervisor.Host, error) // for reading
	ClaimedHost func(context.Context, spec.Address) (hypervisor.TPMs, error) // fails unless this process leads
	StorageHost func(context.Context, spec.Address, hypervisor.Pool) (hypervisor.Host, error)
	DeleteFile  func(context.Context, disk.Ref) error
	// Both return the guest's domain, or nil. FindDomain also waits for the end of a start that is under way.
	ReadDomain, FindDomain func(_ context.Context, _ spec.Address, maxGeneration uint64) (*hypervisor.Domain, error)

	Recorded      func() (*state.Instance, error) // the instance without the operation's changes
	RestoredChain func() ([]*state.Backup, error) // the backup to restore, and its ancestors
	OpenStore     func(context.Context, state.BackupStore) (backup.Store, error)
}

// mayHaveFirmware reports whether a guest's domain has to be looked at for UEFI or a TPM.
func mayHaveFirmware(st state.State, in *state.Instance) bool {
	return in.Found != nil || len(in.Setup.OrNone().Patch) > 0 || !in.TPM().IsZero() || st.UsesUEFI(in)
}

// MayHaveFirmware reports whether the operation has a guest, and that may have UEFI variables or a TPM to copy.
func (g *Guest) MayHaveFirmware() bool {
	return g.Op.Instance != "" && g.Instance != nil && mayHaveFirmware(g.State(), g.Instance)
}

// TPMVersion returns the version of the guest's TPM if its state can be copied, and otherwise "".
func (g *Guest) TPMVersion() string { return g.State().TPMVersion(g.Instance) }

func (g *Guest) current() *state.Firmware { return g.State().FirmwareOf(g.Instance.UUID) }

func (g *Guest) kept(use state.FirmwareUse, name string) *state.Firmware {
	return g.State().KeptFirmware(g.Instance.UUID, use, name)
}

// note commits a change of the record's copies in the operation's name, and shows its message as a warning.
func (g *Guest) note(ctx context.Context, note *state.NoteFirmware) error {
	note.Operation, note.Epoch = g.Op.ID, g.Op.Epoch
	err := g.Commit(ctx, state.Command{NoteFirmware: note})
	if err == nil && note.Message != "" {
		g.Warn(note.Message)
	}
	return err
}

func (g *Guest) setAside(ctx context.Context, f *state.Firmware, why string) error {
	return g.note(ctx, asideNote(f, g.Address(), why))
}

// keepCurrentAs records the current copy, if there is one, for another use.
func (g *Guest) keepCurrentAs(ctx context.Context, use state.FirmwareUse, name string) error {
	f := g.current()
	if f == nil {
		return nil
	}
	f = f.As(use, name)
	f.Operation = g.Op.ID
	return g.note(ctx, &state.NoteFirmware{Put: f})
}

// warnUnlessPassing turns an error into a warning, unless another try may do better.
func (g *Guest) warnUnlessPassing(ctx context.Context, what string, err error) error {
	if err == nil || hypervisor.IsUnanswered(err) || errors.Is(err, journal.ErrLost) || ctx.Err() != nil {
		return err
	}
	g.Warn(what + ": " + err.Error())
	return nil
}

// readCurrent is Keeper.Read on the guest's host, if that has its domain.
func (g *Guest) readCurrent(ctx context.Context) (*state.NoteFirmware, error) {
	if !g.MayHaveFirmware() {
		return nil, nil
	}
	d, err := g.ReadDomain(ctx, g.Instance.Host, g.Instance.Generation)
	if err != nil || d == nil {
		return nil, err
	}
	h, err := g.Host(ctx, g.Instance.Host)
	if err != nil {
		return nil, err
	}
	return g.Read(ctx, h, g.Instance, d)
}

// Save brings the current copy up to date.
func (g *Guest) Save(ctx context.Context) error {
	note, err := g.readCurrent(ctx)
	if note == nil {
		return err
	}
	return cmp.Or(g.note(ctx, note), err)
}

// SaveFinal records the last state of a guest that is off, and whose domain is about to be removed.
func (g *Guest) SaveFinal(ctx context.Context) error {
	err := g.Save(ctx)
	switch f := g.current(); {
	case err == nil && f != nil:
		final := *f
		final.Final = true
		return g.note(ctx, &state.NoteFirmware{Put: &final})
	case err != nil && g.Op.Action == state.Shelve && g.TPMVersion() != "":
		return fmt.Errorf("the state of its TPM would stay behind: %w", err)
	}
	return g.warnUnlessPassing(ctx, "its latest UEFI variables and TPM state are not saved", err)
}

// SaveFinalAgain is SaveFinal for a guest that goes back to the trash or the shelf. Its copy must stay final, or the
// guest would be bound to the host that it left first. So a failed read sets aside what it has found, and marks the
// host.
func (g *Guest) SaveFinalAgain(ctx context.Context) error {
	note, readErr := g.readCurrent(ctx)
	hasChanged := note != nil && note.Put != nil
	if readErr == nil && !hasChanged {
		return nil
	} else if readErr == nil {
		note.Put.Final = true
		return g.note(ctx, note)
	}
	err := g.warnUnlessPassing(ctx, "its latest UEFI variables and TPM state are not saved", readErr)
	if err == nil && hasChanged && hasOtherPart(note.Put, g.current()) {
		err = g.setAside(ctx, note.Put,
			"it keeps its earlier "+note.Put.Noun()+", because a read on its host failed")
	}
	if err != nil {
		return err
	}
	return g.MarkUnreadDest(ctx)
}

// SaveForSnapshot adds the firmware state to the snapshot of a whole guest, whose first file has the name.
func (g *Guest) SaveForSnapshot(ctx context.Context, name string) error {
	if g.Op.Volume != nil || !g.MayHaveFirmware() {
		return nil
	}
	err := g.retryWhileBooting(ctx, g.Save)
	if err = g.warnUnlessPassing(ctx, "the snapshot lacks its latest UEFI variables or TPM state", err); err != nil {
		return err
	}
	return g.keepCurrentAs(ctx, state.FirmwareOfSnapshot, name)
}

// retryWhileBooting repeats a read for as long as a boot usually keeps the UEFI variables changing.
func (g *Guest) retryWhileBooting(ctx context.Context, read func(context.Context) error) error {
	err := read(ctx)
	for n := 0; errors.Is(err, ErrBooting) && n < 20; n++ {
		if err = g.Pause(ctx); err == nil {
			err = read(ctx)
		}
	}
	return err
}

// AddToBackup puts the firmware state of the domain d into a manifest. The record's copy stands in for a part that the
// host has lost.
func (g *Guest) AddToBackup(ctx context.Context, d *hypervisor.Domain, m *backup.Manifest) error {
	version := g.Instance.TPM().Version
	if g.MayHaveFirmware() {
		version = cmp.Or(version, d.TPM.Version)
	}
	if version == "" && !d.TPM.IsZero() {
		g.Warn("the backup lacks the state of its TPM, which its spec doesn't ask for")
	} else if d.ForeignTPM {
		g.Warn("the backup lacks the state of its TPM, which is its host's, encrypted, or kept in a place of its own")
	}
	var s choice.State
	err := g.retryWhileBooting(ctx, func(ctx context.Context) (err error) {
		s, err = g.readState(ctx, d.NVRAM, version)
		return err
	})
	if errors.Is(err, ErrBooting) {
		err = g.warnUnlessPassing(ctx, "the backup lacks its latest UEFI variables", err)
	}
	if f := g.current(); f != nil && f.TPMVersion == version &&
		(s.Variables == nil && d.NVRAM != "" || s.TPM == nil && version != "") {
		saved, _ := g.open(f) // Without the key, the backup has what the host has.
		s = s.Or(saved)
	}
	m.Firmware, m.TPM = s.Variables, s.TPM
	return err
}

// ImageProperties returns the image properties with which another instance can use the firmware state of an adopted or
// patched guest with the domain d. An image has no such state.
func (g *Guest) ImageProperties(d *hypervisor.Domain) map[string]string {
	properties := map[string]string{}
	if g.Op.Kind == "" || !g.MayHaveFirmware() {
		return properties
	}
	if !d.TPM.IsZero() {
		properties[spec.PropertyTPMVersion] = d.TPM.Version
	}
	if slices.Contains([]string{"tpm-tis", "tpm-crb"}, d.TPM.Model) {
		properties[spec.PropertyTPMModel] = d.TPM.Model
	}
	if d.SecureBoot && g.Instance.Found != nil {
		properties[spec.PropertySecureBoot] = "required"
	}
	return properties
}

// MarkDeadSource marks the dead host that the guest leaves; see Keeper.Salvage. A host that answers is read first.
func (g *Guest) MarkDeadSource(ctx context.Context, answers bool) error {
	if !g.Op.Kind.FromDead() || !g.MayHaveFirmware() || g.kept(state.FirmwareLeft, g.Op.ID) != nil {
		return nil
	}
	if answers {
		if err := g.Save(ctx); errors.Is(err, journal.ErrLost) { // After any other error, the older copy will do.
			return err
		}
	}
	mark := g.newMark(g.Op.From, g.Op.ID)
	if mark.Path+mark.TPMVersion == "" {
		return nil
	}
	if g.Op.RestoresFirmware(g.Instance) {
		if err := g.keepCurrentAs(ctx, state.FirmwareReplaced, g.Op.ID); err != nil {
			return err
		}
	}
	return g.note(ctx, &state.NoteFirmware{Put: mark})
}

// MarkUnreadDest marks a host that can't be read, and on which a guest that goes back to the trash or the shelf may
// have written to the disks that it keeps.
func (g *Guest) MarkUnreadDest(ctx context.Context) error {
	keepsDisks := g.Op.Kind == state.Undelete || g.Op.Kind == state.Unshelve && g.IsCommitted(state.StepTaken)
	if !keepsDisks || !g.IsCommitted("define") || !g.MayHaveFirmware() || !g.current().HasContent() {
		return nil
	}
	return g.note(ctx, &state.NoteFirmware{Put: g.newMark(g.Op.To, g.Op.ID+"-"+g.Op.To.Short())})
}

// newMark returns the mark of a host that can't be read, with the HMACs of the state that the guest keeps.
func (g *Guest) newMark(host spec.Address, name string) *state.Firmware {
	mark := g.newCopy(g.Instance.UUID, host).As(state.FirmwareLeft, name)
	mark.Operation, mark.TPMVersion = g.Op.ID, g.TPMVersion()
	if f := g.current(); f != nil {
		mark.Path = f.Path
		mark.Variables.Content.HMAC, mark.TPM.Content.HMAC = f.Variables.Content.HMAC, f.TPM.Content.HMAC
	}
	return mark
}

// SalvageAtDest keeps the state that the guest has left on a former host, before its return there overwrites that.
func (g *Guest) SalvageAtDest(ctx context.Context) error {
	if g.Op.Action != state.Migrate && !g.Op.Kind.Returns() || !g.MayHaveFirmware() {
		return nil
	}
	if len(g.State().FirmwareFrom(g.Instance.UUID, state.FirmwareLeft, g.Op.To)) > 0 {
		h, err := g.Host(ctx, g.Op.To)
		if err == nil {
			err = g.Salvage(ctx, h, g.Op.To, g.Instance.Address, g.Instance.UUID)
		}
		if err != nil {
			return err
		}
	}
	for _, f := range g.State().FirmwareFrom(g.Instance.UUID, state.FirmwareAside, g.Op.To) {
		if f.IsNews(g.Op.Started) {
			g.Warn(describeNewer(f) + "; " + adviseOnAside(f.Name, g.Address()))
		}
	}
	return nil
}
