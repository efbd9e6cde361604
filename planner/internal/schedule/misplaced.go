package schedule

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Misplaced reports whether an instance should leave its host for a reason of its own, and returns that reason.
func (pk *Picker) Misplaced(inst *fleet.Instance) (state.Reason, bool) {
	if inst.MoveAsk != nil {
		return draft.AskReason(inst.MoveAsk), true
	}
	if reason, wrong := pk.BreaksPinOrZone(inst); wrong {
		return reason, true
	}
	if reason, breaks := pk.BreaksHint(inst); breaks {
		return reason, true
	}
	return pk.breaksGroupPolicy(inst)
}

// BreaksPinOrZone reports whether an instance's block names another host or zone than the one it is in.
func (pk *Picker) BreaksPinOrZone(inst *fleet.Instance) (state.Reason, bool) {
	switch {
	case inst.Want.Host != "" && inst.Want.Host != inst.Have.Host:
		return state.Reason{
			Code:    plan.ReasonPinChanged,
			Message: fmt.Sprintf("pinned to %s%s", pk.given.HostName(inst.Want.Host), draft.At(inst.Want.Source)),
		}, true
	case inst.Want.Zone != "" && pk.given.Index.Zones[inst.Want.Zone] != nil &&
		pk.given.Index.Zones[inst.Want.Zone].Name != inst.Host.Zone:
		return state.Reason{Code: plan.ReasonZoneChanged, Message: fmt.Sprintf("wants zone %s, %s is in %s",
			pk.given.Index.Zones[inst.Want.Zone].Name, inst.Host.Name(), inst.Host.Zone)}, true
	}
	return state.Reason{}, false
}

// BreaksHint reports whether an instance shares its host with one that its different_host names, or with none that its
// same_host names. Instances without a host do not count, because they will be placed next to it.
func (pk *Picker) BreaksHint(inst *fleet.Instance) (state.Reason, bool) {
	here := inst.Host.Ordinal
	for _, a := range inst.Want.DifferentHost {
		if a != inst.Address() && pk.future.On(a, here) {
			return state.Reason{
				Code:    plan.ReasonHint,
				Message: fmt.Sprintf("wants not to be with %s, which is on %s too", a, inst.Host.Name()),
			}, true
		}
	}
	if len(inst.Want.SameHost) == 0 || pk.future.Accompanied(inst.Want.SameHost, here) {
		return state.Reason{}, false
	}
	for _, a := range inst.Want.SameHost {
		if at := pk.future.Places(a); len(at) > 0 {
			return state.Reason{
				Code:    plan.ReasonHint,
				Message: fmt.Sprintf("wants to be with %s, which is on %s", a, pk.hosts.All[at[0]].Name()),
			}, true
		}
	}
	return state.Reason{}, false
}

// breaksGroupPolicy reports whether an instance has to leave its host for its group's policy to hold.
func (pk *Picker) breaksGroupPolicy(inst *fleet.Instance) (state.Reason, bool) {
	g := pk.given.Index.Groups[inst.Want.Group]
	if g == nil {
		return state.Reason{}, false
	}
	switch g.Policy {
	case spec.AntiAffinity:
		if n, most := pk.future.Members(g.Address, inst.Host.Ordinal), max(1, g.MaxServerPerHost); n > most {
			return state.Reason{
				Code:    plan.ReasonGroupPolicy,
				Message: fmt.Sprintf("%s has %d of group %s, at most %d", inst.Host.Name(), n, g.Name, most),
			}, true
		}
	case spec.Affinity:
		hosts := pk.future.MemberHosts(g.Address)
		if len(hosts) == 2 && pk.future.Members(g.Address, inst.Host.Ordinal) == 1 {
			return state.Reason{
				Code:    plan.ReasonGroupPolicy,
				Message: fmt.Sprintf("the others of group %s are on another host", g.Name),
			}, true
		}
	}
	return state.Reason{}, false
}

// MoveObstacle returns the reason that ties an instance to its host for now, or the zero Reason.
func (pk *Picker) MoveObstacle(inst *fleet.Instance) state.Reason {
	if o := pk.given.VerdictOn(inst.Have).Obstacles.To(state.CanMove); o != nil {
		if inst.Have.PatchObstacle() != nil {
			return state.Reason{Code: plan.CodeHardware, Message: o.String()}
		}
		return state.Reason{Code: plan.CodeAdopted, Message: o.String()}
	}
	if inst.Want != nil && len(inst.Want.Devices) > 0 {
		return state.Reason{Code: plan.CodeHardware, Message: state.ObstacleOf(inst.Want.Devices[0]).String()}
	}
	if d := inst.Domain; d != nil && d.Power.Active() && len(d.Devices) > 0 {
		return state.Reason{Code: plan.CodeHardware,
			Message: fmt.Sprintf("can't move: it keeps %s until it is stopped or rebooted", d.Devices[0])}
	}
	if inst.Have.KeptSource() != nil && !inst.Have.Pool.Shared {
		return state.Reason{Code: plan.CodeUnconfirmed,
			Message: fmt.Sprintf("stays on %s: confirm or revert its last migration first", inst.Host.Name())}
	}
	if inst.Have.Kept != nil && !inst.Have.Pool.Shared {
		return state.Reason{Code: plan.CodeUnconfirmed,
			Message: fmt.Sprintf("stays on %s, which has its disks from before its last resize: "+
				"confirm or revert that first", inst.Host.Name())}
	}
	return rescueObstacle(inst)
}

// rescueObstacle returns the reason that keeps a rescued instance on its host, or the zero Reason.
func rescueObstacle(inst *fleet.Instance) state.Reason {
	if !inst.Have.Rescued() && inst.Want.State != spec.Rescued {
		return state.Reason{}
	}
	return state.Reason{Code: plan.CodeRescued,
		Message: fmt.Sprintf("is rescued, and stays on %s meanwhile: apply state = \"running\" first",
			inst.Host.Name())}
}
