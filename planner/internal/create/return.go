package create

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/images"
	"github.com/novaplan/novaplan/planner/internal/port"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// returns reports whether a new block takes back a removal, so that its instance is undeleted without a command.
func (c *Creator) returns(in *spec.Instance) bool {
	last := c.given.Missed(in.Address)
	return last != nil && last.Was != nil && c.given.MayReturn() && !c.isAnother(in, last)
}

// isAnother reports whether a block describes a replacement of the instance that had its address: one with another
// name, another image or boot volume, or a smaller disk. The old disks could not serve it.
func (c *Creator) isAnother(in *spec.Instance, trash *state.Trash) bool {
	if in.Name != trash.Was.Name { // That is the name with which it was created.
		if old := c.given.SpecBefore(trash).Instances[in.Address]; old != nil && old.Name != in.Name {
			return true
		}
	}
	return c.needsOtherDisks(in, trash.Was)
}

// needsOtherDisks is isAnother without the name.
func (c *Creator) needsOtherDisks(in *spec.Instance, was *state.Instance) bool {
	flavor, boot := c.given.Index.Flavors[in.Flavor], in.BootVolume()
	return flavor == nil || was.Found != nil ||
		was.IsVolumeBacked() != (boot != "") || c.volumes.IsMadeAnew(boot) ||
		in.Image != was.Image && c.hasOtherImage(in, was) ||
		flavor.Disk > 0 && int64(flavor.Disk) < was.Size.DiskMiB && !in.Ignores("flavor")
}

func (c *Creator) hasOtherImage(in *spec.Instance, was *state.Instance) bool {
	return len(images.Diff(c.given, &fleet.Instance{Have: was, Want: in})) > 0
}

// admitReturn keeps an instance for placeReturning unless every host would refuse it, so that no guest moves aside in
// vain. Only a lack of IP addresses and a taken domain name are found later.
func (c *Creator) admitReturn(in *spec.Instance) {
	trash := c.given.Missed(in.Address)
	if c.refuseUndelete(in, trash) || port.RefuseLargeFilters(c.given, c.draft, in) ||
		c.ports.RefuseFormerNetworks(in, trash.Was) || !c.volumes.CheckAtBoot(in, nil) {
		guard.ReportNoReturn(c.draft, trash, in.Source)
		return
	}
	c.returning = append(c.returning, in)
}

// returnRequests is Requests for instances that return from the trash.
func (c *Creator) returnRequests(returning ...*spec.Instance) (rs []*placement.Request) {
	if !c.given.Searches {
		return nil
	}
	for _, in := range returning {
		rs = append(rs, c.undeleteRequest(in, c.given.Missed(in.Address)))
	}
	return rs
}

// maxLoneSearches limits the searches for single instances in placeReturning, since each looks at the whole fleet.
const maxLoneSearches = 16

// placeReturning plans the returns from the trash. If there is no room for all, it tries to make room for each alone,
// so that one without hope doesn't let the disks of the others expire.
func (c *Creator) placeReturning(makeRoom RoomMaker) {
	all := orderByHints(c.returning)
	told := c.searchHosts(c.returnRequests(all...), makeRoom, "")
	c.rejected = placement.Rejected{}
	var left []*spec.Instance
	for _, in := range all {
		if _, found := c.chosen[in.Address]; found {
			c.planReturn(in)
		} else {
			left = append(left, in)
		}
	}
	searches := 0
	for _, in := range left {
		if len(all) > 1 && isRoomUnknown(told) && searches < maxLoneSearches && c.isWorthSearch(in) {
			told = c.searchHosts(c.returnRequests(in), makeRoom, told)
			c.rejected = placement.Rejected{}
			searches++
		}
		c.planReturn(in)
	}
}

// isWorthSearch reports whether a returning instance has no host now, and a search for room might find it one.
func (c *Creator) isWorthSearch(in *spec.Instance) bool {
	if !c.given.Searches || c.picker.Budget().IsSpent() {
		return false
	}
	q := c.undeleteRequest(in, c.given.Missed(in.Address))
	return c.picker.Index.HasCandidates(q) && findVolumeElsewhere(q) == "" && c.picker.Index.Pick(q) < 0
}

