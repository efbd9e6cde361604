package operation

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// copyFirmwareStep copies a UEFI guest's NVRAM file in a cold migration. The file holds the boot entries, among other
// variables, and is deleted with the definition. Without it, a guest whose boot loader is not at the default path would
// not start. A live migration transfers the content itself, but leaves the source's file behind.
func copyFirmwareStep() Step {
	return Step{
		Name: "firmware", Does: "For a UEFI guest, copy the firmware variables and verify the copy.",
		Is: isFirmwareCopied, Do: copyFirmware,
	}
}

func isFirmwareCopied(ctx context.Context, r *Runner) (bool, error) {
	if r.isCommitted("moved") {
		return true, nil
	}
	d, err := r.findDomain(ctx, r.op.From, r.inst.Generation)
	return err == nil && (d == nil || d.NVRAM == ""), err
}

func copyFirmware(ctx context.Context, r *Runner) error {
	nvram, err := r.readFirmware(ctx, r.op.From, r.inst.Generation)
	if err != nil || nvram == nil { // A guest that was never started has no NVRAM file.
		return err
	}
	d, err := r.findDomain(ctx, r.op.To, r.inst.Generation+1)
	if err != nil || d == nil || d.NVRAM == "" { // There is no NVRAM if the image now asks for BIOS.
		return err
	}
	if !disk.FitsNVRAM(d.NVRAM, nvram) {
		return fmt.Errorf(
			"%s and %s keep UEFI variables in different formats (raw and qcow2), so the guest would lose "+
				"its boot entries: move it to a host of the same distribution", r.hostName(r.op.From),
			r.hostName(r.op.To))
	}
	if r.inst.Found != nil {
		if has, err := r.hasFoundFirmware(ctx, d, nvram); has || err != nil {
			return err
		}
	}
	return r.writeVariables(ctx, disk.FileAt(r.op.To, d.NVRAM), nvram)
}

// writeVariables creates or replaces the NVRAM file of a guest that is off, and verifies it.
func (r *Runner) writeVariables(ctx context.Context, at disk.Ref, nvram []byte) error {
	if err := r.passGate(ctx, at); err != nil {
		return err
	}
	h, err := r.storageHostFor(ctx, at.Host, at.Pool)
	if err != nil {
		return err
	}
	if _, err := at.Create(ctx, h, disk.FileFormat, int64(len(nvram))); err != nil {
		return err
	}
	return at.Upload(ctx, h, bytes.NewReader(nvram), int64(len(nvram)), nil)
}

// hasFoundFirmware reports whether the destination has the variables of the adopted guest d already, as it does if they
// are on shared storage. Their path is the owner's choice, so it fails if another domain uses that file.
func (r *Runner) hasFoundFirmware(ctx context.Context, d *hypervisor.Domain, nvram []byte) (bool, error) {
	h, err := r.host(ctx, r.op.To)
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
				r.hostName(r.op.To), d.NVRAM)
		}
	}
	there, err := r.readFirmware(ctx, r.op.To, r.inst.Generation+1)
	return bytes.Equal(there, nvram), err
}

func deleteSourceFirmwareStep() Step {
	return Step{
		Name: "firmware", Does: "For a UEFI guest, delete the firmware variables on the source if it answers.",
		Do: deleteSourceFirmware,
	}
}

func deleteSourceFirmware(ctx context.Context, r *Runner) error {
	r.deleteFirmware(ctx, r.op.From, r.op.To, r.inst.Generation+1)
	return ctx.Err()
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

// readFirmware returns the content of the instance's NVRAM file on a host, or nil if there is none.
func (r *Runner) readFirmware(ctx context.Context, address spec.Address, maxGeneration uint64) ([]byte, error) {
	d, err := r.findDomain(ctx, address, maxGeneration)
	if err != nil || d == nil || d.NVRAM == "" {
		return nil, err
	}
	at := disk.FileAt(address, d.NVRAM)
	h, err := r.storageHostFor(ctx, at.Host, at.Pool)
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
