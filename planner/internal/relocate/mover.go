package relocate

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/diff"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/schedule"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Mover moves guests that have no reason of their own to leave their hosts.
type Mover struct {
	relocator
	residents []*fleet.Instance // listed on first use
}

// NewMover returns a mover that adds its jobs to out and changes future.
func NewMover(
	given *input.Given, holds input.Holds, hosts *fleet.Hosts, picker *schedule.Picker, future *placement.Fleet,
	out *draft.Draft,
) *Mover {
	return &Mover{relocator: relocator{
		given: given, holds: holds, hosts: hosts, picker: picker, future: future, draft: out,
		groupOf: map[*fleet.Instance]*affinityGroup{},
	}}
}

// Residents returns the instances that the other methods take; see diff.Residents.
func (m *Mover) Residents() []*fleet.Instance {
	if m.residents == nil {
		m.residents = diff.Residents(m.given, m.holds, m.hosts)
		m.formGroups(slices.DeleteFunc(slices.Clone(m.residents), func(inst *fleet.Instance) bool {
			return inst.Want == nil || inst.Want.Group == ""
		}))
	}
	return m.residents
}

// Obstacle says why a Decidable resident can't leave its host whatever room there is, or returns "".
func (m *Mover) Obstacle(inst *fleet.Instance) string { return m.obstacle(inst).Message }

// IsFree reports whether a resident may be moved for the sake of others: it runs and can move live, nothing else
// happens to it, it isn't locked or pinned, and no other instance has to be with it.
func (m *Mover) IsFree(inst *fleet.Instance) bool {
	if !inst.Decidable || inst.Domain.Power != observed.PowerRunning || len(m.draft.JobsOf(inst.Address())) > 0 {
		return false
	}
	want := inst.Want
	if g := m.given.Index.Groups[want.Group]; g != nil && g.Policy == spec.Affinity ||
		want.Locked != "" || want.Host != "" || len(want.SameHost) > 0 || m.future.IsFollowed(want.Address) {
		return false
	}
	_, misplaced := m.picker.Misplaced(inst)
	return !misplaced && m.Obstacle(inst) == "" &&
		(len(want.Attach) == 0 || len(m.picker.MoveRequest(inst).Volumes) == len(m.picker.Carried(inst)))
}

// Request returns the request of a resident, with the footprint that it has on its host.
func (m *Mover) Request(inst *fleet.Instance) *placement.Request {
	q := m.picker.MoveRequest(inst)
	q.Volumes = m.picker.Carried(inst)
	return q
}

// Move plans to move a resident to a host.
func (m *Mover) Move(inst *fleet.Instance, to int, reason state.Reason) {
	m.future.Remove(inst.Host.Ordinal, m.occupant(inst))
	m.planMove(m.arrive(inst, m.Request(inst), to), reason)
}

// MakeRoom finds hosts for requests that don't fit as the fleet is, by moving residents aside. If the plan may do that,
// it plans their moves and returns the hosts. Otherwise it returns a sentence that says that it would help, or
// that the search gave up, if so.
func (m *Mover) MakeRoom(rs []*placement.Request) (hosts []int, advice string) {
	if !m.given.MakesRoom() && m.given.Options.Unasked || !m.future.HasRoomInTotal(rs) {
		return nil, ""
	}
	free, bystanders := m.bystanders()
	found := m.picker.Index.MakeRoom(rs, bystanders, m.picker.Budget())
	if found.CutShort {
		return nil, schedule.RoomGaveUp
	}
	if found.Outcome != placement.Found {
		return nil, ""
	}
	if len(found.Aside) > 0 && !m.given.MakesRoom() {
		return nil, AdviseRoom(found)
	}
	for _, a := range found.Aside {
		m.Move(free[a.Bystander], a.To, RoomReason(m.future, rs, bystanders, found, a))
	}
	return found.Hosts, ""
}

// bystanders lists the residents that may move aside.
func (m *Mover) bystanders() (free []*fleet.Instance, bystanders []placement.Bystander) {
	for _, inst := range m.Residents() {
		if m.future.Hosts[inst.Host.Ordinal].IsOpen() && m.IsFree(inst) {
			free = append(free, inst)
			bystanders = append(bystanders, placement.Bystander{Request: m.Request(inst), Host: inst.Host.Ordinal})
		}
	}
	return free, bystanders
}

// AdviseRoom tells the user of a solution that needs -make-room.
func AdviseRoom(found placement.Solution) string {
	return fmt.Sprintf("-make-room would help, with %s.",
		phrase.Count(len(found.Aside), "live move of another guest", "live moves of other guests"))
}

// RoomReason names the instances for which a bystander leaves its host.
func RoomReason(
	f *placement.Fleet, rs []*placement.Request, bystanders []placement.Bystander, found placement.Solution,
	a placement.Aside,
) state.Reason {
	b := bystanders[a.Bystander]
	var names []string
	note := func(to int, other spec.Address) {
		if tenant := b.Request.Instance.Tenant(); tenant != "" && tenant != other.Tenant() {
			other = "a guest of another stack"
		}
		if to == b.Host {
			names = append(names, string(other))
		}
	}
	for k, to := range found.Hosts {
		note(to, rs[k].Instance)
	}
	for _, other := range found.Aside {
		note(other.To, bystanders[other.Bystander].Request.Instance)
	}
	return state.Reason{Code: plan.ReasonMakeRoom,
		Message: fmt.Sprintf("makes room on %s for %s", f.Hosts[b.Host].Name, phrase.List(slices.Compact(names), 2))}
}
