package diff

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/inplace"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/oneoff"
	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/planner/internal/schedule"
	"github.com/novaplan/novaplan/planner/internal/survey"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Result holds the instances by the work that they need. Lists are in spec order, and maps are by host ordinal.
type Result struct {
	New        []*spec.Instance  // are not in the record
	Unshelving []*fleet.Instance // are shelved and wanted back
	Removed    []*fleet.Instance // left the spec; in order of address, the shelved ones last
	Kept       []*fleet.Instance // stay in the spec and may get further jobs
	Grouped    []*fleet.Instance // exist and belong to a server group

	Moves   []*fleet.Instance         // must leave their host for a reason of their own
	Drains  map[int][]*fleet.Instance // are on a draining host
	Resizes []*fleet.Instance         // need another size
	Lost    []*fleet.Instance         // are on a fenced host and can be evacuated
	Rivals  []*fleet.Instance         // are lost too, or about to be, and are left to other plans

	stranded map[int][]*fleet.Instance // must wait for their fenced host to return
	alive    map[int][]*fleet.Instance // were observed running on a fenced host
}

// comparison is one run of Compare.
type comparison struct {
	given   *input.Given
	holds   input.Holds
	hosts   *fleet.Hosts
	locator *survey.Locator
	picker  *schedule.Picker
	updater *inplace.Updater
	draft   *draft.Draft
	result  *Result
}

// locate finds an instance's domain, and reports whether more may be decided about it.
func (c *comparison) locate(inst *fleet.Instance) bool {
	return c.locator.Locate(inst) && !guard.RefuseFormerDisk(c.given, c.draft, inst)
}

// Compare sorts the instances of the spec and the record into buckets, and has updater plan the in-place changes.
func Compare(
	given *input.Given, holds input.Holds, hosts *fleet.Hosts, locator *survey.Locator, picker *schedule.Picker,
	updater *inplace.Updater, out *draft.Draft,
) *Result {
	result := &Result{
		Kept:     make([]*fleet.Instance, 0, given.State.Instances.Len()),
		Drains:   map[int][]*fleet.Instance{},
		stranded: map[int][]*fleet.Instance{},
		alive:    map[int][]*fleet.Instance{},
	}
	c := &comparison{
		given: given, holds: holds, hosts: hosts, locator: locator, picker: picker, updater: updater, draft: out,
		result: result,
	}
	c.sortAll()
	c.findRivals()
	return result
}

func (c *comparison) sortAll() {
	paired, removed := c.pairWithSpec()
	for i := range c.given.Spec.Instances {
		in := &c.given.Spec.Instances[i]
		if inst := paired[i]; inst != nil {
			c.sortExisting(inst)
			if in.Group != "" {
				c.result.Grouped = append(c.result.Grouped, inst)
			}
		} else if c.given.Owns(in.Address) && len(c.draft.JobsOf(in.Address)) == 0 {
			c.sortHostless(in)
		}
	}
	c.withdrawRebuilds()
	// A one-off command never terminates anything; oneoff.Finish reports the mismatch.
	if len(c.given.Options.Asks) > 0 {
		return
	}
	for _, inst := range removed {
		switch {
		case !c.given.Owns(inst.Address()):
			c.reportUnmovable(inst)
		case inst.IsLostWithHost():
			c.result.stranded[inst.Host.Ordinal] = append(c.result.stranded[inst.Host.Ordinal], inst)
		default:
			c.result.Removed = append(c.result.Removed, inst)
		}
	}
}

// pairWithSpec returns the recorded instances that the spec still has, at the positions of their blocks, and the
// removed instances.
func (c *comparison) pairWithSpec() (paired, removed []*fleet.Instance) {
	paired, blocks := make([]*fleet.Instance, len(c.given.Spec.Instances)), c.given.Desired.NewInstanceFinder()
	all := make([]fleet.Instance, 0, c.given.State.Instances.Len())
	for _, in := range c.given.State.Instances.All() {
		all = append(all, fleet.Instance{Have: in, Host: c.hosts.Get(in.Host), Row: len(all)})
		inst := &all[len(all)-1]
		switch want, position := blocks.Find(in.Address); {
		case want != nil:
			if in.RecordedStop != nil {
				want = c.given.Index.Instances[in.Address]
			}
			inst.Want, paired[position] = want, inst
		case refs.IsMoved(c.given.Spec, in.Address):
			c.refuseFailedMove(inst)
		default:
			removed = append(removed, inst)
		}
	}
	if len(c.given.Index.Instances) < len(paired) { // An address is there twice.
		for i := range paired {
			_, position := blocks.Find(c.given.Spec.Instances[i].Address)
			paired[i] = paired[position]
		}
	}
	for _, s := range c.given.State.Shelved.All() {
		inst := &fleet.Instance{Have: &s.Instance, Shelved: s}
		switch {
		case c.given.Index.Instances[s.Instance.Address] != nil:
		case refs.IsMoved(c.given.Spec, s.Instance.Address):
			c.refuseFailedMove(inst)
		default:
			removed = append(removed, inst)
		}
	}
	return paired, removed
}

// refuseFailedMove reports an instance whose moved block the record could not follow.
func (c *comparison) refuseFailedMove(inst *fleet.Instance) {
	c.draft.Fail(plan.Message{Code: plan.CodeMovedTwice, Address: inst.Have.Address, Blocks: true,
		Summary: fmt.Sprintf("%s can't move to its new address: that is not in the spec, or another instance has it",
			inst.Have.Address),
		Detail: []string{"Nothing happens to it. Mend the `to` of its moved block, or remove the moved block."}})
}

