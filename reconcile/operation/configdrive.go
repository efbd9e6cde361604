package operation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/compat"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// newDriveKind returns the kind of config drive that the instance gets when it is built, or comes back.
func (r *Runner) newDriveKind() spec.ConfigDrive {
	want := r.desired.Index.Instances[r.inst.Address]
	if want == nil {
		return spec.ConfigDrive{}
	}
	if !r.inst.HasNewHardware() || want.ConfigDrive.Type == spec.NoConfigDrive {
		return want.ConfigDrive
	}
	system := spec.GuestSystem{
		Windows: spec.SaysWindows(r.imageProperties(r.inst)), Provisioner: r.env.Images.ProvisionerOf(want.UserData),
		Platform: r.bootImage().Platform(),
	}
	o, isObject := r.env.Record.State().Objects.Get(string(r.inst.Address))
	if isObject && !o.Exported && system.Provisioner == spec.ForIgnition && system.Platform == spec.PlatformQEMU {
		return spec.ConfigDrive{Type: spec.Ignition} // A client can't choose.
	}
	return want.ConfigDrive.For(system)
}

// bootImage returns what is known of the image that the instance's root disk or boot volume was made from.
func (r *Runner) bootImage() *spec.Image {
	if from := r.inst.BootImage; from != nil {
		return cmp.Or(r.desired.Index.Images[from.Address], &spec.Image{Name: from.Name})
	}
	return cmp.Or(r.desired.Index.Images[r.inst.Image], &spec.Image{Location: r.inst.ImageSource})
}

// withDriveType returns the newly written config drive d, marked with its kind.
func (r *Runner) withDriveType(d state.Disk) state.Disk {
	kind, want := r.newDriveKind(), r.desired.Index.Instances[r.inst.Address]
	d.CDROM, d.Layout = kind.CDROM(), ""
	if want != nil && (kind.Type != want.ConfigDrive.Type || kind.Type == spec.Ignition) {
		d.Layout = kind.Type
	}
	return d
}

// kindOf returns the kind of a config drive that exists. Its format stays, because the domain is defined with it.
func (r *Runner) kindOf(drive state.Disk) spec.ConfigDrive {
	kind := spec.ConfigDrive{Type: drive.Layout, Format: spec.VFAT}
	if want := r.desired.Index.Instances[r.inst.Address]; want != nil && want.ConfigDrive.Type != spec.Ignition {
		kind.Type = cmp.Or(kind.Type, want.ConfigDrive.Type)
	}
	if drive.CDROM {
		kind.Format = spec.ISO9660
	}
	return kind
}

// driveContent returns the content of a config drive for the instance on a host, or nil if it has none.
func (r *Runner) driveContent(kind spec.ConfigDrive, host spec.Address) (*io.SectionReader, error) {
	if kind.Type == spec.NoConfigDrive {
		return nil, nil
	}
	if err := r.checkKeyUsable(); err != nil {
		r.warn(fmt.Sprintf("its new config drive gets no key, because %v", err))
	}
	server := disk.Server{Zone: compat.DefaultZone, ProjectID: state.ProjectID(r.cluster, r.inst.Address.Tenant())}
	if h := r.desired.Index.Hosts[host]; h != nil && r.desired.Index.Zones[h.Zone] != nil {
		server.Zone = r.desired.Index.Zones[h.Zone].Name
	}
	if f := r.desired.Index.FlavorOfGuest(r.inst.Address, r.inst.Flavor); f != nil {
		server.Flavor = f.Name
	}
	objects := r.env.Record.State().Objects
	if o, ok := objects.Get(string(r.inst.Flavor)); ok {
		server.Flavor = cmp.Or(o.Name, server.Flavor)
	}
	if o, ok := objects.Get(string(r.inst.Address)); ok {
		server.Name = o.Name
		server.LaunchIndex, _ = strconv.Atoi(o.Attributes[state.AttrLaunchIndex])
	}
	server.Devices = taggedDevices(objects, r.inst, r.desired.Index.Instances[r.inst.Address])
	if needs := r.inst.Assignment.Asked(); needs != nil {
		for _, cell := range needs.Cells {
			server.DedicatedVCPUs = append(server.DedicatedVCPUs, cell.Dedicated...)
		}
		slices.Sort(server.DedicatedVCPUs)
	}
	return r.env.Images.ConfigDrive(r.desired, r.inst, kind, server)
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
	drives, want := r.journal().Disks(hypervisor.DiskConfig), r.desired.Index.Instances[r.inst.Address]
	if len(drives) == 0 || want == nil {
		return nil
	}
	drive := drives[0]
	content, err := r.driveContent(r.kindOf(drive), host)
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

// updateConfigDrive is rewriteConfigDrive for a drive whose key is worth keeping.
func updateConfigDrive(ctx context.Context, r *Runner) error {
	return r.updateConfigDriveOn(ctx, r.inst.Host)
}

func (r *Runner) updateConfigDriveOn(ctx context.Context, host spec.Address) error {
	if err := r.checkKeyUsable(); err != nil {
		return fmt.Errorf("%w: config drive: %w", ErrInvalid, err)
	}
	return r.rewriteConfigDriveOn(ctx, host)
}

// checkKeyUsable fails if the key of the guest's block must not take the place of the one on its config drive.
func (r *Runner) checkKeyUsable() error {
	if want := r.desired.Index.Instances[r.inst.Address]; r.desired.WouldLockOut(r.inst, want) {
		return fmt.Errorf("nobody can log in with %s", want.Keypair)
	}
	return nil
}

// refreshStaleDrive rewrites the config drive before a start on a host, if an abandoned rewire may have changed it or
// the guest is yet to get its key. Neither the key nor a drive that the spec can't describe keeps the guest off.
func (r *Runner) refreshStaleDrive(ctx context.Context, host spec.Address) error {
	if r.op.Action == state.Migrate && host == r.op.To &&
		slices.ContainsFunc(r.journal().Disks(hypervisor.DiskConfig), r.journal().IsCopied) {
		return nil // It gets a new file.
	}
	if r.inst.StaleDrive {
		if err := r.updateConfigDriveOn(ctx, host); !errors.Is(err, ErrInvalid) {
			return err
		}
	} else if err := r.writeOwedKey(ctx, host); err != nil {
		r.warn(fmt.Sprintf(earlierKeyReturns, err))
	}
	return nil
}
