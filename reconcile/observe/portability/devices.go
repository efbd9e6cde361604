package portability

import (
	"context"
	"errors"
	"path"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// isBorrowedDevice reports whether a disk is a block device or an RBD image that novaplan neither copies nor deletes.
func (g *Guest) isBorrowedDevice(d hypervisor.FoundDisk) bool {
	return g.Adopted && d.Block && !slices.Contains(g.Pooled, d.Path)
}

// deviceObstacles returns the obstacles that come with a borrowed device.
func deviceObstacles(d hypervisor.FoundDisk) (all []hypervisor.Obstacle) {
	add := func(ability hypervisor.Ability, why, cure string) {
		all = append(all, hypervisor.Obstacle{Prevents: ability, Why: why, Cure: cure})
	}
	why, cure := d.Target+" is the block device "+d.Path, "copy it into a file with `virsh blockcopy`"
	if hypervisor.TypeOf(d.Path) == spec.PoolLogical && d.Format == "raw" {
		cure = "declare its volume group as a pool"
	}
	switch {
	case d.Ceph != nil:
		why, cure = d.Target+" is "+d.Path+", outside the declared pools", "declare its pool, with the same monitors"
		if len(d.Ceph.Monitors) == 0 {
			add(hypervisor.CanMove, d.Target+" names no monitor, so another host may open another cluster's "+d.Path,
				"add them with `virsh edit`")
		}
	case d.CDROM:
		add(hypervisor.CanMove, why, "eject it with `virsh change-media`")
	case d.Sample == "":
		cure += ", or, if all hosts see it, name it by its WWN or UUID in /dev/disk/by-id to let the guest move"
		add(hypervisor.CanMove, why, cure)
	}
	if !d.CDROM {
		add(hypervisor.CanCopyDisks, why, cure)
	}
	return all
}

// checkDevices compares the borrowed block devices, and looks for the names of the logical volumes that are copied. A
// network disk names its servers, so it is the same from every host.
func (g *Guest) checkDevices(ctx context.Context, to *Destination, all *refusals) (err error) {
	for _, d := range g.Found.Disks {
		switch {
		case err != nil, !d.Block, d.Ceph != nil, slices.Contains(g.Volumes, d.Path):
		case g.isBorrowedDevice(d):
			err = g.compareDevice(ctx, to.Host, d, all)
		case !g.IsShared(d.Path) && (to.Knows == nil || !to.Knows(d.Path)):
			_, missing := to.Host.GetVolume(ctx, hypervisor.Pool{Path: path.Dir(d.Path)}, path.Base(d.Path))
			if missing == nil {
				all.add("has a volume "+d.Path+" already, which novaplan leaves alone",
					"rename it there, or, if both hosts see the same volume group, write shared = true in its pool")
			}
		}
	}
	return err
}

// compareDevice tries several times, because the guest may write to the device's beginning between two looks.
func (g *Guest) compareDevice(
	ctx context.Context, to hypervisor.DomainInspector, d hypervisor.FoundDisk, all *refusals,
) error {
	if d.Sample == "" || g.Source == nil {
		return nil // See deviceObstacles.
	}
	for range 3 {
		there, err := to.SampleFile(ctx, d.Path)
		if errors.Is(err, hypervisor.ErrNotFound) {
			all.add("doesn't see the block device "+d.Path+", which is "+d.Target,
				"map or activate it there, with the pool that libvirt may have for it; a local one can't move")
			return nil
		}
		if err != nil || there == d.Sample {
			return err
		}
		d.Sample, err = g.Source.SampleFile(ctx, d.Path)
		if err != nil || there == d.Sample {
			return err
		}
	}
	all.add("has another block device at "+d.Path+", which is "+d.Target, "map the same LUN to both hosts")
	return nil
}
