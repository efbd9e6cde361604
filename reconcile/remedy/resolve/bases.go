package resolve

import (
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec"
)

// A domain can have the base of a snapshot as its disk again, after a `virsh blockcommit` or an old definition. The
// guest's writes spoil that snapshot, and all that stand on it.

// basesOf returns the disks of a copy that the record has as bases.
func (s *survey) basesOf(c *guestCopy) (all []state.HostedDisk) {
	data := c.data()
	for base := range s.st.Bases() {
		if hasFile(data, base.HostedDisk) {
			all = append(all, base.HostedDisk)
		}
	}
	return all
}

// unsealSpoiled deletes the seals of the snapshots that keeping a copy spoils, and returns those snapshots.
func (s *survey) unsealSpoiled(ctx context.Context, c *guestCopy) (spoiled []spec.Address, _ error) {
	for _, base := range s.basesOf(c) {
		at := disk.At(c.in.Host, base.Pool, base.Disk.Path)
		h, err := s.repair.Claim(ctx, at.Host)
		if err != nil {
			return nil, err
		}
		volumes, err := h.SelectVolumes(ctx, at.Pool, disk.MayBeOverlay)
		if err != nil {
			return nil, err
		}
		for _, file := range append(disk.LayersAbove(volumes, at.Path()), at.Path()) {
			base.Disk.Path = file
			for _, snapshot := range s.st.Snapshots.All() {
				if slices.ContainsFunc(snapshot.Parts, func(p state.SnapshotPart) bool {
					return state.HostedDisk{Host: snapshot.Host, Pool: p.Pool, Disk: p.Disk}.Key() == base.Key()
				}) {
					spoiled = append(spoiled, snapshot.Address)
				}
			}
			if err := disk.Unseal(ctx, h, at.Sibling(disk.NameOf(file))); err != nil {
				return nil, err
			}
		}
		if disk.RoleOf(at.Name) != state.DiskVolume { // The label of a volume is written anew.
			if err := disk.DropLabels(ctx, h, at.Pool, at.Name); err != nil {
				return nil, err
			}
		}
	}
	return spoiled, nil
}
