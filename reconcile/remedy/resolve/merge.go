package resolve

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
)

// prepareMerges returns a new disk for each file in c.merges, by its position among the instance's disks. It adds the
// new disks to the command's litter, which goes to the trash, so that the record knows them even if the merge fails.
func (s *survey) prepareMerges(ctx context.Context, c *guestCopy, command *state.Resolve) (map[int]state.Disk, error) {
	targets := map[int]state.Disk{}
	for _, i := range slices.Sorted(maps.Keys(c.merges)) {
		used, target := c.merges[i], s.repair.NameCopy(i)
		target.Bytes = used.Bytes
		// Any other error is about the replaced disk, which may be gone.
		err := s.repair.CheckRoom(ctx, c.in.Disks[i], s.files[c.in.Hosted(used).Key()].Bytes)
		if errors.Is(err, hypervisor.ErrNoSpace) {
			return nil, refusef("%s on %s has no room for a copy of %s: free some, or merge it in place, as "+
				"`novaplan plan` shows", c.in.PoolOf(target).Dir(), s.hostName(c.in.Host), used.Path)
		}
		targets[i], command.Litter = target, append(command.Litter, c.in.Hosted(target))
	}
	command.Litter = append(command.Litter, s.mergedFiles(c)...) // The record skips those that are still its disks.
	return targets, nil
}

// mergedFiles returns the files that a copy no longer needs after its merges.
func (s *survey) mergedFiles(c *guestCopy) (all []state.HostedDisk) {
	for i, f := range s.filesOf(c) {
		_, isMerged := c.merges[i]
		for _, used := range c.merges {
			isMerged = isMerged || used.Path == f.Disk.Path ||
				c.domain != nil && slices.Contains(c.domain.definedDisk(used.Path).Backing, f.Disk.Path)
		}
		if isMerged {
			all = append(all, f)
		}
	}
	return all
}

// startsToMerge reports whether a copy's guest is inactive, and must run for its merges. Saved memory names the files
// that it belongs to, and only a mirror writes into a pool without files.
func (s *survey) startsToMerge(c *guestCopy) bool {
	if len(c.merges) > 0 && c.domain.hasMemory() && !s.dropsMemory(c) {
		return !c.domain.isActive()
	}
	for i := range c.merges {
		if !c.in.PoolOf(c.in.Disks[i]).Traits().Files {
			return true
		}
	}
	return false
}

// mergeDisks carries out the merges of a copy, and records the new disks.
func (s *survey) mergeDisks(ctx context.Context, c *guestCopy, targets map[int]state.Disk) error {
	in, err := s.recorded()
	if err == nil && s.startsToMerge(c) {
		err = s.repair.Start(ctx)
	}
	if err != nil {
		return err
	}
	command := &state.Resolve{
		Generation: in.Generation, Kept: *in, Litter: s.mergedFiles(c), Why: "the kept files were copied into new disks",
	}
	command.Kept.Generation, command.Kept.Disks = in.Generation+1, slices.Clone(in.Disks)
	for _, i := range slices.Sorted(maps.Keys(targets)) {
		if err := s.mergeDisk(ctx, in, c.merges[i].Path, targets[i]); err != nil {
			return fmt.Errorf("copy %s: %w", c.merges[i].Path, err)
		}
		command.Kept.Disks[i] = targets[i]
	}
	return commit.One(ctx, s.Record, state.Command{Resolve: command})
}

// mergeDisk copies a file of the domain into a new disk, and gives the domain that disk. A running guest keeps running.
func (s *survey) mergeDisk(ctx context.Context, in *state.Instance, file string, to state.Disk) error {
	h, err := s.repair.Claim(ctx, in.Host)
	if err != nil {
		return err
	}
	if err := s.repair.CreateEmpty(ctx, to); err != nil {
		return err
	}
	d, err := s.readDomain(ctx, in.Host)
	if err != nil {
		return err
	}
	mirror, unreported := hypervisor.Mirror{From: file, To: to.Path, Format: to.Format}, func(hypervisor.JobProgress) {}
	if d.isActive() {
		err = h.MirrorDisk(ctx, in.UUID, mirror, unreported)
	} else {
		_, err = h.CopyDisk(ctx, in.UUID, file, to.Path, 0, unreported)
	}
	if err == nil { // The copy may have taken hours.
		_, err = s.repair.Claim(ctx, in.Host)
	}
	if err == nil && d.isActive() {
		err = h.PivotDisk(ctx, in.UUID, mirror)
	}
	if err != nil {
		return err
	}
	if now, err := s.readDomain(ctx, in.Host); err != nil {
		return err
	} else if now.hasMemory() && slices.Contains(now.Disks, file) {
		return errors.New("the guest was started on it meanwhile")
	}
	return h.RepointDisks(ctx, in.UUID, []hypervisor.DiskRename{{From: file, To: to.Path, Format: to.Format}})
}
