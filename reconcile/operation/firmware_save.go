package operation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// copiesFirmware reports whether the record takes copies, and the operation's guest may have anything to copy.
func (r *Runner) copiesFirmware() bool {
	st := r.env.Record.State()
	return st.Level >= state.LevelRealSize && r.op.Instance != "" && r.inst != nil && mayHaveFirmware(st, r.inst)
}

func (r *Runner) currentFirmware() *state.Firmware {
	return r.env.Record.State().FirmwareOf(r.inst.UUID)
}

func (r *Runner) commitFirmware(ctx context.Context, note *state.NoteFirmware) error {
	note.Operation, note.Epoch = r.op.ID, r.op.Epoch
	err := r.commit(ctx, state.Command{NoteFirmware: note})
	if err == nil && note.Message != "" {
		r.warn(note.Message)
	}
	return err
}

// saveFirmware brings the current copy up to date from the instance's host, if that has its domain.
func saveFirmware(ctx context.Context, r *Runner) error {
	note, err := r.readCurrentFirmware(ctx)
	if note == nil {
		return err
	}
	return cmp.Or(r.commitFirmware(ctx, note), err)
}

// readCurrentFirmware is Env.ReadFirmware for the operation's guest.
func (r *Runner) readCurrentFirmware(ctx context.Context) (*state.NoteFirmware, error) {
	if !r.copiesFirmware() {
		return nil, nil
	}
	d, err := r.readDomain(ctx, r.inst.Host, r.inst.Generation)
	if err != nil || d == nil {
		return nil, err
	}
	h, err := r.host(ctx, r.inst.Host)
	if err != nil {
		return nil, err
	}
	return r.env.ReadFirmware(ctx, h, r.inst, d)
}

// saveFirmwareAtEnd follows the last step of an operation, which doesn't depend on it: housekeeping tries again.
func (r *Runner) saveFirmwareAtEnd(ctx context.Context) {
	save := saveFirmware
	switch r.op.Action {
	case state.Terminate, state.Shelve, state.Replicate, state.Forget, state.TendBackups, state.CheckReady:
		return
	case state.Migrate:
		save = atDest(save)
	}
	if err := save(ctx, r); err != nil && !IsBooting(err) {
		r.log.Warn("the copy of its UEFI variables and TPM state is not up to date", "error", err)
	}
}

// warnUnlessPassing turns an error into a warning, unless another try may do better.
func (r *Runner) warnUnlessPassing(ctx context.Context, what string, err error) error {
	if err == nil || isUnanswered(err) || errors.Is(err, ErrLost) || ctx.Err() != nil {
		return err
	}
	r.warn(what + ": " + err.Error())
	return nil
}

// saveFirmwareStep precedes the removal of a domain, which takes its UEFI variables with it.
func saveFirmwareStep() Step {
	return Step{
		Name: "seal", Does: "Record a sealed copy of the guest's UEFI variables and TPM state.",
		Is: func(ctx context.Context, r *Runner) (bool, error) {
			if !r.copiesFirmware() {
				return true, nil
			}
			return isGone(ctx, r)
		},
		Do: sealFirmware,
	}
}

// sealFirmware records the last state of a guest that is off.
func sealFirmware(ctx context.Context, r *Runner) error {
	err := saveFirmware(ctx, r)
	switch f := r.currentFirmware(); {
	case err == nil && f != nil:
		final := *f
		final.Final = true
		return r.commitFirmware(ctx, &state.NoteFirmware{Put: &final})
	case err != nil && r.op.Action == state.Shelve && r.tpmVersion() != "":
		return fmt.Errorf("the state of its TPM would stay behind: %w", err)
	}
	return r.warnUnlessPassing(ctx, "its latest UEFI variables and TPM state are not saved", err)
}

// resealFirmware is sealFirmware for a guest that goes back to the trash. Its copy must stay final, or it would be bound
// to the host on which it was terminated. So after a failed read, what was read is set aside, and the host is marked.
func resealFirmware(ctx context.Context, r *Runner) error {
	note, unread := r.readCurrentFirmware(ctx)
	hasNews := note != nil && note.Put != nil
	if unread == nil && !hasNews {
		return nil
	} else if unread == nil {
		note.Put.Final = true
		return r.commitFirmware(ctx, note)
	}
	err := r.warnUnlessPassing(ctx, "its latest UEFI variables and TPM state are not saved", unread)
	if err == nil && hasNews && note.Put.HasContent() && !hasSameContent(note.Put, r.currentFirmware()) {
		why := "it goes back to the trash with its earlier " + note.Put.Noun() + ", because a read on its host failed"
		err = r.commitFirmware(ctx, asideNote(note.Put, r.address(), why))
	}
	if err != nil {
		return err
	}
	return r.noteStrandedFirmware(ctx)
}

// hasSameContent reports whether two copies have equal parts. b may be nil.
func hasSameContent(a, b *state.Firmware) bool {
	return b != nil && slices.Equal(a.Variables.Content.HMAC, b.Variables.Content.HMAC) &&
		slices.Equal(a.TPM.Content.HMAC, b.TPM.Content.HMAC)
}