// sortExisting decides what happens to an instance of the spec that has a host.
func (c *comparison) sortExisting(inst *fleet.Instance) {
	if !c.given.Owns(inst.Address()) {
		c.sortForeign(inst)
		return
	}
	if guard.RefuseOtherGuest(c.draft, inst) {
		return
	}
	if inst.IsLostWithHost() {
		c.sortFenced(inst)
		return
	}
	if !guard.CheckDecidable(c.given, c.holds, c.hosts, c.draft, inst) {
		oneoff.ReportUndecidable(c.given, c.holds, c.draft, inst)
		if inst.Host != nil && inst.Host.Reachable && inst.Have.Phase == state.Active && !c.holds.Has(inst.Address()) {
			c.updater.FollowSuperseded(inst)
		}
		return
	}
	if !c.locate(inst) {
		return
	}
	inst.Decidable = true
	c.draft.StampAgain(inst)
	if c.updater.NoteMissingNetwork(inst) {
		c.updater.ShowSettings(inst)
		c.keep(inst)
		return
	}
	if ask := c.given.AskFor(inst.Address()); ask != nil {
		oneoff.Answer(c.given, c.hosts, c.updater, c.draft, inst, ask)
		c.locator.CompleteRecovery(inst)
		c.updater.ReserveNewPools(inst)
		if inst.MoveAsk != nil {
			c.result.Moves = append(c.result.Moves, inst)
		}
		return
	}
	if c.updater.ExpireResize(inst) {
		return
	}
	if inst.Want.State == spec.Shelved {
		c.updater.Shelve(inst)
		return
	}
	c.updater.Update(inst)
	if inst.Resize != nil {
		c.result.Resizes = append(c.result.Resizes, inst)
	}
	c.keep(inst)
}

// keep puts an instance into Kept, and also into Drains or Moves if it must leave its host.
func (c *comparison) keep(inst *fleet.Instance) {
	c.result.Kept = append(c.result.Kept, inst)
	if inst.Host != nil && inst.Host.Mode() == spec.ModeDrain && !c.given.IsTenant() {
		c.result.Drains[inst.Host.Ordinal] = append(c.result.Drains[inst.Host.Ordinal], inst)
	} else if reason, misplaced := c.picker.Misplaced(inst); misplaced {
		inst.MoveReason = reason
		c.result.Moves = append(c.result.Moves, inst)
	}
}

// sortHostless sorts an instance of the spec that has neither a host nor an operation under way.
func (c *comparison) sortHostless(in *spec.Instance) {
	if s, ok := c.given.State.Shelved.Get(string(in.Address)); ok {
		c.sortShelved(c.given.Index.Instances[in.Address], s) // It may have a recorded stop.
	} else {
		c.result.New = append(c.result.New, in)
	}
}

// sortShelved puts a shelved instance into Unshelving if the spec wants it back and nothing prevents that.
func (c *comparison) sortShelved(in *spec.Instance, s *state.Shelved) {
	if ask := c.given.AskFor(in.Address); ask != nil {
		code := plan.CodeTransition
		if ask.Action == plan.AskStart || ask.Action == plan.AskStop {
			code = plan.CodeOtherState
		}
		c.draft.Fail(plan.Message{Code: code, Address: in.Address, Source: in.Source, Blocks: true,
			Summary: fmt.Sprintf("%s can't %s: it is shelved", in.Address, ask.Action),
			Detail:  []string{`Write state = "running" and apply that first.`}})
		return
	}
	if in.State == spec.Rescued {
		c.draft.Fail(plan.Message{Code: plan.CodeTransition, Address: in.Address, Source: in.Source,
			Summary: fmt.Sprintf("%s is shelved and can't become rescued from there", in.Address),
			Detail:  []string{`Apply state = "running" first.`}})
		return
	}
	if in.State == spec.Shelved || c.holds.Has(in.Address) || !guard.CheckCreatable(c.given, c.draft, in) ||
		c.locator.RefuseStampedDuplicate(in) || c.locator.RefusePossibleDuplicate(in) {
		return
	}
	inst := &fleet.Instance{Have: &s.Instance, Want: in, Shelved: s}
	if guard.RefuseLocked(c.draft, inst, in.Locked, "unshelve") {
		return
	}
	inst.Shelved = c.hosts.Readable(s)
	if inst.Shelved == nil {
		c.draft.Fail(plan.Message{Code: plan.CodeHostUnreachable, Address: in.Address, Source: in.Source,
			Summary: fmt.Sprintf("%s can't come back: its images are on %s, which can't be looked at",
				in.Address, fleet.DescribeHolders(c.given, s)),
			Detail: []string{"Bring back a host that has them, and apply again."}})
		return
	}
	c.result.Unshelving = append(c.result.Unshelving, inst)
}

// withdrawRebuilds takes back the rebuilds for a changed image in blocks where another change was refused; see
// guard.RefuseWithSibling.
func (c *comparison) withdrawRebuilds() {
	if len(c.draft.Errors) == 0 {
		return
	}
	withdrawn := c.draft.RemoveJobs(func(j *draft.Job) bool {
		return !j.Approved && j.Op.Action == state.RebuildOrRestore &&
			(j.Op.Reason.Code == plan.ReasonImageChanged || j.Op.Reason.Code == plan.ReasonUserData) &&
			c.draft.RefusedIn(j.Op.Instance.Block()) != ""
	})
	for _, j := range withdrawn {
		a := j.Op.Instance
		guard.ReportRefusedSibling(c.draft, a, "rebuilt", c.draft.RefusedIn(a.Block()))
	}
}
