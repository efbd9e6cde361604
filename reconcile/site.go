package reconcile

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/internal/reach"
	"github.com/novaplan/novaplan/spec"
)

// RunSite follows an outage of the site until ctx ends. The drift controller must run too, to start the guests.
func (c *Controller) RunSite(ctx context.Context) error { return c.site.Run(ctx) }

// ShutDownSite shuts the guests of all stacks down, and holds them off.
func (c *Controller) ShutDownSite(ctx context.Context, req planner.SiteShutdown) (planner.SiteResult, error) {
	if err := c.checkLeader(); err != nil {
		return planner.SiteResult{}, err
	}
	defer c.hosts.Hold()()
	return c.site.Shutdown(ctx, req)
}

// ReleaseSite is the first step of StartSite. It only ends the hold.
func (c *Controller) ReleaseSite(ctx context.Context, by string) error {
	return c.site.Release(ctx, by)
}

// StartSite ends the hold, and waits for the starts that are possible now. [Controller.Run] must run concurrently.
func (c *Controller) StartSite(ctx context.Context, by string) (result planner.SiteResult, err error) {
	was := c.rec.State().Site
	if err := c.checkLeader(); err != nil || was == nil {
		return result, err
	}
	defer c.hosts.Hold()()
	if err := c.site.Release(ctx, by); err != nil {
		return result, err
	}
	why, err := c.approveSiteStarts(ctx, by)
	if err != nil {
		return result, err
	}
	var ids []string
	for op := range c.rec.State().Open() {
		if in := c.instanceOf(op); in != nil && was.Restarts(in.UUID) && !op.Background() {
			ids = append(ids, op.ID)
		}
	}
	if err := c.AwaitOperations(ctx, ids); err != nil {
		return result, err
	}
	if c.rec.State().Site.Holds() {
		return result, &state.Refusal{Code: state.WrongPhase, Message: "the site was shut down again meanwhile"}
	}
	off, err := c.site.NoteReturns(ctx)
	result.Guests = len(was.Guests) - len(off)
	for _, in := range off {
		result.Problems = append(result.Problems,
			state.SiteProblem{Address: in.Address, Outcome: state.SiteWaiting, Detail: why(in)})
	}
	return result, err
}

// approveSiteStarts approves the starts of guests that the shutdown has stopped, and nothing else. It returns a
// function that says why a guest is still off afterwards.
func (c *Controller) approveSiteStarts(ctx context.Context, by string) (func(*state.Instance) string, error) {
	c.approving.Lock()
	defer c.approving.Unlock()
	opts := plan.Options{Unasked: true, Leave: drift.Unrepaired(c.rec.State().Settings)}
	whole, seen, st, err := c.computePlan(ctx, forPlan, nil, opts)
	if err != nil {
		return nil, err
	}
	p := &plan.Plan{Base: whole.Base, Digest: whole.Digest, Errors: whole.Errors}
	early, omitted, tried := drift.EarlyStarts(st, seen, whole), map[string]bool{}, map[spec.Address]bool{}
	for _, op := range whole.Operations {
		omitted[op.ID] = op.Reason.Code != plan.ReasonSiteStart && op.Action != state.Barrier ||
			early[op.Instance] != nil || slices.ContainsFunc(op.After, func(id string) bool { return omitted[id] })
		if !omitted[op.ID] {
			p.Operations, tried[op.Instance] = append(p.Operations, op), true
		}
	}
	a := planner.Approval{
		Options: opts, Base: p.Base, Digest: p.Digest, By: by, Origin: "site",
		Request: "site-" + uuid.NewString(),
	}
	_, err = c.approveLocked(ctx, a, st, func() (*plan.Plan, *observed.Fleet, state.State, error) {
		return p, seen, st, nil
	})
	return func(in *state.Instance) string {
		switch h := seen.Hosts[in.Host]; {
		case h == nil || !h.Reachable:
			return reach.HostName(st, in.Host) + " doesn't answer"
		case early[in.Address] != nil:
			return fmt.Sprintf("it waits for %s; %s", early[in.Address].Address, cmp.Or(
				planner.Objection(st, in, plan.AskStart), advise.Command("start %s", in.Address)+" starts it now"))
		case tried[in.Address]:
			return "its start failed; " + advise.Command("history %s", in.Address) + " says why"
		}
		return "it can't start yet; `novaplan plan` says why"
	}, err
}

// Servers returns the cluster's voters and where they run.
func (c *Controller) Servers(ctx context.Context) plan.Servers {
	if c.opts.Cluster == nil {
		return nil
	}
	return c.opts.Cluster.Servers(ctx)
}
