package observe

import (
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// readBacking fills in Backing for the domains that lack a recorded disk. It fails only if the host doesn't respond.
func (ob Observer) readBacking(ctx context.Context, conn hypervisor.Host, o *planner.HostObservation) error {
	for i := range o.Domains {
		d := &o.Domains[i]
		in, ok := ob.Adoptions.record.Instances.Get(string(d.Address))
		if !ok || d.LiveDisks == nil && in.HasDisks(d.Disks) || in.UUID != d.UUID || !lacksDisk(d, in) ||
			ob.Adoptions.record.Busy(in.Address) != nil && in.Phase != state.Frozen {
			continue
		}
		var err error
		d.Backing, err = conn.BackingFiles(ctx, d.UUID)
		if isUnresponsive(err) && hypervisor.FailedSubdriver(err) == "" {
			return err
		}
	}
	return nil
}

func lacksDisk(d *planner.Domain, in *state.Instance) bool {
	return slices.ContainsFunc(in.Disks, func(disk state.Disk) bool {
		return !disk.CDROM && (!slices.Contains(d.Disks, disk.Path) ||
			d.LiveDisks != nil && !slices.Contains(d.LiveDisks, disk.Path))
	})
}
