package snapshot

import (
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/volume"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// volumeCopier plans the snapshots of volumes, and the volumes that are filled from snapshots.
type volumeCopier struct {
	given   *input.Given
	holds   input.Holds
	hosts   *fleet.Hosts
	volumes *volume.Ledger
	out     *draft.Draft
}

// IsAboutVolume reports whether Volumes answers a one-off command.
func IsAboutVolume(ask *plan.Ask) bool {
	return ask.Instance.Kind() == "volume" &&
		slices.Contains([]plan.AskAction{plan.AskSnapshot, plan.AskBackup, plan.AskRestore, plan.AskRevert}, ask.Action)
}

// Volumes takes and restores snapshots of volumes, and gives new volumes their sources. The draft must already hold
// all other jobs on volumes.
func Volumes(given *input.Given, holds input.Holds, hosts *fleet.Hosts, volumes *volume.Ledger, out *draft.Draft) {
	c := &volumeCopier{given, holds, hosts, volumes, out}
	for i := range given.Options.Asks {
		if ask := &given.Options.Asks[i]; IsAboutVolume(ask) {
			c.answer(ask)
		}
	}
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
			await(v.Address, v.Source, findJob(c.out, state.CreateVolume, v.Address))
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

func (c *volumeCopier) answer(ask *plan.Ask) {
	var err error
	verb := "copied"
	if ask.Action == plan.AskRestore {
		verb, err = "restored", c.restore(ask)
	} else if ask.Action == plan.AskRevert {
		verb, err = "reverted", c.restore(ask)
	} else if ask.Action == plan.AskBackup {
		verb, err = "backed up", c.backUp(ask)
	} else if ask.AllDisks {
		err = errors.New("-all-disks goes with an instance")
	} else if address, ok := chooseAddress(c.given, c.out, ask.Instance.Tenant(), ask.Name, ask.Instance.Label()); ok {
		err = c.take(askedSnapshot(address, ask), draft.AskReason(ask))
	}
	if err != nil {
		c.out.Fail(plan.Message{Code: plan.CodeVolume, Address: ask.Instance, Blocks: true,
			Summary: fmt.Sprintf("%s can't be %s: %v", ask.Instance, verb, err)})
	}
}

// locate returns a volume that exists or is about to, and a host through which it can be read.
func (c *volumeCopier) locate(a spec.Address) (*state.Volume, spec.Address, error) {
	if create := findJob(c.out, state.CreateVolume, a); create != nil {
		return create.Op.Volume, create.Op.To, nil
	}
	v, ok := c.given.State.Volumes.Get(string(a))
	switch {
	case ok:
	case c.given.Index.Volumes[a] != nil:
		return nil, "", fmt.Errorf("%s isn't made yet", a)
	case slices.ContainsFunc(c.given.Spec.Volumes, func(v spec.Volume) bool { return v.Address.Block() == a }):
		return nil, "", fmt.Errorf("%s has count or for_each: name one of its elements", a)
	default:
		return nil, "", fmt.Errorf("there is no %s; `novaplan status` lists the volumes", a)
	}
	if in, attached := c.given.State.Instances.Get(string(v.Instance)); attached {
		if obstacle := in.Lacks(state.CanCopyDisks); obstacle != nil {
			return nil, "", fmt.Errorf("%s %s", in.Address, obstacle)
		}
		if !isCopyable(c.hosts, c.out, in) && in.Phase != state.Building {
			return nil, "", fmt.Errorf("%s has %s, and is frozen or out of reach", in.Address, a)
		}
		return v, in.Host, nil
	}
	h := c.volumes.AccessHost(v)
	if h == nil {
		return nil, "", fmt.Errorf("no host that has %s answers", a)
	}
	return v, h.Address(), nil
}

// take adds the job that takes a snapshot of a volume. The record keeps it apart from other work on the volume and on
// its instance.
func (c *volumeCopier) take(s *state.DiskSnapshot, reason state.Reason) error {
	v, host, err := c.locate(s.Volume)
	if err != nil {
		return err
	}
	j := &draft.Job{From: -1, To: -1, Op: state.Operation{
		Action: state.SnapshotOrBackup, Kind: state.OfDisks, From: host, Volume: v, Snapshot: s, Reason: reason,
	}}
	if create := findJob(c.out, state.CreateVolume, v.Address); create != nil {
		j.WaitFor(create)
	}
	of := "of " + string(s.Volume)
	if s.Temporary {
		of = "a temporary snapshot " + of + ", discarded after the copy"
	}
	c.out.Add(j, &plan.Change{
		Address: s.Address, Name: s.Address.Short(), Action: plan.ActSnapshotOrBackup, From: host, Reason: reason,
		Details: append([]string{of}, describeParts(plannedParts(c.given, c.out, j))...),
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
		source = &state.DiskSnapshot{Address: s.Address, AllDisks: true, Parts: plannedParts(c.given, c.out, taking)}
		j.WaitFor(taking)
	case !recorded:
		return fmt.Errorf("there is no %s; `novaplan snapshot list` shows what there is", s.Address)
	}
	part, err := source.Part(want.Disk)
	if err != nil {
		return fmt.Errorf("%w; choose one with disk", err)
	}
	return c.checkPart(source, part, j.Op.Volume)
}

// needs reports whether a job can only run after another.
func (c *volumeCopier) needs(j, other *draft.Job, seen map[*draft.Job]bool) bool {
	if j == other || j == nil || seen[j] {
		return j == other
	}
	seen[j] = true
	return c.needs(findJob(c.out, state.Create, j.Op.Instance), other, seen) ||
		slices.ContainsFunc(j.After, func(before *draft.Job) bool { return c.needs(before, other, seen) })
}

// checkPart fails unless a disk of a snapshot can be copied into a volume now.
func (c *volumeCopier) checkPart(s *state.DiskSnapshot, part state.SnapshotPart, into *state.Volume) error {
	if err := checkFits(part.Of, into); err != nil {
		return err
	}
	if h := c.hosts.Get(s.Host); s.Host != "" && !part.Pool.Shared && (h == nil || !h.Reachable) {
		return fmt.Errorf("%s is on %s, which doesn't answer", s.Address, c.given.HostName(s.Host))
	}
	return nil
}
