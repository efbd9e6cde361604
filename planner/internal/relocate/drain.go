package relocate

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/schedule"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// drainHosts moves the instances off draining hosts, and reports whether any moved. A host that cannot be emptied keeps
// all its instances, unless the options allow a partial result.
func (r *relocator) drainHosts() bool {
	progress := false
	for _, h := range r.hosts.All {
		leaving := r.todo.drains[h.Ordinal]
		if len(leaving) == 0 {
			continue
		}
		found, left := r.tryDrain(leaving)
		if len(left) > 0 && !r.given.Options.AllowPartial {
			r.undoMoves(found)
			continue
		}
		for _, m := range found {
			r.planMove(m, drainReason(h))
		}
		r.todo.drains[h.Ordinal] = left
		progress = progress || len(found) > 0
	}
	return progress
}

func drainReason(h *fleet.Host) state.Reason {
	return state.Reason{
		Code: plan.ReasonHostDrain, Message: fmt.Sprintf("host %s is draining%s", h.Name(), draft.At(h.Spec.ModeAt)),
	}
}

func (r *relocator) tryDrain(leaving []*fleet.Instance) (found []*move, left []*fleet.Instance) {
	for _, inst := range orderBySameHost(leaving) {
		if moved, ok := r.tryLeave(inst, left); ok {
			found = append(found, moved...)
		} else {
			left = append(left, inst)
		}
	}
	return found, left
}

// tryLeave moves an instance off a draining host in the future fleet, with its group if that moves as a whole. stuck
// lists the instances for which this has failed already.
func (r *relocator) tryLeave(inst *fleet.Instance, stuck []*fleet.Instance) ([]*move, bool) {
	if !r.movesWithGroup(inst) {
		m, _ := r.tryMove(inst)
		return []*move{m}, m != nil
	}
	if !r.future.On(inst.Address(), inst.Host.Ordinal) { // It has already moved with its group.
		return nil, true
	}
	if slices.ContainsFunc(stuck, func(other *fleet.Instance) bool { return r.groupOf[other] == r.groupOf[inst] }) {
		return nil, false
	}
	found := r.tryGroup(r.groupOf[inst], ignoreLocks)
	return found, found != nil
}

// orderBySameHost moves instances behind those that their same_host names, and keeps the order otherwise.
func orderBySameHost(leaving []*fleet.Instance) []*fleet.Instance {
	if !slices.ContainsFunc(leaving, func(inst *fleet.Instance) bool { return len(inst.Want.SameHost) > 0 }) {
		return leaving
	}
	pending := make(map[spec.Address]*fleet.Instance, len(leaving))
	for _, inst := range leaving {
		pending[inst.Address()] = inst
	}
	ordered := make([]*fleet.Instance, 0, len(leaving))
	var visit func(inst *fleet.Instance)
	visit = func(inst *fleet.Instance) {
		if pending[inst.Address()] == nil {
			return
		}
		delete(pending, inst.Address())
		for _, a := range inst.Want.SameHost {
			if other := pending[a]; other != nil {
				visit(other)
			}
		}
		ordered = append(ordered, inst)
	}
	for _, inst := range leaving {
		visit(inst)
	}
	return ordered
}

// reportFailedDrain reports, instance by instance, why a host cannot be emptied.
func (r *relocator) reportFailedDrain(h *fleet.Host, guests int) {
	var found []*move
	var left []*fleet.Instance
	var stuck []*plan.Unplaced
	for _, inst := range orderBySameHost(r.todo.drains[h.Ordinal]) {
		moved, ok := r.tryLeave(inst, left)
		if ok {
			found = append(found, moved...)
			continue
		}
		u := r.explainStuck(inst)
		left, stuck = append(left, inst), append(stuck, u)
		r.draft.AddUnplaced(*u)
	}
	defer r.undoMoves(found)
	m := plan.Message{Code: plan.CodeDrainRefused, Address: h.Address(), Source: h.Spec.ModeAt,
		Summary: fmt.Sprintf("%s can't be emptied: %d of %s elsewhere, %s",
			h.Name(), guests-len(stuck), phrase.Count(guests, "guest fits", "guests fit"),
			phrase.Count(len(stuck), "doesn't", "don't"))}
	for _, u := range stuck {
		m.Detail = append(m.Detail, fmt.Sprintf("%s  %s", u.Address, u.Reason.Message))
		if u.Placement == nil {
			continue
		}
		if n := u.Placement.Nearest; n != nil && n.Host != h.Address() {
			m.Detail = append(m.Detail, fmt.Sprintf("    nearest: %s, %s", n.Name, n.Message))
		}
	}
	failed := r.failures[h.Ordinal]
	if failed != nil && failed.Code == plan.CodeSearchLimit {
		m.Summary = fmt.Sprintf("%s is not emptied: %s", h.Name(), failed.Summary)
	} else if failed != nil && failed.advice == schedule.RoomGaveUp && r.given.MakesRoom() {
		m.Summary = fmt.Sprintf("%s is not emptied: no way to make room was found, but there may be one", h.Name())
	}
	m.Detail = append(m.Detail, failed.sentences()...)
	m.Detail = append(m.Detail, r.describeHolders(stuck)...)
	m.Detail = append(m.Detail, offerRoll(h, left)...)
	if r.given.Options.AllowPartial {
		m.Code = plan.CodeDrainPartial
		m.Detail = append(m.Detail, fmt.Sprintf("What fits elsewhere moves; %s stays draining.", h.Name()))
		r.draft.WarnUnreached(m)
		return
	}
	m.Detail = append(m.Detail,
		fmt.Sprintf("Nothing on %s will move. Make room, or change what the guests ask for.", h.Name()))
	if len(found) > 0 { // The command that shows this may have no such flag, or only suppose the drain.
		m.Detail = append(m.Detail, `With mode = "drain" in its block, `+advise.Command("apply -allow-partial")+
			" moves those that fit.")
	}
	r.draft.Fail(m)
}

// offerRoll says how to service a host that guests can't leave because they have its devices. Stopping them doesn't
// help a drain, which moves stopped guests too.
func offerRoll(h *fleet.Host, stuck []*fleet.Instance) []string {
	hasDevice := func(inst *fleet.Instance) bool { return len(inst.Want.Devices) > 0 || inst.Have.PatchObstacle() != nil }
	if !slices.ContainsFunc(stuck, hasDevice) {
		return nil
	}
	return []string{fmt.Sprintf("To service %s, %s moves the guests that can move, and stops the others meanwhile.",
		h.Name(), advise.Command("roll %s -stop-unmovable", h.Name()))}
}

// describeHolders names the tenants of stuck guests that a drain may not overrule.
func (r *relocator) describeHolders(stuck []*plan.Unplaced) (lines []string) {
	st, told := r.given.State, map[string]bool{"": true}
	for _, u := range stuck {
		if tenant := u.Address.Tenant(); !told[tenant] &&
			st.QuotaOf(tenant).Allows(spec.QuotaHoldHosts) {
			told[tenant] = true
			lines = append(lines, fmt.Sprintf("Stack %s has hold_hosts = true in its quota. "+
				"A drain overrules only the pins of stacks without that.", tenant))
		}
	}
	return lines
}

// explainStuck returns the reason why an instance finds no other host.
func (r *relocator) explainStuck(inst *fleet.Instance) *plan.Unplaced {
	if r.movesWithGroup(inst) {
		return r.explainStuckInGroup(inst, ignoreLocks)
	}
	_, u := r.tryMove(inst)
	return u
}
