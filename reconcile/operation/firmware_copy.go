package operation

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// newFirmware returns a copy without content, for a guest on a host.
func newFirmware(st state.State, uuid string, host spec.Address) *state.Firmware {
	f := &state.Firmware{UUID: uuid, Host: host, At: time.Now().UTC()}
	if h, ok := st.Hosts.Get(string(host)); ok {
		f.Machine = h.Inventory.UUID
	}
	return f
}

// fillFirmware reads and seals the parts that f names. For one that is missing, blank, torn or can't be sealed, f gets
// that of old, which may be nil. So f is worth recording after an error too.
func (w *Env) fillFirmware(ctx context.Context, h hypervisor.Host, f, old *state.Firmware) error {
	old = cmp.Or(old, &state.Firmware{})
	var failed error
	take := func(before state.FirmwarePart, content []byte, err error) (part state.FirmwarePart) {
		if err == nil {
			part, err = w.sealPart(content)
		}
		if failed = cmp.Or(failed, err); part.IsSaved() || !before.IsSaved() {
			return part
		}
		before.LastSeen = cmp.Or(before.LastSeen, old.At)
		return before
	}
	switch same, err := w.hasSameVariables(ctx, h, f, old); {
	case same:
		f.Variables, f.Modified = old.Variables, old.Modified
	case f.Path != "":
		var content []byte
		if err == nil {
			content, f.Modified, err = readVariables(ctx, h, f.Path)
		}
		f.Variables = take(old.Variables, content, err)
	}
	var before state.FirmwarePart
	if f.TPMVersion == old.TPMVersion {
		before = old.TPM
	}
	content, err := w.readTPM(ctx, h, f.Host, f.UUID, f.TPMVersion)
	f.TPM = take(before, wholeOrNil(content), err)
	f.Failed, f.Index = failed != nil, old.Index
	return cmp.Or(err, failed)
}

// hasSameVariables reports whether the variables were not written since the old copy, and that can still be opened.
func (w *Env) hasSameVariables(ctx context.Context, h hypervisor.Host, f, old *state.Firmware) (bool, error) {
	if f.Host != old.Host || f.Path != old.Path || old.Modified == 0 || !old.Variables.IsSaved() ||
		!old.Variables.LastSeen.IsZero() {
		return false, nil
	}
	_, closed := w.Unseal(old.Variables.Content)
	infos, err := h.StatFiles(ctx, []string{f.Path})
	return closed == nil && infos[f.Path].Modified == old.Modified, err
}

// ReadFirmware reads the firmware state of a guest with the domain d. It returns the command that brings its current
// copy up to date, which is worth sending after an error too, or nil if there is nothing to record.
func (w *Env) ReadFirmware(
	ctx context.Context, h hypervisor.Host, in *state.Instance, d *hypervisor.Domain,
) (*state.NoteFirmware, error) {
	st := w.Record.State()
	f, old := newFirmware(st, in.UUID, in.Host), st.FirmwareOf(in.UUID)
	f.Path, f.TPMVersion = d.NVRAM, cmp.Or(d.TPM.Version, in.TPM().Version)
	if f.Path+f.TPMVersion == "" && old == nil {
		return nil, nil
	}
	err := w.fillFirmware(ctx, h, f, old)
	if err != nil && isUnanswered(err) || ctx.Err() != nil {
		return nil, cmp.Or(err, ctx.Err())
	}
	// The next start by hand makes a blank TPM, which would pass for the newer one.
	if err == nil && !f.TPM.LastSeen.IsZero() && (old.TPM.LastSeen.IsZero() || old.Failed) {
		lost := asideNote(f, in.Address, "its host has lost the state of its TPM")
		if err := w.commit(ctx, state.Command{NoteFirmware: lost}); err != nil {
			return nil, err
		}
	}
	if old != nil {
		later := *old
		later.At = f.At
		if reflect.DeepEqual(&later, f) {
			return &state.NoteFirmware{Unchanged: []string{in.UUID}, At: f.At}, err
		}
	}
	return &state.NoteFirmware{Put: f, Instance: in.Address, Generation: in.Generation}, err
}

