package api

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

func (h *Handler) registerMaintenanceRoutes() {
	register(h, viewers(), huma.Operation{
		OperationID: "capacity", Method: http.MethodGet, Path: "/v1/capacity", Tags: []string{"look"},
		Summary: "How many more instances of each flavor fit, now and with any one host lost",
	}, h.countCapacity)
	register(h, viewers().orStale(), huma.Operation{
		OperationID: "roll", Method: http.MethodGet, Path: "/v1/roll", Tags: []string{"apply"},
		Summary: "The progress of rolling maintenance",
	}, blocking(h, h.getRoll))
	register(h, operators(), huma.Operation{
		OperationID: "advance-roll", Method: http.MethodPost, Path: "/v1/roll", Tags: []string{"apply"},
		Summary: "Take one step of rolling maintenance",
	}, h.advanceRoll)
}

type rollInput struct {
	ReadParams
	Command string `query:"command" enum:"runs,ended" doc:"from whoever drives the roll, every few seconds"`
}

func (h *Handler) getRoll(ctx context.Context, st state.State, req *rollInput) (wire.Roll, error) {
	if req.Command != "" && callOf(ctx).caller.Role.Includes(state.Operator) {
		command := attention.CommandRuns
		if req.Command == "ended" {
			command = attention.CommandEnded
		}
		h.rollWatch.Note(st, command)
	}
	return convert.FromRoll(planner.RollResult{Roll: st.Roll}), nil
}

type capacityInput struct {
	Pool   string `query:"pool" maxLength:"1024" doc:"name or address; without it the one that most instances are in"`
	Host   string `query:"host" maxLength:"1024" doc:"name or address; limits failover to it, and lists its guests"`
	Cached bool   `query:"cached" doc:"use the last observation of the hosts, if any"`
}

func (h *Handler) countCapacity(ctx context.Context, req *capacityInput) (*out[*wire.Capacity], error) {
	st, pool := h.Planner.State(), spec.Address("")
	if pools := st.Whole().Pools; req.Pool != "" {
		at := slices.IndexFunc(pools, func(p spec.Pool) bool {
			return p.Name == req.Pool || string(p.Address) == req.Pool
		})
		if at < 0 {
			return nil, &wire.Error{
				Code: wire.CodeNotFound, Message: fmt.Sprintf("the applied spec has no pool %q", req.Pool),
			}
		}
		pool = pools[at].Address
	}
	o := plan.FailoverOptions{Served: h.Identity.Command == "server", Servers: h.locateServers(ctx)}
	if hosts := st.Whole().Hosts; req.Host != "" {
		at := slices.IndexFunc(hosts, func(h spec.Host) bool {
			return h.Name == req.Host || string(h.Address) == req.Host
		})
		if at < 0 {
			return nil, &wire.Error{
				Code: wire.CodeNotFound, Message: fmt.Sprintf("the applied spec has no host %q", req.Host),
			}
		}
		o.Host = hosts[at].Address
	}
	err := callOf(ctx).reserved.GrowForPlan(ctx, st, nil, nil)
	seen := h.LastObservation()
	if err == nil && (seen == nil || !req.Cached || len(seen.Hosts) < len(st.Whole().Hosts)) {
		seen, err = h.Planner.Observe(ctx, nil)
	}
	if err != nil {
		return nil, err
	}
	c, failover := convert.FromCapacity(planner.CapacityOf(st, seen, pool)), planner.FailoverOf(st, seen, seen.At, o)
	c.Failover = convert.Each(failover, convert.FromFailover)
	if o.Host != "" {
		c.Failover[0].Guests = convert.Each(failover[0].Guests, convert.FromGuestFailover)
	}
	c.Warnings = append(c.Warnings, warnOfMajority(st, o.Servers)...)
	return respond(c)
}

func (h *Handler) advanceRoll(ctx context.Context, req *in[wire.RollRequest]) (*out[wire.Roll], error) {
	roller, ok := h.Executor.(RollingMaintenance)
	if !ok {
		return nil, h.readOnlyError()
	}
	body := &req.Body
	step := planner.RollRequest{
		Step: planner.RollStep(body.Step), Version: body.Version, By: callOf(ctx).actor(body.By), Hosts: body.Hosts,
		Digest: body.Digest, NoReboot: body.NoReboot, NoRebalance: body.NoRebalance,
	}
	var err error
	if body.Options != nil {
		step.Options, err = parsePlanOptions(*body.Options)
	}
	if err != nil {
		return nil, err
	}
	if step.Step == planner.RollBegin && (step.Options.Roll == nil || step.Options.IsWhatIf()) {
		return nil, &wire.Error{
			Code: wire.CodeInvalid, Message: "begin needs the options and the digest of a plan with waves",
		}
	}
	h.rollWatch.NoteStep(h.Planner.State())
	result, err := roller.AdvanceRoll(ctx, step)
	if err != nil {
		return nil, err
	}
	return respond(convert.FromRoll(result))
}
