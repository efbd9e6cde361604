package create

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/port"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// undelete restores a terminated instance that a command names. Any failure blocks the plan, because with the block in
// force the next apply may create an empty instance in its place.
func (c *Creator) undelete(in *spec.Instance) {
	earlier := len(c.draft.Errors)
	trash := c.given.Undeletable(in.Address)
	switch {
	case trash != nil:
		if !c.refuseUndelete(in, trash) && c.planUndelete(in, trash) {
			return
		}
	case c.given.AskFor(in.Address).Instance != in.Address:
		return // The command names the whole block, and restores those elements that are in the trash.
	default:
		guard.ReportNotInTrash(c.given, c.draft, in.Address)
	}
	for i := range c.draft.Errors[earlier:] {
		c.draft.Errors[earlier+i].Blocks = true
	}
	if len(c.draft.Errors) == earlier {
		c.draft.Fail(plan.Message{Code: plan.CodeNotInTrash, Address: in.Address, Source: in.Source, Blocks: true,
			Summary: fmt.Sprintf("%s can't be undeleted now; its disks stay in the trash", in.Address),
			Detail:  c.describeNoHost(in.Address)})
	}
}

// describeNoHost gives the reason and the ways out if an instance in the trash has just found no host.
func (c *Creator) describeNoHost(a spec.Address) []string {
	all := c.draft.Unplaced
	if len(all) == 0 || all[len(all)-1].Address != a {
		return nil
	}
	return []string{fmt.Sprintf("No host takes it, and %s says why. If other guests are in its way, migrate them.",
		advise.Command("explain %s", a))}
}

// refuseUndelete refuses to undelete an instance that may exist already, or whose block has another boot disk.
func (c *Creator) refuseUndelete(in *spec.Instance, trash *state.Trash) bool {
	return guard.RefuseDoubted(c.draft, trash, in.Source) || c.locator.RefuseStampedDuplicate(in) ||
		c.locator.RefusePossibleDuplicate(in) || guard.RefuseOtherBootDisk(c.draft, in, trash.Was)
}

// undeleteRequest returns what an instance asks of a host as it was when it went to the trash.
func (c *Creator) undeleteRequest(in *spec.Instance, trash *state.Trash) *placement.Request {
	q := c.picker.Request(in)
	q.Size, q.Pool, q.Returns = trash.Was.Size, trash.Pool, true
	c.picker.AskForMachine(q, trash.Was)
	q.Existing = true
	q.Demand = placement.NewDemand(trash.Was.Assignment.Asked(), nil, nil)
	q.Filtered = port.WantsFilters(c.given, in, trash.Was)
	keepsTPM := !trash.Was.TPM().IsZero() && !in.GivesUpTPM() && !c.given.State.FirmwareOf(trash.UUID).IsFinal()
	if !trash.Pool.Shared || trash.Was.Found != nil || keepsTPM { // These may have left more than disks there.
		q.Host = trash.Host
	}
	askForFormerHost(q, in, trash.Was)
	if !c.given.MayReturn() && !trash.Was.IsVolumeBacked() { // It gets its volumes from the next apply.
		q.Volumes = slices.DeleteFunc(q.Volumes, func(v placement.Volume) bool { return isElsewhere(v, q) })
	}
	return q
}

// isElsewhere reports whether a local volume is on another host than the one that a request is bound to.
func isElsewhere(v placement.Volume, q *placement.Request) bool {
	return q.Host != "" && v.Host != "" && v.Host != q.Host
}

// planUndelete plans to create an instance on its disks from the trash, and reports whether it could.
func (c *Creator) planUndelete(in *spec.Instance, trash *state.Trash) bool {
	reason, unasked := guard.ReturnReason(in.Source), c.given.MayReturn()
	if !unasked {
		reason = draft.AskReason(&plan.Ask{Action: plan.AskUndelete})
		if c.volumes.UndeleteAttached(in); !c.volumes.CheckBootVolumeLeft(in) {
			return false
		}
	}
	q := c.undeleteRequest(in, trash)
	at := c.choose(q)
	if at < 0 {
		c.reportUnplaced(in, q)
		return false
	}
	b := *trash.Was
	if b.RecordedStop != nil {
		in = asStopped(in)
	}
	b.Host, b.Disks, b.Stopped = c.hosts.All[at].Address(), trash.Disks, in.State == spec.Stopped
	b.Stopped = b.Stopped || unasked && in.State == spec.Shelved
	b.TrashRetention, b.ShutdownTimeout, b.MovesDespite = in.TrashRetention, in.ShutdownTimeout, in.MovesDespite()
	if !c.locator.CheckNameFree(in.Address, in.Source, b.Domain, c.hosts.All[at]) ||
		port.RefuseLargeFilters(c.given, c.draft, in) || !c.ports.Reassign(in, &b) {
		return false
	}
	var after []*draft.Job
	if b.IsVolumeBacked() || unasked { // After a command, others get their volumes from the next apply.
		volumes, jobs, ok := c.volumes.AttachAtBoot(in, c.hosts.All[at])
		if !ok {
			return false
		}
		b.Disks, b.BootImage, after = slices.Concat(b.Disks, volumes), c.volumes.BootImage(in), jobs
	}
	port.ReapplySecurity(c.given, in, &b)
	guard.WarnAboutClones(c.given, c.hosts, c.draft, trash, in.Source)
	c.future.Put(at, q.Occupant())
	j := c.planCreate(in, &b, c.hosts.All[at], after, nil)
	j.Op.Kind, j.Op.Reason = state.Undelete, reason
	j.Change.Kind, j.Change.Reason = j.Op.Kind, j.Op.Reason
	j.Change.Details = append([]string{"from its own disks, terminated " + phrase.Time(trash.At)}, j.Change.Details...)
	if !port.IsWired(c.given, in, &b) {
		j.Change.Details = append(j.Change.Details, "the NICs of its block are for the next apply")
	}
	return true
}

// asStopped returns a block as a recorded stop overrules it.
func asStopped(in *spec.Instance) *spec.Instance {
	overruled := *in
	overruled.State = spec.Stopped
	return &overruled
}

// askForFormerHost brings an instance back to the host whose devices its block still gives it, unless that names
// a host.
func askForFormerHost(q *placement.Request, in *spec.Instance, was *state.Instance) {
	now := *was
	now.MovesDespite = in.MovesDespite()
	if q.Host == "" && fleet.Untied(&now, in).PatchObstacle() != nil {
		q.Host = was.Host
	}
}
