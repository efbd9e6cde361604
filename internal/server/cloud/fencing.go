package cloud

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Fencer is the part of the leader's controller that deals with dead hosts.
type Fencer interface {
	api.Fencer
	// Evacuate plans and approves an evacuation.
	Evacuate(ctx context.Context, e plan.Evacuation, by string) (*plan.Plan, error)
}

// RequireFleetAdmin refuses a caller who may not cut a host's power. what completes "to ...".
func (v *View) RequireFleetAdmin(what string) error {
	if err := v.RequireAdmin(what); err != nil || v.Caller.Role.Includes(state.Admin) {
		return err
	}
	return Errorf(Forbidden, "Policy doesn't allow %s to %s: it has the role %s, and this needs admin.",
		v.Caller, what, v.Caller.Role)
}

// ForceDown fences a silent host. The caller's word counts as evidence only if no device could give any.
func (v *View) ForceDown(ctx context.Context, h *spec.Host) error {
	if v.State.ModeOf(h) == spec.ModeFenced {
		return nil
	}
	return v.switchHost(ctx, v.Fencer.Fence,
		planner.FenceRequest{Host: h.Address, IfSilent: true, ByHand: len(v.State.FenceDevices(h)) == 0})
}

// ForceUp switches a fenced host on. The host is up once it has been checked.
func (v *View) ForceUp(ctx context.Context, h *spec.Host) error {
	if modeInFolder(h) == spec.ModeFenced {
		return v.InFolder(h, "take back "+h.Name+`, whose mode is "fenced"`)
	}
	if stage := v.State.FencingOf(h).Stage; stage != state.HostFenced && stage != state.HostFencing {
		return nil
	}
	return v.switchHost(ctx, v.Fencer.Unfence, planner.FenceRequest{Host: h.Address, ByHand: h.Fence == nil})
}

// switchHost goes on if the client hangs up.
func (v *View) switchHost(
	ctx context.Context, act func(context.Context, planner.FenceRequest) error, req planner.FenceRequest,
) error {
	if err := v.RequireFleetAdmin("force a host down or up"); err != nil {
		return err
	}
	defer v.Refresh()
	req.By = v.Caller.String()
	err := act(context.WithoutCancel(ctx), req)
	if refused, ok := errors.AsType[*state.Refusal](err); ok {
		return Errorf(Conflict, "%s", Sentences(refused.Message))
	}
	return err
}

// Evacuate brings a server of a dead host back on another one, which host may name. It fences the dead host if needed.
// A lock is no obstacle, because Masakari locks each server first.
func (v *View) Evacuate(ctx context.Context, s *Server, host string) error {
	if err := v.RequireFleetAdmin("evacuate a server"); err != nil {
		return err
	}
	e := plan.Evacuation{Of: []spec.Address{s.Address}}
	if host != "" {
		to, err := v.HostNamed(host)
		if err != nil {
			return err
		}
		e.To = to.Address
	}
	if s.Host == nil || s.Have.Phase == state.Building {
		return wrongState(s, "evacuate", "vm_state", s.VMState())
	}
	err := v.evacuate(ctx, s, e)
	if v.Refresh(); err != nil && v.isEvacuated(s.Address, e.To) { // The fencing loop or another client was first.
		err = nil
	}
	if err != nil || !s.isMarked() {
		return err
	}
	return v.editServer(ctx, s.ID, func(s *Server) (state.Put, error) {
		p, err := v.PutOf(s)
		SetAttribute(&p, attrMarkedError, "")
		return p, err
	})
}

func (v *View) evacuate(ctx context.Context, s *Server, e plan.Evacuation) error {
	if e.To == s.Host.Address {
		return Errorf(Invalid, "The target host can't be the same one.")
	}
	if v.State.ModeOf(s.Host) != spec.ModeFenced {
		if err := v.fenceFor(ctx, s, e); err != nil {
			return err
		}
	}
	p, err := v.Fencer.Evacuate(context.WithoutCancel(ctx), e, v.Caller.String())
	if err != nil {
		return err
	}
	return refusalOfEvacuation(s, p)
}

// fenceFor fences a server's host by its devices, if it is silent and the server would then come back.
func (v *View) fenceFor(ctx context.Context, s *Server, e plan.Evacuation) error {
	h := s.Host
	inUse := func(why string) error {
		return Errorf(Invalid, "Compute service of %s is still in use. %s", h.Name, why)
	}
	p, seen, err := v.Controller.Plan(ctx, nil, plan.Options{Lose: []spec.Address{h.Address}, Evacuate: &e})
	switch {
	case err != nil:
		return err
	case seen.Hosts[h.Address].HasSpoken():
		return inUse(`To empty the host, write mode = "drain" in its block.`)
	case len(v.State.FenceDevices(h)) == 0:
		return inUse("It doesn't answer, but has no fence device to prove that it is off. Once you are sure of that, " +
			"force its service down.")
	}
	if err := refusalOfEvacuation(s, p); err != nil {
		return err
	}
	err = v.switchHost(ctx, v.Fencer.Fence, planner.FenceRequest{Host: h.Address, IfSilent: true})
	if refused, ok := errors.AsType[*Error](err); ok {
		return inUse("It could not be fenced: " + refused.Message)
	}
	return err
}

// refusalOfEvacuation returns why a plan leaves a server behind, or nil.
func refusalOfEvacuation(s *Server, p *plan.Plan) error {
	moves := slices.ContainsFunc(p.Changes, func(c plan.Change) bool { return c.Address == s.Address && c.To != "" })
	if moves && p.Blocked() == nil {
		return nil
	}
	if s.Have.HasLocalData() && cmp.Or(s.Block().OnHostLoss, spec.LossWait) == spec.LossWait {
		return Errorf(Conflict, "Instance %s has disks on %s, and waits for that host. An evacuation would discard "+
			"them, which only on_host_loss in a folder's spec allows.", s.ID, s.Host.Name).Because(WrongState)
	}
	return refusalOfPlan(&plan.Plan{
		Errors: p.Errors, Unplaced: p.Unplaced,
		Warnings: slices.DeleteFunc(slices.Clone(p.Warnings), func(m plan.Message) bool {
			return m.Address != s.Address && m.Address != s.Host.Address
		}),
	})
}

// isEvacuated reports whether an instance is being evacuated, or was just now and its new host answers.
// If to isn't "", only an evacuation to that host counts.
func (v *View) isEvacuated(a, to spec.Address) bool {
	in, exists := v.State.Instances.Get(string(a))
	for _, op := range v.State.Operations.All() {
		if !exists || op.Instance != a || !op.Kind.FromDead() || to != "" && op.To != to {
			continue
		}
		if !op.Phase.Final() || op.Phase == state.Done && op.To == in.Host && !v.isDown(in.Host) &&
			(v.isDown(op.From) || time.Since(op.Ended) < recentEnd) {
			return true
		}
	}
	return false
}

func (v *View) isDown(host spec.Address) bool {
	seen := v.Observed.Hosts[host]
	return seen != nil && !seen.Reachable || v.State.HostMode(host) == spec.ModeFenced
}

// HasLostHost reports whether a server's host is down, or the server has just left one that is.
func (v *View) HasLostHost(s *Server) bool {
	return s.Host != nil && (v.isDown(s.Host.Address) || v.isEvacuated(s.Address, ""))
}