// IsBooting reports whether ReadFirmware failed only because the guest is busy with its variables.
func IsBooting(err error) bool { return errors.Is(err, errUnsteady) }

// mayHaveFirmware reports whether a guest's domain has to be looked at for UEFI or a TPM.
func mayHaveFirmware(st state.State, in *state.Instance) bool {
	return in.Found != nil || len(in.Setup.OrNone().Patch) > 0 || !in.TPM().IsZero() || st.UsesUEFI(in)
}

// asideNote returns the command that sets a copy aside, and tells why and how to get it back.
func asideNote(f *state.Firmware, instance spec.Address, why string) *state.NoteFirmware {
	name := fmt.Sprintf("%.4x", sha256.Sum256(slices.Concat(f.Variables.Content.HMAC, f.TPM.Content.HMAC)))
	return &state.NoteFirmware{
		Put: f.As(state.FirmwareAside, name), Instance: instance, Message: why + "; " + adviseOnAside(name, instance),
	}
}

func adviseOnAside(name string, instance spec.Address) string {
	return "a copy is kept, which " + advise.Command("reboot -firmware %s %s", name, instance) + " gives it"
}

// SalvageFirmware looks at a host that died under a guest, or failed to read its firmware state. If that state isn't
// the one that the guest took along, it is set aside. That has to precede the removal of the old domain, and the guest's
// return.
func (w *Env) SalvageFirmware(
	ctx context.Context, h hypervisor.Host, host, instance spec.Address, uuid string,
) error {
	st := w.Record.State()
	for _, left := range st.FirmwareFrom(uuid, state.FirmwareLeft, host) {
		if op, ok := st.Operations.Get(left.Operation); ok && !op.Phase.Final() {
			continue
		}
		var notes []*state.NoteFirmware
		if in, ok := st.Instances.Get(string(instance)); !ok || in.Host != host || in.Phase == state.Building {
			var err error
			if notes, err = w.readLeftFirmware(ctx, h, left, instance); err != nil {
				return fmt.Errorf("its former host may have newer %s, which must not be lost: %w", left.Noun(), err)
			}
		}
		for _, note := range append(notes, &state.NoteFirmware{Drop: left.Key()}) {
			if err := w.commit(ctx, state.Command{NoteFirmware: note}); err != nil {
				return err
			}
		}
	}
	return nil
}

// readLeftFirmware returns the commands that keep what a returned host has, if that is news.
func (w *Env) readLeftFirmware(
	ctx context.Context, h hypervisor.Host, left *state.Firmware, instance spec.Address,
) ([]*state.NoteFirmware, error) {
	st := w.Record.State()
	f := newFirmware(st, left.UUID, st.HostOfFirmware(left))
	f.Path, f.TPMVersion, f.Newer = left.Path, left.TPMVersion, true
	err := w.fillFirmware(ctx, h, f, nil)
	if errors.Is(err, ErrUnsealed) && f.TPMVersion == "" { // Boot entries aren't worth barring a host for good.
		return []*state.NoteFirmware{{
			Instance: instance, Message: "the UEFI variables on its former host are given up: " + err.Error(),
		}}, nil
	}
	differs := func(now, taken state.FirmwarePart) bool {
		return now.IsSaved() && !bytes.Equal(now.Content.HMAC, taken.Content.HMAC)
	}
	if err != nil || !differs(f.Variables, left.Variables) && !differs(f.TPM, left.TPM) {
		return nil, err
	}
	notes := []*state.NoteFirmware{asideNote(f, instance, describeNewer(f))}
	if replaced := st.KeptFirmware(f.UUID, state.FirmwareReplaced, left.Operation); replaced != nil {
		last := *replaced // A revert brings back the disks of that host, as they were in the end.
		if f.Variables.IsSaved() {
			last.Variables = f.Variables
		}
		if f.TPM.IsSaved() {
			last.TPM = f.TPM
		}
		notes = append(notes, &state.NoteFirmware{Put: &last})
	}
	return notes, nil
}

func describeNewer(f *state.Firmware) string {
	return "a host that it ran on had newer " + f.Noun() + " than it went on with"
}
