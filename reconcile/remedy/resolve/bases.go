package resolve

import (
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// A domain can have the base of a snapshot as its disk again, or a file below that, after a `virsh blockcommit` or an
// old definition. The guest's writes spoil that file as a snapshot, and all that stand on it.

// noteSpoils finds the files that keeping each copy spoils. Once the guest has written below them, that goes for all.
func (s *survey) noteSpoils(ctx context.Context) {
	bases := s.st.BasesByLineage()
	for i, own := range s.in.Disks {
		recorded := s.in.Hosted(own)
		if len(bases[recorded.Lineage()]) == 0 {
			continue
		}
		for _, c := range s.copies {
			if i >= len(c.in.Disks) {
				continue
			}
			used := c.in.Hosted(c.used().Disks[i])
			spoiled := s.findAbove(ctx, recorded, used)
			if !slices.ContainsFunc(bases[recorded.Lineage()], func(b state.Base) bool { return hasFile(spoiled, b.HostedDisk) }) {
				continue
			}
			isWritten := c.domain != nil && c.domain.isActive() || s.files[used.Key()].Modified > s.files[recorded.Key()].Modified
			for _, other := range s.copies {
				if other == c || isWritten {
					other.spoils = append(other.spoils, spoiled...)
				}
				if isWritten && hasFile(spoiled, recorded) && hasFile(other.data(), recorded) {
					other.doubted, other.origin = true, other.origin+", but the guest has written to a file below it"
				}
			}
		}
	}
}

// findAbove returns a file that takes the place of a recorded disk, and those in the pool of that disk that stand on it.
func (s *survey) findAbove(ctx context.Context, recorded, used state.HostedDisk) (all []state.HostedDisk) {
	if used.Key() == recorded.Key() || used.Host != recorded.Host && !recorded.Pool.Shared {
		return nil
	}
	var volumes []hypervisor.Volume
	if s.unread[used.Host] == nil {
		h, err := s.repair.Open(ctx, used.Host)
		if err == nil {
			volumes, err = h.SelectVolumes(ctx, disk.HostPool(recorded.Pool), disk.MayBeOverlay)
		}
		if err != nil {
			s.obstructf("the snapshots on %s can't be listed: %v", used.Disk.Path, err)
		}
	}
	for _, file := range disk.LayersAbove(volumes, used.Disk.Path) {
		recorded.Disk = state.Disk{Role: state.DiskData, Path: file, Format: disk.CopyFormat}
		all = append(all, recorded)
	}
	return append(all, used)
}

// spoiledSnapshots returns the snapshots that keeping a copy deletes.
func (s *survey) spoiledSnapshots(c *guestCopy) (all []spec.Address) {
	for _, snapshot := range s.st.Snapshots.All() {
		if slices.ContainsFunc(snapshot.Parts, func(p state.SnapshotPart) bool {
			return hasFile(c.spoils, state.HostedDisk{Host: snapshot.Host, Pool: p.Pool, Disk: p.Disk})
		}) {
			all = append(all, snapshot.Address)
		}
	}
	return all
}

// spoiledTrash returns the former disks in the trash that no revert may bring back once a copy is kept.
func (s *survey) spoiledTrash(c *guestCopy) (all []state.HostedDisk) {
	for _, trash := range s.st.Trash.All() {
		if d := trash.Disks; trash.Revertible() && hasFile(c.spoils, state.HostedDisk{Host: trash.Host, Pool: trash.Pool, Disk: d[0]}) {
			all = append(all, state.HostedDisk{Host: trash.Host, Pool: trash.Pool, Disk: d[0]})
		}
	}
	return all
}

// unsealSpoiled deletes what says that the files which a copy spoils hold snapshots.
func (s *survey) unsealSpoiled(ctx context.Context, c *guestCopy) error {
	for base := range s.st.Bases() {
		if !hasFile(c.spoils, base.HostedDisk) || s.unread[c.in.Host] != nil {
			continue
		}
		at := disk.At(c.in.Host, base.Pool, base.Disk.Path)
		h, err := s.repair.Claim(ctx, at.Host)
		if err == nil {
			err = disk.Unseal(ctx, h, at)
		}
		if err == nil {
			err = disk.DropLabels(ctx, h, at.Pool, at.Name) // Housekeeping writes that of a volume anew.
		}
		if err != nil {
			return err
		}
	}
	return nil
}
