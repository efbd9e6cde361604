package firmware

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/firmware/choice"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Reader is the part of a hypervisor.Host that reads firmware state.
type Reader interface {
	ReadTPM(ctx context.Context, uuid, version string) ([]byte, error)
	ReadVariables(ctx context.Context, file string) ([]byte, error)
	StatFiles(ctx context.Context, paths []string) (map[string]hypervisor.FileInfo, error)
}

// ErrBooting means that a guest wrote to its UEFI variables during each read, as it does while it boots.
var ErrBooting = errors.New("the guest is writing to its UEFI variables")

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

// readVariables returns the UEFI variables in a file, or nil, and their mtime. QEMU writes them in place, so a read
// counts only if that time stays the same.
func readVariables(ctx context.Context, h Reader, file string) (content []byte, modified int64, err error) {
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
			return nil, 0, ErrBooting
		}
		modified = info.Modified
		if content, err = h.ReadVariables(ctx, file); err != nil {
			return nil, 0, err
		}
	}
}

// readTPM is Reader.ReadTPM, one call at a time for each guest, because a second call would end the first.
func (k *Keeper) readTPM(ctx context.Context, h Reader, host spec.Address, uuid, version string) ([]byte, error) {
	if version == "" {
		return nil, nil
	}
	unlock, err := k.tpmCalls.Lock(ctx, tpmOnHost{host, uuid})
	if err != nil {
		return nil, err
	}
	defer unlock()
	return h.ReadTPM(ctx, uuid, version)
}

// tpmOnHost names a guest's TPM on one host. Calls that use it must not overlap.
type tpmOnHost struct {
	host spec.Address
	uuid string
}

// readState reads the variables in a file and the TPM of a version from the guest's host. Either may be "".
func (g *Guest) readState(ctx context.Context, file, version string) (s choice.State, err error) {
	h, err := g.Host(ctx, g.Instance.Host)
	if err == nil {
		s.TPM, err = g.readTPM(ctx, h, g.Instance.Host, g.Instance.UUID, version)
	}
	s.TPM, s.TPMVersion = wholeOrNil(s.TPM), version
	if err == nil {
		s.Variables, _, err = readVariables(ctx, h, file)
	}
	return s, err
}

// ReadTPM returns the state of the guest's TPM on a host. It is empty if there is none.
func (g *Guest) ReadTPM(ctx context.Context, host spec.Address) ([]byte, error) {
	if g.TPMVersion() == "" {
		return nil, nil
	}
	h, err := g.Host(ctx, host)
	if err != nil {
		return nil, err
	}
	return g.readTPM(ctx, h, host, g.Instance.UUID, g.TPMVersion())
}

// WriteTPM replaces the state of the guest's TPM on a host, and reads it back.
func (g *Guest) WriteTPM(ctx context.Context, host spec.Address, content []byte) error {
	old, err := g.ReadTPM(ctx, host)
	if err != nil || bytes.Equal(old, content) || mutant.SkipTPM {
		return err
	}
	h, err := g.ClaimedHost(ctx, host)
	if err != nil {
		return err
	}
	unlock, err := g.tpmCalls.Lock(ctx, tpmOnHost{host, g.Instance.UUID})
	if err != nil {
		return err
	}
	err = h.SwapTPM(ctx, g.Instance.UUID, g.TPMVersion(), old, content)
	unlock()
	if err != nil {
		return err
	}
	if now, err := g.ReadTPM(ctx, host); err != nil || bytes.Equal(now, content) {
		return err
	}
	return fmt.Errorf("the state of the TPM of %s on %s is not what was written", g.Instance.Address, g.HostName(host))
}

// EndTPMWrites keeps a late write from taking effect at the destination, where the guest may arrive in another way.
func (g *Guest) EndTPMWrites(ctx context.Context) error {
	if _, err := g.ReadTPM(ctx, g.Op.To); hypervisor.IsUnanswered(err) {
		return err
	}
	return nil
}

