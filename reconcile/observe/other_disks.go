package observe

import (
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// readBacking fills in Backing for the domains that need it. It fails only if the host doesn't respond.
func (ob Observer) readBacking(ctx context.Context, conn domainReader, o *observed.Host) error {
	for i := range o.Domains {
		d := &o.Domains[i]
		if !ob.Adoptions.needsBacking(d) {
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

// needsBacking reports whether a domain lacks a recorded disk, or may be a clone on a disk that is to be undeleted.
func (a Adoptions) needsBacking(d *observed.Domain) bool {
	in, ok := a.record.Instances.Get(string(d.Address))
	recorded := ok && in.UUID == d.UUID
	if (!recorded || in.Found != nil) && a.mayUndelete != nil && a.mayUndelete() {
		return true
	}
	return recorded && (d.LiveDisks != nil || !in.HasDisks(d.Disks)) && lacksDisk(d, in) &&
		(a.record.Busy(in.Address) == nil || in.Phase == state.Frozen)
}

// hasBlockOfTrash reports whether a spec, which may be nil, has the block of an instance or volume that exists only in
// the trash. That is so before an undelete, and rare enough to afford a call for each domain that novaplan didn't make.
func hasBlockOfTrash(st state.State, s *spec.Spec) bool {
	gone := map[spec.Address]bool{}
	for _, t := range st.Trash.All() {
		_, instance := st.Instances.Get(string(t.Instance))
		_, volume := st.Volumes.Get(string(t.Instance))
		if t.ID == t.UUID && !instance && !volume {
			gone[t.Instance] = true
		}
	}
	if s == nil || len(gone) == 0 {
		return false
	}
	for b := range s.Heads() {
		if gone[b.Address] {
			return true
		}
	}
	return false
}

func lacksDisk(d *observed.Domain, in *state.Instance) bool {
	return slices.ContainsFunc(in.Disks, func(disk state.Disk) bool {
		return !disk.CDROM && (!slices.Contains(d.Disks, disk.Path) ||
			d.LiveDisks != nil && !slices.Contains(d.LiveDisks, disk.Path))
	})
}
