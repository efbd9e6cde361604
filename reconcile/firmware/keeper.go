// Package firmware keeps the firmware state of guests: their UEFI variables, and the state of their TPMs. A [Keeper]
// makes the sealed copies in the record. A [Guest] does the work of an operation's steps, and asks package choice which
// copy counts.
package firmware

import (
	"bytes"
	"cmp"
	"compress/flate"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/reconcile/firmware/choice"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Keeper makes and opens the record's copies. A controller has one, which is safe for concurrent use.
type Keeper struct {
	State  func() state.State
	Commit func(context.Context, state.Command) error
	// Seal and Unseal protect the copies. Without Seal, none are made.
	Seal   func(string) (spec.Secret, error)
	Unseal func(spec.Secret) (string, error)
	// UnsealFormer opens a secret of a cluster whose record is lost. It may be nil.
	UnsealFormer func(cluster string, s spec.Secret) (string, error)

	tpmCalls loop.Locks[tpmOnHost]
}

// ErrUnsealed means that firmware state can't go into the record, however often that is tried.
var ErrUnsealed = errors.New("no sealed copy can be made")

// sealPart compresses and seals a part, which may be nil. Equal content gives equal bytes. The length comes first,
// and stands for the zeros at the end, of which Arm's variables have 63 MiB.
func (k *Keeper) sealPart(content []byte) (part state.FirmwarePart, err error) {
	if content == nil {
		return part, nil
	}
	var packed strings.Builder
	packed.Write(binary.BigEndian.AppendUint32(nil, uint32(len(content))))
	z, _ := flate.NewWriter(&packed, flate.DefaultCompression) // The level is valid, and a Builder never fails.
	_, _ = z.Write(bytes.TrimRight(content, "\x00"))
	_ = z.Close()
	switch {
	case k.Seal == nil:
		err = errors.New("no secrets key is configured")
	case packed.Len() > state.MaxFirmwarePart:
		err = fmt.Errorf("it would take %d KiB, and may take %d", packed.Len()>>10, state.MaxFirmwarePart>>10)
	default:
		part.Content, err = k.Seal(packed.String())
	}
	if err != nil {
		err = fmt.Errorf("%w: %w", ErrUnsealed, err)
	}
	return part, err
}

func (k *Keeper) openPart(part state.FirmwarePart) ([]byte, error) {
	if !part.IsSaved() {
		return nil, nil
	}
	packed, err := k.Unseal(part.Content)
	if err != nil {
		return nil, err
	}
	if len(packed) < 4 {
		return nil, io.ErrUnexpectedEOF
	}
	data, err := io.ReadAll(flate.NewReader(strings.NewReader(packed[4:])))
	if err != nil {
		return nil, err
	}
	content := make([]byte, binary.BigEndian.Uint32([]byte(packed[:4])))
	copy(content, data)
	return content, nil
}

// open returns the content of the copy f, which may be nil.
func (k *Keeper) open(f *state.Firmware) (s choice.State, err error) {
	if f == nil {
		return s, nil
	}
	s.TPMVersion = f.TPMVersion
	s.Variables, err = k.openPart(f.Variables)
	if err == nil {
		s.TPM, err = k.openPart(f.TPM)
	}
	if err != nil {
		err = fmt.Errorf("the copy of its %s needs the secrets key that sealed it: %w", f.Noun(), err)
	}
	return s, err
}

// Adopt returns a copy that another cluster has made, sealed with a key of this cluster.
func (k *Keeper) Adopt(cluster string, f state.Firmware) (*state.Firmware, error) {
	if _, err := k.open(&f); err == nil || k.UnsealFormer == nil || k.Seal == nil {
		return &f, err
	}
	for _, part := range []*state.FirmwarePart{&f.Variables, &f.TPM} {
		if !part.IsSaved() {
			continue
		}
		packed, err := k.UnsealFormer(cluster, part.Content)
		if err == nil {
			part.Content, err = k.Seal(packed)
		}
		if err != nil {
			return nil, err
		}
	}
	return &f, nil
}

// newCopy returns a copy without content, for a guest on a host.
func (k *Keeper) newCopy(uuid string, host spec.Address) *state.Firmware {
	f := &state.Firmware{UUID: uuid, Host: host, At: time.Now().UTC()}
	if h, ok := k.State().Hosts.Get(string(host)); ok {
		f.Machine = h.Inventory.UUID
	}
	return f
}

// fillCopy reads and seals the parts that f names. A part that is missing, blank, torn or can't be sealed is taken from
// the copy old, which may be nil. So f is worth recording after an error too.
func (k *Keeper) fillCopy(ctx context.Context, h Reader, f, old *state.Firmware) error {
	old = cmp.Or(old, &state.Firmware{})
	var failed error
	sealOr := func(before state.FirmwarePart, content []byte, err error) (part state.FirmwarePart) {
		if err == nil {
			part, err = k.sealPart(content)
		}
		failed = cmp.Or(failed, err)
		if part.IsSaved() || !before.IsSaved() {
			return part
		}
		before.LastSeen = cmp.Or(before.LastSeen, old.At)
		return before
	}
	switch same, err := k.hasSameVariables(ctx, h, f, old); {
	case same:
		f.Variables, f.Modified = old.Variables, old.Modified
	case f.Path != "":
		var content []byte
		if err == nil {
			content, f.Modified, err = readVariables(ctx, h, f.Path)
		}
		f.Variables = sealOr(old.Variables, content, err)
	}
	var before state.FirmwarePart
	if f.TPMVersion == old.TPMVersion {
		before = old.TPM
	}
	content, err := k.readTPM(ctx, h, f.Host, f.UUID, f.TPMVersion)
	f.TPM = sealOr(before, wholeOrNil(content), err)
	f.Failed, f.Index = failed != nil, old.Index
	return cmp.Or(err, failed)
}

// hasSameVariables reports whether the old copy can be opened, and the variables were not written since it was made.
func (k *Keeper) hasSameVariables(ctx context.Context, h Reader, f, old *state.Firmware) (bool, error) {
	if f.Host != old.Host || f.Path != old.Path || old.Modified == 0 || !old.Variables.IsSaved() ||
		!old.Variables.LastSeen.IsZero() {
		return false, nil
	}
	_, unsealErr := k.Unseal(old.Variables.Content)
	infos, err := h.StatFiles(ctx, []string{f.Path})
	return unsealErr == nil && infos[f.Path].Modified == old.Modified, err
}

// Read reads the firmware state of a guest with the domain d. It returns the command that brings the current copy up to
// date, which is worth sending after an error too, or nil if there is nothing to record.
func (k *Keeper) Read(
	ctx context.Context, h Reader, in *state.Instance, d *hypervisor.Domain,
) (*state.NoteFirmware, error) {
	f, old := k.newCopy(in.UUID, in.Host), k.State().FirmwareOf(in.UUID)
	f.Path, f.TPMVersion = d.NVRAM, cmp.Or(d.TPM.Version, in.TPM().Version)
	if f.Path+f.TPMVersion == "" && old == nil {
		return nil, nil
	}
	err := k.fillCopy(ctx, h, f, old)
	if hypervisor.IsUnanswered(err) || ctx.Err() != nil {
		return nil, cmp.Or(err, ctx.Err())
	}
	// The next start by hand makes a blank TPM, which would pass for the newer one.
	if err == nil && !f.TPM.LastSeen.IsZero() && (old.TPM.LastSeen.IsZero() || old.Failed) {
		lost := asideNote(f, in.Address, "its host has lost the state of its TPM")
		if err := k.Commit(ctx, state.Command{NoteFirmware: lost}); err != nil {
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

// Salvage reads a host that died under a guest, or failed to read its firmware state. If the state there isn't the one
// that the guest took along, it is set aside. This must precede the removal of the old domain, and the guest's return.
func (k *Keeper) Salvage(ctx context.Context, h Reader, host, instance spec.Address, uuid string) error {
	st := k.State()
	for _, left := range st.FirmwareFrom(uuid, state.FirmwareLeft, host) {
		if op, ok := st.Operations.Get(left.Operation); ok && !op.Phase.Final() {
			continue
		}
		var notes []*state.NoteFirmware
		if in, ok := st.Instances.Get(string(instance)); !ok || in.Host != host || in.Phase == state.Building {
			var err error
			if notes, err = k.readLeft(ctx, h, left, instance); err != nil {
				return fmt.Errorf("its former host may have newer %s, which must not be lost: %w", left.Noun(), err)
			}
		}
		for _, note := range append(notes, &state.NoteFirmware{Drop: left.Key()}) {
			if err := k.Commit(ctx, state.Command{NoteFirmware: note}); err != nil {
				return err
			}
		}
	}
	return nil
}

// readLeft returns the commands that keep the state of the host with the mark left, if it differs from that mark.
func (k *Keeper) readLeft(
	ctx context.Context, h Reader, left *state.Firmware, instance spec.Address,
) ([]*state.NoteFirmware, error) {
	st := k.State()
	f := k.newCopy(left.UUID, st.HostOfFirmware(left))
	f.Path, f.TPMVersion, f.Newer = left.Path, left.TPMVersion, true
	err := k.fillCopy(ctx, h, f, nil)
	if errors.Is(err, ErrUnsealed) && f.TPMVersion == "" { // Boot entries aren't worth barring a host for good.
		return []*state.NoteFirmware{{
			Instance: instance, Message: "the UEFI variables on its former host are given up: " + err.Error(),
		}}, nil
	}
	if err != nil || !hasOtherPart(f, left) {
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

// hasOtherPart reports whether the copy f has a part that the copy known, which may be nil, doesn't have.
func hasOtherPart(f, known *state.Firmware) bool {
	known = cmp.Or(known, &state.Firmware{})
	return f.Variables.IsSaved() && !bytes.Equal(f.Variables.Content.HMAC, known.Variables.Content.HMAC) ||
		f.TPM.IsSaved() && !bytes.Equal(f.TPM.Content.HMAC, known.TPM.Content.HMAC)
}

// asideNote returns the command that sets a copy aside, and tells the user why, and how to get it back.
func asideNote(f *state.Firmware, instance spec.Address, why string) *state.NoteFirmware {
	name := fmt.Sprintf("%.4x", sha256.Sum256(slices.Concat(f.Variables.Content.HMAC, f.TPM.Content.HMAC)))
	return &state.NoteFirmware{
		Put: f.As(state.FirmwareAside, name), Instance: instance, Message: why + "; " + adviseOnAside(name, instance),
	}
}

func adviseOnAside(name string, instance spec.Address) string {
	return "a copy is kept, which " + advise.Command("reboot -firmware %s %s", name, instance) + " gives it"
}

func describeNewer(f *state.Firmware) string {
	return "a host that it ran on had newer " + f.Noun() + " than it went on with"
}
