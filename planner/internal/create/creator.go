package create

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/port"
	"github.com/novaplan/novaplan/planner/internal/schedule"
	"github.com/novaplan/novaplan/planner/internal/survey"
	"github.com/novaplan/novaplan/planner/internal/volume"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Creator plans create operations.
type Creator struct {
	given   *input.Given
	holds   input.Holds
	hosts   *fleet.Hosts
	locator *survey.Locator
	picker  *schedule.Picker
	future  *placement.Fleet
	volumes *volume.Ledger
	draft   *draft.Draft
	ports   *port.Allocator

	// rejected caches the explanations for requests that fit nowhere. Creating only takes room, so they stay valid.
	rejected placement.Rejected
	machines map[machineKey]string // the results of chooseMachine
	chosen   map[spec.Address]int  // the results of searchHosts

	returning []*spec.Instance                // those that Admit has found in the trash
	revivals  map[spec.Address]*input.Revival // those that it has found in the backups of a lost fleet
}

// New returns a creator that adds its jobs to out and puts their instances into future.
func New(
	given *input.Given, holds input.Holds, hosts *fleet.Hosts, locator *survey.Locator, picker *schedule.Picker,
	future *placement.Fleet, volumes *volume.Ledger, out *draft.Draft,
) *Creator {
	return &Creator{
		given: given, holds: holds, hosts: hosts, locator: locator, picker: picker, future: future,
		volumes: volumes, draft: out,
		ports: port.NewAllocator(given, out), machines: map[machineKey]string{}, chosen: map[spec.Address]int{},
		revivals: map[spec.Address]*input.Revival{},
	}
}

// Admit returns the candidates that may be created, and reports those that may not. It plans requested undeletes at
// once, and keeps for Place those that return from the trash unasked.
func (c *Creator) Admit(candidates []*spec.Instance) (admitted []*spec.Instance) {
	admitted = make([]*spec.Instance, 0, len(candidates))
	guard.CheckFresh(c.given, c.draft)
	c.volumes.Return() // They decide where their instances can go.
	for _, in := range candidates {
		if ask := c.given.AskFor(in.Address); ask != nil {
			if ask.Action == plan.AskUndelete {
				c.undelete(in)
			}
			continue
		}
		switch {
		case c.holds.Has(in.Address):
		case c.returns(in):
			c.admitReturn(in)
		case c.given.Options.RestoreAll != nil,
			c.mayCreate(in) && !guard.RefuseBlank(c.given, c.draft, in.Address, in.Source):
			admitted = append(admitted, in)
		}
	}
	if c.given.Options.RestoreAll != nil {
		return c.admitRevivals(admitted)
	}
	return admitted
}

// mayCreate reports whether a block can be built and exists nowhere yet, and adds an error if not.
func (c *Creator) mayCreate(in *spec.Instance) bool {
	return guard.CheckCreatable(c.given, c.draft, in) &&
		!c.locator.RefuseStampedDuplicate(in) && !c.locator.RefusePossibleDuplicate(in)
}

// Place chooses a host for each instance, those that have disks first, and plans to create it there.
func (c *Creator) Place(unshelving []*fleet.Instance, admitted []*spec.Instance, makeRoom RoomMaker) {
	release := c.holdRoomOfEnding()
	defer release()
	c.placeReturning(makeRoom)
	c.searchHosts(c.newRequests(unshelving, admitted), makeRoom, "")
	c.rejected = placement.Rejected{} // Moves and terminations have made room since Admit.
	for _, inst := range unshelving {
		c.unshelve(inst)
	}
	if len(admitted) == 0 {
		return
	}
	if len(c.given.Spec.Hosts) == 0 {
		c.draft.Fail(plan.Message{
			Code:    plan.CodeEmptyFleet,
			Summary: fmt.Sprintf("there is no host for %s", phrase.Count(len(admitted), "instance", "instances")),
			Detail:  []string{"Add a host block, for example: host \"kvm1\" { uri = \"qemu+ssh://root@kvm1/system\" }"},
		})
	}
	for _, in := range orderByHints(admitted) {
		c.placeNew(in)
	}
}

// orderByHints moves instances behind those that their same_host and different_host name, and keeps spec order
// otherwise. A hint can only be honoured once its subject has a host.
func orderByHints(creates []*spec.Instance) []*spec.Instance {
	pending := map[spec.Address]*spec.Instance{}
	for _, in := range creates {
		if len(in.SameHost) > 0 || len(in.DifferentHost) > 0 {
			for _, other := range creates {
				pending[other.Address] = other
			}
			break
		}
	}
	if len(pending) == 0 {
		return creates
	}
	ordered := make([]*spec.Instance, 0, len(creates))
	var visit func(in *spec.Instance)
	visit = func(in *spec.Instance) {
		if pending[in.Address] == nil {
			return
		}
		delete(pending, in.Address)
		for _, hint := range [][]spec.Address{in.SameHost, in.DifferentHost} {
			for _, a := range hint {
				if other := pending[a]; other != nil {
					visit(other)
				}
			}
		}
		ordered = append(ordered, in)
	}
	for _, in := range creates {
		visit(in)
	}
	return ordered
}

func (c *Creator) placeNew(in *spec.Instance) {
	q := c.createRequest(in)
	at := c.choose(q)
	if at < 0 {
		c.reportUnplaced(in, q)
		return
	}
	h := c.hosts.All[at]
	// A tenant must not end the fleet's stop by booting the guest's disks under another name, or by replacing the guest.
	stop := c.given.State.StopOnSystemOf(in)
	if last := c.given.Undeletable(in.Address); last != nil && last.Was.StopBindsTenant() {
		stop = last.Was.RecordedStop
	}
	if stop != nil {
		in = asStopped(in)
	}
	build, after, ok := c.buildInstance(in, q, h)
	if !ok {
		return
	}
	build.RecordedStop = stop
	explained := c.picker.ExplainChoice(q, at)
	c.future.Put(at, q.Occupant())
	j := c.planCreate(in, build, h, after, explained)
	if r := c.revivals[in.Address]; r != nil {
		fillFromBackup(j, r)
	}
	guard.WarnOfBlank(c.given, c.draft, in.Address, in.Source)
}

// reportUnplaced reports that an instance fits on no host, and why.
func (c *Creator) reportUnplaced(in *spec.Instance, q *placement.Request) {
	p := c.picker.ExplainRejection(&c.rejected, q)
	reason := state.Reason{Code: plan.CodeNoValidHost, Message: schedule.Summarize(p)}
	c.draft.AddUnplaced(plan.Unplaced{Address: in.Address, Reason: reason, Placement: p, Source: in.Source})
}
