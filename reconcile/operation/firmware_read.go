package operation

import (
	"bytes"
	"compress/flate"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// firmwareState is a guest's UEFI variables and the state of its TPM, in the clear. A part that it lacks is nil.
type firmwareState struct {
	variables, tpm []byte
	version        string // of the TPM
}

// or fills the missing parts from another state.
func (s firmwareState) or(other firmwareState) firmwareState {
	if s.variables == nil {
		s.variables = other.variables
	}
	if s.tpm == nil {
		s.tpm, s.version = other.tpm, other.version
	}
	return s
}

// wholeOrNil returns UEFI variables or the state of a TPM, unless they are blank or shorter than their header says.
// It knows the headers of an EDK II firmware volume and of swtpm, and accepts any other.
func wholeOrNil(content []byte) []byte {
	length := uint64(len(content))
	switch {
	case !slices.ContainsFunc(content, func(b byte) bool { return b != content[0] }):
		return nil
	case length >= 44 && string(content[40:44]) == "_FVH":
		if binary.LittleEndian.Uint64(content[32:]) > length {
			return nil
		}
	case content[0] == 1 || content[0] == 2:
		if length < 10 || uint64(binary.BigEndian.Uint32(content[6:])) > length {
			return nil
		}
	}
	return content
}

// errUnsteady means that a guest wrote to its UEFI variables during each read, as it does while it boots.
var errUnsteady = errors.New("the guest is writing to its UEFI variables")

// readVariables returns the UEFI variables in a file, or nil, and their mtime. QEMU writes them in place, so a read
// counts only if that time stays the same.
func readVariables(ctx context.Context, h hypervisor.Host, file string) (content []byte, modified int64, err error) {
	const reads = 4
	if file == "" {
		return nil, 0, nil
	}
	for n := 0; ; n++ {
		infos, err := h.StatFiles(ctx, []string{file})
		info, exists := infos[file]
		switch {
		case err != nil || !exists:
			return nil, 0, err
		case n > 0 && info.Modified == modified:
			return wholeOrNil(content), modified, nil
		case n == reads:
			return nil, 0, errUnsteady
		}
		modified = info.Modified
		if content, err = h.ReadVariables(ctx, file); err != nil {
			return nil, 0, err
		}
	}
}

// readTPM is hypervisor.TPMs.ReadTPM, one call at a time for each guest: a second one would end the first.
func (w *Env) readTPM(ctx context.Context, h hypervisor.Host, host spec.Address, uuid, version string) ([]byte, error) {
	if version == "" {
		return nil, nil
	}
	defer w.lockTPM(host, uuid)()
	return h.ReadTPM(ctx, uuid, version)
}

// lockTPM waits for the call that has a guest's TPM on a host, which has a timeout.
func (w *Env) lockTPM(host spec.Address, uuid string) (unlock func()) {
	key, done := string(host)+" "+uuid, make(chan struct{})
	for {
		other, taken := w.tpmCalls.LoadOrStore(key, done)
		if !taken {
			return func() {
				w.tpmCalls.Delete(key)
				close(done)
			}
		}
		<-other.(chan struct{})
	}
}

// ErrUnsealed means that firmware state can't go into the record, however often that is tried.
var ErrUnsealed = errors.New("no sealed copy can be made")

// sealPart compresses and seals a part, which may be nil. Equal content gives equal bytes. The length comes first,
// and stands for the zeros at the end, of which Arm's variables have 63 MiB.
func (w *Env) sealPart(content []byte) (part state.FirmwarePart, err error) {
	if content == nil {
		return part, nil
	}
	var packed strings.Builder
	packed.Write(binary.BigEndian.AppendUint32(nil, uint32(len(content))))
	z, _ := flate.NewWriter(&packed, flate.DefaultCompression) // The level is valid, and a Builder never fails.
	_, _ = z.Write(bytes.TrimRight(content, "\x00"))
	switch _ = z.Close(); {
	case w.Seal == nil:
		err = errors.New("no secrets key is configured")
	case packed.Len() > state.MaxFirmwarePart:
		err = fmt.Errorf("it would take %d KiB, and may take %d", packed.Len()>>10, state.MaxFirmwarePart>>10)
	default:
		part.Content, err = w.Seal(packed.String())
	}
	if err != nil {
		err = fmt.Errorf("%w: %w", ErrUnsealed, err)
	}
	return part, err
}

func (w *Env) openPart(part state.FirmwarePart) ([]byte, error) {
	if !part.IsSaved() {
		return nil, nil
	}
	packed, err := w.Unseal(part.Content)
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

// openFirmware returns the content of a copy, which may be nil.
func (w *Env) openFirmware(f *state.Firmware) (s firmwareState, err error) {
	if f == nil {
		return s, nil
	}
	s.version = f.TPMVersion
	s.variables, err = w.openPart(f.Variables)
	if err == nil {
		s.tpm, err = w.openPart(f.TPM)
	}
	if err != nil {
		err = fmt.Errorf("the copy of its %s needs the secrets key that sealed it: %w", f.Noun(), err)
	}
	return s, err
}

// FirmwareOfLabel returns the copy in a label, sealed with a key of this cluster.
func (w *Env) FirmwareOfLabel(l *Label) (*state.Firmware, error) {
	f := *l.Firmware
	if _, err := w.openFirmware(&f); err == nil || w.UnsealFormer == nil || w.Seal == nil {
		return &f, err
	}
	for _, part := range []*state.FirmwarePart{&f.Variables, &f.TPM} {
		if !part.IsSaved() {
			continue
		}
		packed, err := w.UnsealFormer(l.Cluster, part.Content)
		if err == nil {
			part.Content, err = w.Seal(packed)
		}
		if err != nil {
			return nil, err
		}
	}
	return &f, nil
}