// FenceDest keeps a late deletion, from the guest's last stay at a live migration's destination, off its variables.
func (g *Guest) FenceDest(ctx context.Context) error {
	if !mayHaveFirmware(g.State(), g.Instance) {
		return nil
	}
	d, err := g.ReadDomain(ctx, g.Op.From, g.Instance.Generation)
	if err != nil || d == nil {
		return err
	}
	return g.fenceVariables(ctx, g.Op.To, d.NVRAM)
}

func (g *Guest) fenceVariables(ctx context.Context, host spec.Address, file string) error {
	if file == "" {
		return nil
	}
	h, err := g.Host(ctx, host)
	if err != nil {
		return err
	}
	return h.FenceVariables(ctx, file)
}

// DownloadVariables returns the content of the NVRAM file of the guest's domain on a host, or nil if there is none.
func (g *Guest) DownloadVariables(ctx context.Context, host spec.Address, maxGeneration uint64) ([]byte, error) {
	d, err := g.FindDomain(ctx, host, maxGeneration)
	if err != nil || d == nil || d.NVRAM == "" {
		return nil, err
	}
	at := disk.FileAt(host, d.NVRAM)
	h, err := g.StorageHost(ctx, at.Host, at.Pool)
	if err != nil {
		return nil, err
	}
	var nvram bytes.Buffer
	err = at.Download(ctx, h, &nvram, nil)
	if errors.Is(err, hypervisor.ErrNotFound) {
		return nil, nil
	}
	return nvram.Bytes(), err
}

// uploadVariables creates or replaces the NVRAM file of a guest that is off, and verifies it.
func (g *Guest) uploadVariables(ctx context.Context, at disk.Ref, nvram []byte) error {
	if err := g.DeleteFile(ctx, at); err != nil {
		return err
	}
	if err := g.fenceVariables(ctx, at.Host, at.Path()); err != nil {
		return err
	}
	h, err := g.StorageHost(ctx, at.Host, at.Pool)
	if err != nil {
		return err
	}
	if _, err := at.Create(ctx, h, disk.FileFormat, int64(len(nvram))); err != nil {
		return err
	}
	return at.Upload(ctx, h, bytes.NewReader(nvram), int64(len(nvram)), nil)
}

// CopyVariables copies the NVRAM file from the operation's source to its destination, where the domain is defined.
func (g *Guest) CopyVariables(ctx context.Context) error {
	nvram, err := g.DownloadVariables(ctx, g.Op.From, g.Instance.Generation)
	if err != nil || nvram == nil { // A guest that was never started has no NVRAM file.
		return err
	}
	d, err := g.FindDomain(ctx, g.Op.To, g.Instance.Generation+1)
	if err != nil || d == nil || d.NVRAM == "" { // There is no NVRAM if the image now asks for BIOS.
		return err
	}
	if !disk.FitsNVRAM(d.NVRAM, nvram) {
		return fmt.Errorf("%s and %s keep UEFI variables in different formats (raw and qcow2), so the guest would "+
			"lose its boot entries: move it to a host of the same distribution",
			g.HostName(g.Op.From), g.HostName(g.Op.To))
	}
	if g.Instance.Found != nil {
		if has, err := g.destHasVariables(ctx, d, nvram); has || err != nil {
			return err
		}
	}
	return g.uploadVariables(ctx, disk.FileAt(g.Op.To, d.NVRAM), nvram)
}

// destHasVariables reports whether the destination has the variables of the adopted guest d already, as it does if they
// are on shared storage. Their path is the owner's choice, so it fails if another domain uses that file.
func (g *Guest) destHasVariables(ctx context.Context, d *hypervisor.Domain, nvram []byte) (bool, error) {
	h, err := g.Host(ctx, g.Op.To)
	if err != nil {
		return false, err
	}
	domains, err := h.ListDomains(ctx)
	if err != nil {
		return false, err
	}
	for i := range domains {
		if other := &domains[i]; other.NVRAM == d.NVRAM && other.UUID != d.UUID {
			return false, fmt.Errorf("domain %s on %s keeps its UEFI variables in %s too", other.Name,
				g.HostName(g.Op.To), d.NVRAM)
		}
	}
	there, err := g.DownloadVariables(ctx, g.Op.To, g.Instance.Generation+1)
	return bytes.Equal(there, nvram), err
}
