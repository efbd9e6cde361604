package distro

import (
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// mendGroup returns the cure for a fault of a volume group.
func (h Host) mendGroup(group string, fault hypervisor.PoolFault) string {
	switch fault {
	case hypervisor.PoolNoGroup:
		return "create it with vgcreate, or if another host has it, connect its LUN until this shows it: vgs " +
			advise.Quote(group)
	case hypervisor.PoolNoLVM:
		return h.Install(LVM) + " && " + h.Restart(Storage)
	case hypervisor.PoolWontActivate:
		return "see what `vgchange -aly " + advise.Quote(group) + "` says; if a device is busy: " +
			RemoveStaleDevices(group)
	}
	return "make `vgs " + advise.Quote(group) + "` work there: connect its disks, or correct volume_group"
}

// RemoveStaleDevices returns the command that removes a host's devices of the logical volumes that were deleted
// through other hosts. A device's UUID is made of those of its group and its volume.
func RemoveStaleDevices(group string) string {
	group = advise.Quote(group)
	return `all=$(dmsetup info -c --noheadings -o uuid -S vg_name=` + group + `) && ` +
		`live=$(lvs -a --noheadings -o uuid ` + group + `) && ` +
		`for u in $(grep ^LVM- <<<"$all"); do [[ ${live//-} = *${u:36:32}* ]] || dmsetup remove -u $u; done`
}
