package operation

import (
	"bytes"
	"context"
	"errors"
	"path"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// What a guest's UEFI keeps, the list of what it boots first of all, is in a file beside its definition, and goes with
// that. In a cold migration it is copied here: without it, a guest would not start whose loader isn't where firmware
// looks for one by itself. A live one takes it along, and leaves the source's file there.

func firmwareStep() Step {
	return Step{
		Name: "firmware", Does: "Of a guest with UEFI: copy what its firmware keeps, and compare what both ends read.",
		Is: firmwareCopied, Do: copyFirmware,
	}
}

func firmwareCopied(ctx context.Context, j *Job) (bool, error) {
	if j.did("moved") {
		return true, nil
	}
	d, err := j.own(ctx, j.op.From, j.inst.Generation)
	return err == nil && (d == nil || d.NVRAM == ""), err
}

func copyFirmware(ctx context.Context, j *Job) error {
	kept, err := j.readFirmware(ctx, j.op.From, j.inst.Generation)
	if err != nil || kept == nil { // nil: it was never started
		return err
	}
	d, err := j.own(ctx, j.op.To, j.inst.Generation+1)
	if err != nil || d == nil || d.NVRAM == "" { // "": its image says BIOS now
		return err
	}
	pool, name := fileOf(d.NVRAM)
	if err := j.dropFile(ctx, j.op.To, pool, name); err != nil { // of an earlier stay
		return err
	}
	h, err := j.storageIn(ctx, j.op.To, pool)
	if err != nil {
		return err
	}
	if _, err := h.CreateVolume(ctx, pool,
		hypervisor.VolumeSpec{Name: name, Format: "raw", Bytes: int64(len(kept))}); err != nil {
		return err
	}
	return h.UploadCompared(ctx, pool, name, bytes.NewReader(kept), int64(len(kept)), nil)
}

func leftFirmwareStep() Step {
	return Step{
		Name: "firmware", Does: "Of a guest with UEFI: delete what its firmware has kept at the source, " +
			"if that answers.", Do: dropLeftFirmware,
	}
}

func dropLeftFirmware(ctx context.Context, j *Job) error {
	j.dropFirmware(ctx, j.op.From, j.op.To, j.inst.Generation+1)
	return ctx.Err()
}

// dropFirmware deletes what the instance's UEFI has kept on a host where the guest isn't. The file is called there as
// it is where the guest is. One that stays harms nobody: a guest that comes there brings its own.
func (j *Job) dropFirmware(ctx context.Context, address, guestIs spec.Address, most uint64) {
	d, err := j.own(ctx, guestIs, most)
	if err == nil && d != nil && d.NVRAM != "" {
		pool, name := fileOf(d.NVRAM)
		err = j.dropFile(ctx, address, pool, name)
	}
	if err != nil {
		j.log.Warn("what a guest's firmware has kept may be left behind", "host", j.hostName(address), "error", err)
	}
}

// readFirmware returns what the instance's UEFI keeps on a host, nil when that is nothing.
func (j *Job) readFirmware(ctx context.Context, address spec.Address, most uint64) ([]byte, error) {
	d, err := j.own(ctx, address, most)
	if err != nil || d == nil || d.NVRAM == "" {
		return nil, err
	}
	pool, name := fileOf(d.NVRAM)
	h, err := j.storageIn(ctx, address, pool)
	if err != nil {
		return nil, err
	}
	var kept bytes.Buffer
	err = h.DownloadVolume(ctx, pool, name, &kept, nil)
	if errors.Is(err, hypervisor.ErrNotFound) {
		return nil, nil
	}
	return kept.Bytes(), err
}

// fileOf takes a path apart, for hosts have nothing but pools that files can be read from.
func fileOf(file string) (hypervisor.Pool, string) {
	return hypervisor.Pool{Path: path.Dir(file)}, path.Base(file)
}
