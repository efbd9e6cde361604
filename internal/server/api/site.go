package api

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
)

// Site is an optional interface of an Executor that shuts all guests down, starts them, and knows where servers run.
type Site interface {
	ShutDownSite(ctx context.Context, req planner.SiteShutdown) (planner.SiteResult, error)
	StartSite(ctx context.Context, by string) (planner.SiteResult, error)
	Servers(ctx context.Context) plan.Servers
}

func (h *Handler) registerSiteRoutes() {
	register(h, operators(), huma.Operation{
		OperationID: "shut-down-site", Method: http.MethodPost, Path: "/v1/site/shutdown", Tags: []string{"apply"},
		Summary: "Shut the guests of all stacks down within a deadline, and hold repairs and fencing",
	}, func(ctx context.Context, req *in[wire.SiteShutdownRequest]) (*out[wire.Site], error) {
		return h.switchSite(ctx, "shutdown", func(ctx context.Context, site Site) (planner.SiteResult, error) {
			return site.ShutDownSite(ctx, planner.SiteShutdown{
				Within: time.Duration(req.Body.Deadline) * time.Second, StayOff: req.Body.StayOff,
				By: callOf(ctx).actor(req.Body.By),
			})
		})
	})
	register(h, operators(), huma.Operation{
		OperationID: "start-site", Method: http.MethodPost, Path: "/v1/site/start", Tags: []string{"apply"},
		Summary: "End a shutdown of the site, and start the guests that it has stopped",
	}, func(ctx context.Context, req *in[wire.SiteStartRequest]) (*out[wire.Site], error) {
		return h.switchSite(ctx, "start", func(ctx context.Context, site Site) (planner.SiteResult, error) {
			return site.StartSite(ctx, callOf(ctx).actor(req.Body.By))
		})
	})
}

func (h *Handler) switchSite(
	ctx context.Context, verb string, act func(context.Context, Site) (planner.SiteResult, error),
) (*out[wire.Site], error) {
	site, ok := h.Executor.(Site)
	if !ok {
		return nil, h.readOnlyError()
	}
	h.audit(ctx, state.Note{Kind: "site", Message: verb + " requested"})
	result, err := act(context.WithoutCancel(ctx), site) // The caller's machine may be the first to lose power.
	if err != nil {
		return nil, err
	}
	answer := wire.Site{Stage: "up", Guests: result.Guests}
	if s := h.Planner.State().Site; s != nil {
		answer.Stage, answer.StayOff = string(s.Stage), s.StayOff
	}
	if verb == "shutdown" {
		answer.MayNotStart = listOneWayGuests(h.Planner.State())
	}
	for _, p := range result.Problems {
		answer.Problems = append(answer.Problems,
			wire.SiteProblem{Address: string(p.Address), Outcome: p.Outcome, Detail: p.Detail})
	}
	return respond(answer)
}

// listOneWayGuests names the adopted guests that may not come back. It goes by the record, as the hosts may be off.
func listOneWayGuests(st state.State) (all []string) {
	for _, in := range st.Instances.All() {
		isOpen := func(o state.Obstacle) bool { return !o.IsIgnoredBy(st.Desired.Index.Instances[in.Address]) }
		if slices.ContainsFunc(st.RecordedStartObstacles(in), isOpen) {
			all = append(all, string(in.Address))
		}
	}
	slices.Sort(all)
	return all
}

func (h *Handler) locateServers(ctx context.Context) plan.Servers {
	if site, ok := h.Executor.(Site); ok {
		return site.Servers(ctx)
	}
	return nil
}

// warnOfMajority names the hosts whose loss would cost the majority, whether they have guests or not.
func warnOfMajority(st state.State, servers plan.Servers) (all []wire.Message) {
	for _, h := range st.Whole().Hosts {
		if why := servers.DescribeLoss(servers.On(h.Address)); why != "" {
			all = append(all, wire.Message{Code: plan.CodeMajority, Address: string(h.Address),
				Summary: fmt.Sprintf("if %s died now, nothing could be fenced, repaired or applied: %s", h.Name, why)})
		}
	}
	return all
}
