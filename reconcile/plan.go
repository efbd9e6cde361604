package reconcile

import (
	"cmp"
	"context"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/extscheduler"
	"github.com/novaplan/novaplan/reconcile/observe/portability"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// Plan observes the hosts and computes the plan for desired, or for the applied spec if desired is nil. It writes
// nothing.
func (c *Controller) Plan(
	ctx context.Context, desired *spec.Spec, opts plan.Options,
) (*plan.Plan, *observed.Fleet, error) {
	plan, seen, _, err := c.computePlan(ctx, forPlan, desired, opts)
	return plan, seen, err
}

// computePlan is Plan, and also returns the state that it planned from: the record with desired applied. It refuses a
// spec that would leave the fleet empty, whatever its origin, unless opts.Destroy is set.
func (c *Controller) computePlan(
	ctx context.Context, why purpose, desired *spec.Spec, opts plan.Options,
) (*plan.Plan, *observed.Fleet, state.State, error) {
	opts.Tenant = cmp.Or(opts.Tenant, desired.TenantName())
	near, about := why, findNear(c.rec.State(), desired, opts)
	if desired == nil && planner.IsForFewServers(c.rec.State(), &opts) {
		near, about = forClients, slices.Clone(opts.About)
	}
	guests := guestsAmong(c.rec.State(), about)
	for tries := 0; len(about) > 0 && tries < 2; tries++ { // The second try reads the destination of a move too.
		p, seen, proposed, err := c.observeAndPlan(ctx, near, desired, opts, about)
		if err != nil || seen.Fresh == nil {
			return p, seen, proposed, err
		}
		if unread := unreadHosts(p, seen); len(unread) > 0 {
			about = append(about, unread...)
		} else if c.isNearEnough(ctx, guests, &opts, p, seen) {
			return p, seen, proposed, nil
		} else {
			break
		}
	}
	return c.observeAndPlan(ctx, why, desired, opts, nil)
}

// observeAndPlan is one try of computePlan, which is about some guests and hosts, or all if it names none.
func (c *Controller) observeAndPlan(
	ctx context.Context, why purpose, desired *spec.Spec, opts plan.Options, about []spec.Address,
) (*plan.Plan, *observed.Fleet, state.State, error) {
	if len(opts.Asks) > 0 || why == forClients {
		opts.About = about
	}
	trusted := ifOfTenant(desired, opts.Tenant)
	opts = c.withServers(ctx, c.withIgnoredDrift(opts))
	opts, err := c.withLoads(ctx, opts)
	if err != nil {
		return nil, nil, state.State{}, err
	}
	opts.Rehashed = c.rehashedForPlan(trusted)
	observation := c.startObserving(ctx, why, trusted, about)
	sizes := c.startSizeLookups(ctx, trusted, opts)
	propose := c.proposeAhead(desired, opts)
	seen, err := observation()
	images := sizes()
	if err != nil {
		return nil, nil, state.State{}, err
	}
	with := *seen // The observation is shared, so change a copy.
	with.Images = images
	seen = &with
	st := c.rec.State()
	if desired == nil && !opts.Destroy {
		return c.planAndRemember(ctx, st, seen, opts), seen, st, nil
	}
	proposed := propose(st)
	if err := planner.CheckNotEmpty(st, proposed.Part(opts.Tenant)); err != nil && !opts.Destroy {
		return nil, nil, proposed, err
	}
	plan := c.planAndRemember(ctx, proposed, seen, opts)
	if !opts.Destroy {
		c.checkImageSources(st, trusted, plan)
	}
	if !opts.Destroy && opts.Tenant == "" {
		c.fencer.ReviewPlan(ctx, st, proposed.Whole(), plan)
	}
	return plan, seen, proposed, nil
}

// FindGaps returns what is neither reached nor under way of the specs in force, judging by an observation. If
// instances are named, it leaves out the others.
func (c *Controller) FindGaps(
	ctx context.Context, st state.State, seen *observed.Fleet, about ...spec.Address,
) ([]drift.Gap, error) {
	if st.Desired == nil || st.Revision == 0 || st.Site.Holds() {
		return nil, nil
	}
	opts := drift.RepairOptions(st.Settings)
	opts.Leave, opts.About = append(opts.Leave, plan.ReasonBackup), about
	plan := c.planWithVerdicts(ctx, st, seen, opts)
	return drift.Gaps(st, plan, drift.TriesOf(st)), ctx.Err()
}

// planAndRemember computes a plan, and keeps the external scheduler's answers for its approval.
func (c *Controller) planAndRemember(
	ctx context.Context, st state.State, seen *observed.Fleet, opts plan.Options,
) *plan.Plan {
	plan := c.planWithVerdicts(ctx, st, seen, opts)
	warnOfDetours(st, plan)
	c.answers.Keep(extscheduler.PlanID{Tenant: opts.Tenant, Base: plan.Base, Digest: plan.Digest}, plan.Answers)
	return plan
}

// warnOfDetours adds a warning for each operation that is known to carry a disk through the controller.
func warnOfDetours(st state.State, p *plan.Plan) {
	for i := range p.Operations {
		op := &p.Operations[i]
		if why := operation.DetourOf(st, op); why != "" {
			p.Warnings = append(p.Warnings, plan.Message{
				Code: plan.CodeDetour, Address: op.Subject(), Summary: why.Warning("the data of " + string(op.Subject())),
			})
		}
	}
}

// planWithVerdicts computes a plan, for which it asks the external scheduler and inspects the guests that would move.
func (c *Controller) planWithVerdicts(
	ctx context.Context, st state.State, seen *observed.Fleet, opts plan.Options,
) *plan.Plan {
	defer c.hosts.Hold()()
	return portability.Plan(ctx, c.hosts.Connect, st, seen, func(seen *observed.Fleet) *plan.Plan {
		plan := extscheduler.Plan(ctx, st, seen, seen.At, opts)
		opts.Answers = plan.Answers
		return plan
	})
}

// startObserving is Observe in the background. The result waits for it, and passes a panic on to the
// caller, where it ends one request and not the server.
func (c *Controller) startObserving(
	ctx context.Context, why purpose, desired *spec.Spec, about []spec.Address,
) func() (*observed.Fleet, error) {
	var (
		observing sync.WaitGroup
		seen      *observed.Fleet
		err       error
		panicked  any
	)
	observing.Go(func() {
		defer func() {
			if v := recover(); v != nil {
				panicked = fmt.Sprintf("%v\n%s", v, debug.Stack())
			}
		}()
		seen, err = c.observeFor(ctx, why, desired, about...)
	})
	return func() (*observed.Fleet, error) {
		if observing.Wait(); panicked != nil {
			panic(panicked)
		}
		return seen, err
	}
}

// proposeAhead returns planner.Propose as a function of the record. A record without open operations will probably be
// the same when the hosts have answered, so the proposal for it is made now.
func (c *Controller) proposeAhead(desired *spec.Spec, opts plan.Options) func(state.State) state.State {
	propose := func(st state.State) state.State { return planner.Propose(st, c.specOrCurrent(desired), opts) }
	early := c.rec.State()
	if desired == nil || early.OpenOperations() > 0 {
		return propose
	}
	proposed := propose(early)
	return func(st state.State) state.State {
		if st.Index == early.Index {
			return proposed
		}
		return propose(st)
	}
}

// ifOfTenant returns desired if it is that stack's, and nil otherwise. A request for a tenant must not make the
// controller connect to the hosts of a spec that the planner is about to refuse.
func ifOfTenant(desired *spec.Spec, tenant string) *spec.Spec {
	if desired.TenantName() != tenant {
		return nil
	}
	return desired
}

// withIgnoredDrift excludes from a plan the kinds of drift that the settings ignore. While the drift controller makes
// the backups it excludes those too, so that an unrelated apply doesn't wait for them.
func (c *Controller) withIgnoredDrift(opts plan.Options) plan.Options {
	settings := c.rec.State().Settings
	opts.Leave = append(slices.Clip(opts.Leave), drift.Ignored(settings)...)
	if opts.LeaveHalted && drift.PolicyOf(settings, drift.Redefined) != state.DriftMend { // It is a watcher's plan.
		opts.Leave = append(opts.Leave, plan.ReasonFoundChanged)
	}
	_, opts.LeavesOthers = c.DriftStatus()
	if opts.LeavesOthers && drift.PolicyOf(settings, drift.Backup) == state.DriftMend {
		opts.Leave = append(opts.Leave, plan.ReasonBackup)
	}
	return opts
}

// Explain explains one instance of desired, or of the applied spec if desired is nil. It returns nil if neither the
// spec nor the record has the address.
func (c *Controller) Explain(
	ctx context.Context, desired *spec.Spec, address spec.Address,
) (*planner.Explanation, error) {
	desired = ifOfTenant(desired, address.Tenant())
	seen, err := c.observeFor(ctx, forPlan, desired, address)
	if err != nil {
		return nil, err
	}
	st := c.rec.State()
	if desired != nil {
		st = planner.Propose(st, desired, plan.Options{})
	}
	defer c.hosts.Hold()()
	return extscheduler.Explain(ctx, st, portability.Explain(ctx, c.hosts.Connect, st, seen, address), address), nil
}
