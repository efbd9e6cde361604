package create

import (
	"cmp"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/schedule"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// RoomMaker moves other guests aside; see relocate.Mover.MakeRoom.
type RoomMaker func([]*placement.Request) (hosts []int, advice string)

// Requests returns the requests that Place will search hosts for, or nil if the plan doesn't search.
func (c *Creator) Requests(unshelving []*fleet.Instance, admitted []*spec.Instance) []*placement.Request {
	return append(c.returnRequests(orderByHints(c.returning)...), c.newRequests(unshelving, admitted)...)
}

// newRequests is Requests without the instances that return from the trash.
func (c *Creator) newRequests(unshelving []*fleet.Instance, admitted []*spec.Instance) (rs []*placement.Request) {
	if !c.given.Searches {
		return nil
	}
	for _, inst := range unshelving {
		rs = append(rs, c.unshelveRequest(inst))
	}
	for _, in := range orderByHints(admitted) {
		rs = append(rs, c.createRequest(in))
	}
	return rs
}

func (c *Creator) createRequest(in *spec.Instance) *placement.Request {
	q := c.picker.CreateRequest(in)
	q.Size.DiskMiB = cmp.Or(c.revivedRootMiB(in), q.Size.DiskMiB)
	q.Tried = c.given.Failures(in.Address, state.Create).Tried
	return q
}

func (c *Creator) unshelveRequest(inst *fleet.Instance) *placement.Request {
	q := c.picker.MoveRequest(inst)
	q.Volumes = c.volumes.Needs(inst.Want) // Unlike a migration, an unshelve takes no local volume along.
	q.Tried = c.given.Failures(inst.Address(), state.Create).Tried
	if was := &inst.Shelved.Instance; !was.TPM().IsZero() && !inst.Want.GivesUpTPM() &&
		!c.given.State.FirmwareOf(was.UUID).IsFinal() {
		q.Host = was.Host // Only that has the state of its TPM.
	}
	askForFormerHost(q, inst.Want, &inst.Shelved.Instance)
	return q
}

// searchHosts chooses hosts for all requests at once, except those that no host takes even alone. If it finds none, it
// says why, and the instances are placed one by one. It takes and returns the last advice about making room that
// was given for such requests, which it doesn't repeat.
func (c *Creator) searchHosts(rs []*placement.Request, makeRoom RoomMaker, told string) string {
	for len(rs) > 0 {
		found := c.picker.Search(rs)
		if advice := ""; found.Outcome != placement.Found && isRoomUnknown(told) {
			found.Hosts, advice = makeRoom(rs)
			if advice != "" && advice != told {
				c.draft.Warn(plan.Message{Code: schedule.CodeOfAdvice(advice), Address: rs[0].Instance,
					Summary: describeLack(rs[0]) + advice})
				told = advice
			}
		}
		for k, at := range found.Hosts {
			c.chosen[rs[k].Instance] = at
		}
		if found.Hosts != nil {
			break
		}
		if len(found.Homeless) == 0 || found.Outcome == placement.GaveUp {
			c.draft.Warn(c.picker.DescribeFailure(rs, found))
			break
		}
		for _, k := range found.Homeless {
			rs[k] = nil
		}
		rs = slices.DeleteFunc(rs, func(q *placement.Request) bool { return q == nil })
	}
	return told
}

// isRoomUnknown reports whether the advice so far names no way to make room.
func isRoomUnknown(told string) bool { return told == "" || told == schedule.RoomGaveUp }

// describeLack returns the sentence that precedes the advice about making room for requests like q.
func describeLack(q *placement.Request) string {
	if q.Returns {
		return "not every instance has room to come back from the trash. "
	}
	return "not every new instance has a host. "
}

// choose returns the host that the search has found for a request, or else the best one, or -1.
func (c *Creator) choose(q *placement.Request) int {
	at, searched := c.chosen[q.Instance]
	if !searched {
		return c.picker.Choose(q)
	}
	c.picker.NoteDecision(q, at)
	return at
}