// keepFirmwareAs records the current copy, if there is one, for another use.
func (r *Runner) keepFirmwareAs(ctx context.Context, use state.FirmwareUse, name string) error {
	f := r.currentFirmware()
	if f == nil {
		return nil
	}
	f = f.As(use, name)
	f.Operation = r.op.ID
	return r.commitFirmware(ctx, &state.NoteFirmware{Put: f})
}

// snapshotFirmware adds the firmware state to the snapshot of a whole guest, whose first file has the name.
func (r *Runner) snapshotFirmware(ctx context.Context, name string) error {
	if r.op.Volume != nil || !r.copiesFirmware() {
		return nil
	}
	err := r.whileBooting(ctx, func() error { return saveFirmware(ctx, r) })
	if err = r.warnUnlessPassing(ctx, "the snapshot lacks its latest UEFI variables or TPM state", err); err != nil {
		return err
	}
	return r.keepFirmwareAs(ctx, state.FirmwareOfSnapshot, name)
}

// whileBooting repeats a read for as long as a boot usually keeps the UEFI variables changing.
func (r *Runner) whileBooting(ctx context.Context, read func() error) error {
	err := read()
	for n := 0; IsBooting(err) && n < 20; n++ {
		if err = r.wait(ctx, r.times.Poll); err == nil {
			err = read()
		}
	}
	return err
}

// addFirmware puts the guest's firmware state into a manifest. The record's copy stands in for a part that the host
// has lost.
func (r *Runner) addFirmware(ctx context.Context, m *backup.Manifest) error {
	if r.op.Volume != nil {
		return nil
	}
	d, err := r.requireDomain(ctx)
	if err != nil {
		return err
	}
	version := r.inst.TPM().Version
	if r.copiesFirmware() {
		version = cmp.Or(version, d.TPM.Version)
	}
	if version == "" && !d.TPM.IsZero() {
		r.warn("backups lack the state of its TPM until all servers are upgraded")
	} else if d.ForeignTPM {
		r.warn("the backup lacks the state of its TPM, which is its host's, encrypted, or kept in a place of its own")
	}
	var s firmwareState
	err = r.whileBooting(ctx, func() (err error) {
		s, err = r.readFirmwareState(ctx, d.NVRAM, version)
		return err
	})
	if IsBooting(err) {
		err = r.warnUnlessPassing(ctx, "the backup lacks its latest UEFI variables", err)
	}
	if f := r.currentFirmware(); f != nil && f.TPMVersion == s.version &&
		(s.variables == nil && d.NVRAM != "" || s.tpm == nil && s.version != "") {
		saved, _ := r.env.openFirmware(f) // Without the key, the backup has what the host has.
		s = s.or(saved)
	}
	m.Firmware, m.TPM = s.variables, s.tpm
	return err
}

// readFirmwareState reads the parts that are named from the instance's host.
func (r *Runner) readFirmwareState(ctx context.Context, file, version string) (s firmwareState, err error) {
	h, err := r.host(ctx, r.inst.Host)
	if err == nil {
		s.tpm, err = r.env.readTPM(ctx, h, r.inst.Host, r.inst.UUID, version)
	}
	s.tpm, s.version = wholeOrNil(s.tpm), version
	if err == nil {
		s.variables, _, err = readVariables(ctx, h, file)
	}
	return s, err
}

// firmwareProperties returns the image properties with which another instance can use the firmware state of an adopted
// or patched guest. An image has no such state.
func (r *Runner) firmwareProperties(d *hypervisor.Domain) map[string]string {
	properties := map[string]string{}
	if r.op.Kind == "" || !r.copiesFirmware() {
		return properties
	}
	if !d.TPM.IsZero() {
		properties[spec.PropertyTPMVersion] = d.TPM.Version
	}
	if slices.Contains([]string{"tpm-tis", "tpm-crb"}, d.TPM.Model) {
		properties[spec.PropertyTPMModel] = d.TPM.Model
	}
	if d.SecureBoot && r.inst.Found != nil {
		properties[spec.PropertySecureBoot] = "required"
	}
	return properties
}

// salvageAtDest keeps what a guest has left on a former host, before its return overwrites that.
func (r *Runner) salvageAtDest(ctx context.Context) error {
	if r.op.Action != state.Migrate && !r.op.Kind.Returns() || !r.copiesFirmware() {
		return nil
	}
	if len(r.env.Record.State().FirmwareFrom(r.inst.UUID, state.FirmwareLeft, r.op.To)) > 0 {
		h, err := r.host(ctx, r.op.To)
		if err == nil {
			err = r.env.SalvageFirmware(ctx, h, r.op.To, r.inst.Address, r.inst.UUID)
		}
		if err != nil {
			return err
		}
	}
	for _, f := range r.env.Record.State().FirmwareFrom(r.inst.UUID, state.FirmwareAside, r.op.To) {
		if f.IsNews(r.op.Started) {
			r.warn(describeNewer(f) + "; " + adviseOnAside(f.Name, r.address()))
		}
	}
	return nil
}