// holdRoomOfEnding keeps new instances out of the room of those that a later plan must bring back to the same host.
// It returns a function that frees the room again.
func (c *Creator) holdRoomOfEnding() (release func()) {
	var held []*draft.Job
	for _, j := range c.draft.Jobs {
		if c.endsToReturn(j) {
			c.future.Put(j.From, withoutDisks(j.Occupant))
			held = append(held, j)
		}
	}
	return func() {
		for _, j := range held {
			c.future.Remove(j.From, withoutDisks(j.Occupant))
		}
	}
}

// endsToReturn reports whether a job terminates an instance with a local disk that a later plan will bring back.
// The job had begun when the block came back, or it would have been withdrawn.
func (c *Creator) endsToReturn(j *draft.Job) bool {
	if !j.Approved || j.Op.Action != state.Terminate || j.From < 0 || j.Op.Reason.Code == state.ReasonDestroy {
		return false
	}
	want := c.given.Index.Instances[j.Op.Instance]
	if want == nil || !c.given.MayReturn() || c.given.WantsEmpty(want.Address) {
		return false
	}
	in, ok := c.given.State.Instances.Get(string(j.Op.Instance))
	return ok && in.TrashRetention > 0 && !c.needsOtherDisks(want, in) &&
		slices.ContainsFunc(in.Disks, func(d state.Disk) bool { return d.Role != "config" && !in.PoolOf(d).Shared })
}

// withoutDisks returns an occupant whose disks take no room, because they are counted as trash.
func withoutDisks(o placement.Occupant) placement.Occupant {
	o.Size.DiskMiB, o.Size.EphemeralMiB, o.Size.SwapMiB, o.Size.RescueMiB, o.Size.KeptMiB = 0, 0, 0, 0, 0
	return o
}

// planReturn plans to undelete an instance whose block is back. If that fails, the rest of the plan stays valid,
// because the next plan tries again.
func (c *Creator) planReturn(in *spec.Instance) {
	trash := c.given.Missed(in.Address)
	if !c.planUndelete(in, trash) {
		c.reportNoReturn(in, trash)
		return
	}
	var more []string
	inst := &fleet.Instance{Have: trash.Was, Want: in}
	if c.hasOtherImage(in, trash.Was) || fleet.FlavorSize(c.given, inst) != trash.Was.Size {
		more = []string{"It has its former size and image at first. The next plan changes those."}
	}
	guard.WarnReturned(c.draft, in.Address, in.Source, more...)
}

// reportNoReturn reports a failed return, and names the way out if a local volume is no longer on the host of the
// instance's disks. Only a command lets a guest boot without its volumes, and only if it doesn't boot from one.
func (c *Creator) reportNoReturn(in *spec.Instance, trash *state.Trash) {
	volume := findVolumeElsewhere(c.undeleteRequest(in, trash))
	if volume == "" {
		c.draft.Fail(guard.DescribeNoReturn(trash, in.Source, c.describeNoHost(in.Address)...))
		return
	}
	remedy, advice := plan.RemedyUndelete,
		advise.Command("undelete %s", in.Address)+" boots the guest without volumes, and the next apply attaches them."
	if trash.Was.IsVolumeBacked() {
		remedy, advice = plan.RemedyFresh, "A new guest would boot from the same volume, with its data."
	}
	m := guard.DescribeNoReturn(trash, in.Source, fmt.Sprintf("%s is on another host. %s", volume, advice))
	m.Remedy.Kind = remedy
	c.draft.Fail(m)
}

// findVolumeElsewhere returns a local volume that is not on the host that a request is bound to, or "".
func findVolumeElsewhere(q *placement.Request) spec.Address {
	for _, v := range q.Volumes {
		if isElsewhere(v, q) {
			return v.Address
		}
	}
	return ""
}
