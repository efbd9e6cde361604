package operation

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// drive returns the record of a config drive that was written just now: a CD-ROM, if that is what the spec wants.
func (j *Job) drive(d state.Disk) state.Disk {
	want := j.desired.Index.Instances[j.inst.Address]
	d.CDROM = want != nil && want.ConfigDrive.CDROM()
	return d
}

// hasDrive records the instance's config drive, in the place of the one that it had.
func (j *Job) hasDrive(drive state.Disk) {
	disks := slices.Clone(j.inst.Disks)
	if at := slices.IndexFunc(disks, func(d state.Disk) bool {
		return d.Role == string(hypervisor.DiskConfig)
	}); at >= 0 {
		disks[at] = drive
	} else {
		disks = append(disks, drive)
	}
	j.inst.Disks = disks
}
