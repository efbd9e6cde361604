package create

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/images"
	"github.com/novaplan/novaplan/planner/internal/port"
	"github.com/novaplan/novaplan/spec"
)

// unshelve chooses a host for a shelved instance and plans to create it there from its images.
func (c *Creator) unshelve(inst *fleet.Instance) {
	in, s := inst.Want, inst.Shelved
	if port.RefuseLargeFilters(c.given, c.draft, in) || guard.RefuseOtherBootDisk(c.draft, in, &s.Instance) {
		return
	}
	q := c.unshelveRequest(inst)
	at := c.choose(q)
	if at < 0 {
		c.reportUnplaced(in, q)
		return
	}
	h, b := c.hosts.All[at], s.Instance
	volumes, after, ok := c.volumes.AttachAtBoot(in, h)
	if !ok || !c.locator.CheckNameFree(in.Address, in.Source, b.Domain, h) {
		return
	}
	b.Host, b.Disks, b.Stopped = h.Address(), volumes, in.State == spec.Stopped
	b.BootImage = c.volumes.BootImage(in)
	b.TrashRetention, b.ShutdownTimeout, b.MovesDespite = in.TrashRetention, in.ShutdownTimeout, in.MovesDespite()
	port.ReapplySecurity(c.given, in, &b)
	c.future.Put(at, q.Occupant())
	j := c.planCreate(in, &b, h, after, nil)
	j.Op.Kind, j.Op.Reason = state.Unshelve, draft.StateReason(in.State)
	j.Change.Kind, j.Change.Reason = j.Op.Kind, j.Op.Reason
	recorded, _ := c.given.State.Shelved.Get(string(in.Address))
	j.Op.FromReplica = s.Host != recorded.Host
	origin := []string{"from its images", "shelved " + phrase.Time(s.At)}
	if len(s.Images) == 0 {
		origin = origin[1:]
	}
	if !s.InReach(h.Address()) {
		origin = append(origin, "copied from "+fleet.DescribePool(s.Pool, c.hosts.Get(s.Host)))
	}
	j.Change.Details = append(origin, j.Change.Details...)
	if len(images.Diff(c.given, inst)) > 0 || b.Flavor != in.Flavor || !port.IsWired(c.given, in, &b) ||
		fleet.FlavorSize(c.given, inst) != b.Nominal() {
		j.Change.Details = append(j.Change.Details,
			"as it was: what changed in its block meanwhile is for the next apply")
	}
}
