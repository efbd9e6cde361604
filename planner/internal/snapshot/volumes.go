package snapshot

import (
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/volume"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// volumeCopier plans the snapshots of volumes, and the volumes that are filled from snapshots.
type volumeCopier struct {
	given   *input.Given
	holds   input.Holds
	volumes *volume.Ledger
	out     *draft.Draft
}

// Volumes takes the declared snapshots of volumes, and gives new volumes their sources. The draft must already hold
// all other jobs on volumes.
func Volumes(given *input.Given, holds input.Holds, volumes *volume.Ledger, out *draft.Draft) {
	c := &volumeCopier{given, holds, volumes, out}
	for i := range given.Spec.Snapshots {
		b := &given.Spec.Snapshots[i]
		if b.Volume == "" || len(given.Options.Asks) > 0 || !isToBeTaken(given, holds, out, b) {
			continue
		}
		reason := state.Reason{Code: plan.ReasonSnapshot, Message: "its block is new"}
		if err := c.take(&state.DiskSnapshot{Address: b.Address, Volume: b.Volume}, reason); err != nil {
			out.Fail(plan.Message{Code: plan.CodeVolume, Address: b.Address, Source: b.Source,
				Summary: fmt.Sprintf("%s can't be made: %v", b.Address, err)})
		}
	}
	for _, j := range out.Jobs {
		if j.Approved || j.Op.Kind != state.FromSnapshot {
			continue
		}
		want := given.Index.Volumes[j.Op.Volume.Address]
		if err := c.fill(j, want); err != nil {
			j.Dropped = true
			out.Fail(plan.Message{Code: plan.CodeVolume, Address: want.Address, Source: want.Source,
				Summary: fmt.Sprintf("%s can't be made: %v", want.Address, err)})
			c.dropTemporary(j.Op.SourceSnapshot())
		}
	}
	for _, j := range out.Jobs {
		if j.Op.Action == state.DeleteVolume && !j.Approved {
			c.delayDeletion(j)
		}
	}
	refuseAsImage(given, out)
}

// dropTemporary drops the snapshot that would be taken for a clone that was refused.
func (c *volumeCopier) dropTemporary(s *state.DiskSnapshot) {
	if taking := c.out.SnapshotJob(s.Address); s.Temporary && taking != nil && !taking.Approved {
		taking.Dropped = true
	}
}

// delayDeletion makes the deletion of a volume wait for each of its clones and snapshots that the spec asks for. If one
// of them can't be made now, the volume stays.
func (c *volumeCopier) delayDeletion(deletion *draft.Job) {
	source := deletion.Op.Volume.Address
	await := func(heir spec.Address, at spec.Source, making *draft.Job) {
		switch {
		case making != nil && !making.Dropped:
			deletion.WaitFor(making)
		case !c.given.State.Exists(heir):
			deletion.Dropped = true
			warnKept(c.out, source, heir, at)
		}
	}
	for i := range c.given.Spec.Volumes {
		if v := &c.given.Spec.Volumes[i]; v.SourceVolume == source {
			await(v.Address, v.Source, c.out.FindJob(state.CreateVolume, v.Address))
		}
	}
	for i := range c.given.Spec.Snapshots {
		if s := &c.given.Spec.Snapshots[i]; s.Volume == source {
			await(s.Address, s.Source, c.out.SnapshotJob(s.Address))
		}
	}
}

// warnKept says why a volume or snapshot outlasts its block.
func warnKept(out *draft.Draft, source, heir spec.Address, at spec.Source) {
	out.Warn(plan.Message{Code: plan.CodeVolume, Address: source, Source: at,
		Summary: fmt.Sprintf("%s is kept until %s is made from it", source, heir),
		Detail:  []string{"The next apply after that moves it to the trash."}})
}

// take adds the job that takes a snapshot of a volume. The record keeps it apart from other work on the volume and on
// its instance.
func (c *volumeCopier) take(s *state.DiskSnapshot, reason state.Reason) error {
	v, host, err := c.volumes.Locate(s.Volume)
	if err != nil {
		return err
	}
	j := &draft.Job{From: -1, To: -1, Op: state.Operation{
		Action: state.SnapshotOrBackup, Kind: state.OfDisks, From: host, Volume: v, Snapshot: s, Reason: reason,
	}}
	if create := c.out.FindJob(state.CreateVolume, v.Address); create != nil {
		j.WaitFor(create)
	}
	of := "of " + string(s.Volume)
	if s.Temporary {
		of = "a temporary snapshot " + of + ", discarded after the copy"
	}
	c.out.Add(j, &plan.Change{
		Address: s.Address, Name: s.Address.Short(), Action: plan.ActSnapshotOrBackup, From: host, Reason: reason,
		Details: append([]string{of}, Choose(c.given, c.out, &j.Op)...),
	})
	return nil
}

// fill gives the job that creates a volume its snapshot. A clone gets a temporary one, so that the source's guest is
// busy only while that is taken, wherever the clone goes.
func (c *volumeCopier) fill(j *draft.Job, want *spec.Volume) error {
	s := &state.DiskSnapshot{Address: want.Snapshot, Volume: want.SourceVolume, Temporary: want.Snapshot == ""}
	j.Op.Backup = &state.BackupJob{Snapshot: s, Disk: want.Disk}
	switch source := want.CopyOf(); {
	case source.Tenant() != want.Address.Tenant():
		return fmt.Errorf("%s is not of its stack", source)
	case c.holds.Lists(source):
		return fmt.Errorf("this plan leaves out %s", source)
	case s.Temporary:
		s.Address = spec.NewAddress("snapshot", "clone-"+j.Op.Volume.UUID[:13]).In(source.Tenant())
		reason := state.Reason{Code: plan.ReasonSnapshot, Message: "temporary, for " + string(want.Address)}
		if c.holds.Lists(s.Address) {
			return fmt.Errorf("this plan leaves out the snapshot of %s", source)
		}
		if c.out.SnapshotJob(s.Address) != nil {
			return errors.New("an earlier copy for it is still under way: apply again afterwards")
		}
		if err := c.take(s, reason); err != nil {
			return err
		}
	}
	source, recorded := c.given.State.Snapshots.Get(string(s.Address))
	taking := c.out.SnapshotJob(s.Address)
	switch {
	case taking != nil && c.needs(taking, j, map[*draft.Job]bool{}):
		return fmt.Errorf("%s needs it first, which is a cycle: give one of them another source", want.CopyOf())
	case taking != nil:
		source = &state.DiskSnapshot{Address: s.Address, AllDisks: true, Parts: plannedParts(c.given, c.out, &taking.Op)}
		j.WaitFor(taking)
	case !recorded:
		return fmt.Errorf("there is no %s; `novaplan snapshot list` shows what there is", s.Address)
	}
	part, err := source.Part(want.Disk)
	if err != nil {
		return fmt.Errorf("%w; choose one with disk", err)
	}
	return c.volumes.CheckPart(source, part, j.Op.Volume)
}

// needs reports whether a job can only run after another.
func (c *volumeCopier) needs(j, other *draft.Job, seen map[*draft.Job]bool) bool {
	if j == other || j == nil || seen[j] {
		return j == other
	}
	seen[j] = true
	return c.needs(c.out.FindJob(state.Create, j.Op.Instance), other, seen) ||
		slices.ContainsFunc(j.After, func(before *draft.Job) bool { return c.needs(before, other, seen) })
}
