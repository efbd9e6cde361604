package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// withDriveType returns the newly written config drive d, marked as a CD-ROM if the spec asks for one.
func (r *Runner) withDriveType(d state.Disk) state.Disk {
	want := r.desired.Index.Instances[r.inst.Address]
	d.CDROM = want != nil && want.ConfigDrive.CDROM()
	return d
}

// noteFirstBoot notes that the guest will first boot with the user data and key of the spec that this run uses.
func (r *Runner) noteFirstBoot() {
	r.inst.FirstBoot = r.env.Record.State().FirstBootFrom(r.desired, r.inst.Address)
}

// setConfigDrive adds the config drive to the instance's disks, replacing any previous one.
func (r *Runner) setConfigDrive(drive state.Disk) {
	disks := slices.Clone(r.inst.Disks)
	if at := slices.IndexFunc(disks, func(d state.Disk) bool {
		return d.Role == string(hypervisor.DiskConfig)
	}); at >= 0 {
		disks[at] = drive
	} else {
		disks = append(disks, drive)
	}
	r.inst.Disks = disks
}

// rewriteConfigDrive brings the config drive up to date, if the instance has one. It keeps its file and format, because
// a running guest has it open, and migrates only with the disks that the record names.
func rewriteConfigDrive(ctx context.Context, r *Runner) error {
	return r.rewriteConfigDriveOn(ctx, r.inst.Host)
}

func (r *Runner) rewriteConfigDriveOn(ctx context.Context, host spec.Address) error {
	drives, want := r.disks(hypervisor.DiskConfig), r.desired.Index.Instances[r.inst.Address]
	if len(drives) == 0 || want == nil {
		return nil
	}
	drive, block, desired, index := drives[0], *want, *r.desired, *r.desired.Index
	if block.ConfigDrive.Format = spec.VFAT; drive.CDROM {
		block.ConfigDrive.Format = spec.ISO9660
	}
	desired.Index, index.Instances = &index, map[spec.Address]*spec.Instance{r.inst.Address: &block}
	content, err := r.env.Images.ConfigDrive(ctx, &desired, r.inst)
	if err != nil {
		return fmt.Errorf("%w: config drive: %w", ErrInvalid, err)
	}
	if content == nil {
		return nil
	}
	at := r.refOf(host, drive)
	h, err := r.storageHostFor(ctx, at.Host, at.Pool)
	if err != nil {
		return err
	}
	err = at.WriteFile(ctx, h, content)
	if errors.Is(err, hypervisor.ErrNotFound) {
		return fmt.Errorf("%w: config drive: %w", ErrInvalid, err)
	}
	drive.Bytes = max(drive.Bytes, content.Size())
	r.setConfigDrive(drive)
	return err
}

// refreshStaleDrive rewrites the config drive before a start on a host, if an abandoned rewire may have changed it. A
// drive that the spec can't describe any more doesn't keep the guest off.
func (r *Runner) refreshStaleDrive(ctx context.Context, host spec.Address) error {
	getsNewFile := r.op.Action == state.Migrate && host == r.op.To &&
		slices.ContainsFunc(r.disks(hypervisor.DiskConfig), r.isCopied)
	if !r.inst.StaleDrive || getsNewFile {
		return nil
	}
	if err := r.rewriteConfigDriveOn(ctx, host); !errors.Is(err, ErrInvalid) {
		return err
	}
	return nil
}
