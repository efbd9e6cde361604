package operation

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
)

// stepWritingFirmware is committed before a restore makes the file of firmware variables, which is then its own.
const stepWritingFirmware = "writing firmware"

// restoresFirmware reports whether the restore brings back the root disk of a backup, which its variables go with.
func (r *Runner) restoresFirmware() bool {
	chosen := state.ParseDiskChoices(r.op.Backup.Disk)
	boots := func(c state.DiskChoice) bool {
		return c.From == "root" || cmp.Or(c.To, c.From) == string(r.inst.BootVolume().Local())
	}
	return r.op.Backup.Snapshot == nil &&
		(chosen == nil || slices.ContainsFunc(chosen, boots))
}

// restoreFirmware never replaces variables, because they have no place in the trash.
func restoreFirmware(ctx context.Context, r *Runner) error {
	d, err := r.requireDomain(ctx)
	if err != nil || d.NVRAM == "" || d.Power.Active() || !r.restoresFirmware() {
		return err
	}
	at := disk.FileAt(r.inst.Host, d.NVRAM)
	exists, err := r.fileExists(ctx, at)
	if err != nil || exists && !r.isCommitted(stepWritingFirmware) {
		return err
	}
	m, err := r.restoredManifest(ctx)
	if err != nil || len(m.Firmware) == 0 {
		return err
	}
	nvram := m.Firmware
	if !disk.FitsNVRAM(at.Name, nvram) {
		r.warn("its UEFI variables are not restored: this host keeps them in another format")
		return nil
	}
	if err := r.commitStep(ctx, stepWritingFirmware); err != nil {
		return err
	}
	h, err := r.storageHostFor(ctx, at.Host, at.Pool)
	if err == nil && !exists {
		_, err = at.Create(ctx, h, disk.FileFormat, int64(len(nvram)))
	}
	if err != nil {
		return err
	}
	return at.Upload(ctx, h, bytes.NewReader(nvram), int64(len(nvram)), nil)
}

func (r *Runner) restoredManifest(ctx context.Context) (*backup.Manifest, error) {
	chain, err := r.restoredChain()
	if err != nil {
		return nil, err
	}
	store, err := r.openStore(ctx, chain[0].StoreNear(r.op.Backup.Store), false)
	if err != nil {
		return nil, err
	}
	return backup.ReadManifest(ctx, store, chain[0].ID)
}
