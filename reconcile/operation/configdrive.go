package operation

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// withDriveType returns the newly written config drive d, marked as a CD-ROM if the spec asks for one.
func (r *Runner) withDriveType(d state.Disk) state.Disk {
	want := r.desired.Index.Instances[r.inst.Address]
	d.CDROM = want != nil && want.ConfigDrive.CDROM()
	return d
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
