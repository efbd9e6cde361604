package portability

import (
	"fmt"
	"path"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// startObstacles returns the obstacles to an adopted guest's next start that follow from its definition alone. The
// driver adds those for which it must look at the host.
func (g *Guest) startObstacles() (all []hypervisor.Obstacle) {
	if !g.Adopted {
		return nil
	}
	for _, d := range g.Found.Disks {
		if state.IsKernelName(d.Path) && !d.CDROM && !d.LookedUp {
			all = append(all, hypervisor.Obstacle{Prevents: hypervisor.CanStart, Subject: d.Target,
				Why: d.Target + " is " + d.Path + ", a name that its host may give to another device",
				Cure: fmt.Sprintf("put the device's name from /dev/disk/by-id, or a link of your own, in its place "+
					"with `virsh edit %s`; `find -L /dev/disk/by-id -samefile %s` lists its names, but only "+
					"while the guest runs",
					g.Domain.UUID, d.Path)})
		}
		if state.IsKernelName(d.SavedPath) && !d.CDROM && !d.LookedUp {
			all = append(all, hypervisor.Obstacle{Prevents: hypervisor.CanStart, Subject: d.Target,
				Why:  d.Target + " is " + d.SavedPath + " in its saved memory, a name that may pass to another device",
				Cure: "put " + d.Path + " in its place with `virsh managedsave-edit " + g.Domain.UUID + "`"})
		}
	}
	for _, n := range g.Found.NICs {
		if n.Neutron {
			all = append(all, hypervisor.Obstacle{Prevents: hypervisor.CanStartAfterReboot, Maybe: true, Subject: n.MAC,
				Why:  "Nova has wired its port " + n.MAC,
				Cure: "apply a nic block with that mac, on a network that has a bridge of your own"})
		}
	}
	return all
}

// cinderObstacles returns the obstacles that come with a file of Cinder, which must stay on its share.
func (g *Guest) cinderObstacles(d hypervisor.FoundDisk) []hypervisor.Obstacle {
	why := d.Target + " is a volume of Cinder on the share at " + path.Dir(d.Path)
	all := []hypervisor.Obstacle{{Prevents: hypervisor.CanChangePool, Subject: d.Target, Why: why,
		Cure: "once Cinder no longer manages it and its folder is a shared pool, rename the file while the " +
			"guest is off, also with `virsh edit`"}}
	if g.IsShared(d.Path) {
		return all
	}
	return slices.Insert(all, 0, hypervisor.Obstacle{Prevents: hypervisor.CanMove, Subject: d.Target, Why: why,
		Cure: "mount the share there permanently on all hosts, and declare that folder as a pool with shared = true"})
}
