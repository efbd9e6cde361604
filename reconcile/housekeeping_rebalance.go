package reconcile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/cluster/state"
	loops "github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor/timed"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/spec"
)

// loadWindow is the time over which the processor time of guests is measured.
const loadWindow = 5 * time.Second

// withLoads measures the guests if the options need that. The controller keeps the figures, so that an approval judges
// the plan that the user saw.
func (c *Controller) withLoads(ctx context.Context, opts plan.Options) (plan.Options, error) {
	if opts.Rebalance == nil || opts.Rebalance.By != spec.ByLoad || opts.Loads != nil {
		return opts, nil
	}
	defer c.hosts.Hold()()
	seen, err := c.Observe(ctx, nil)
	if err != nil {
		return opts, err
	}
	hosts := c.rec.State().Whole().Hosts
	parts, failures := make([]map[string]observed.Load, len(hosts)), make([]error, len(hosts))
	var measuring sync.WaitGroup
	for i := range hosts {
		if h := seen.Hosts[hosts[i].Address]; h != nil && h.Reachable {
			measuring.Go(func() { parts[i], failures[i] = c.measureGuests(ctx, &hosts[i]) })
		}
	}
	measuring.Wait()
	if err := errors.Join(failures...); err != nil {
		return opts, fmt.Errorf("measure the load: %w", err)
	}
	opts.Loads = map[string]observed.Load{}
	for _, part := range parts {
		maps.Copy(opts.Loads, part)
	}
	c.loads.Store(&opts.Loads)
	return opts, nil
}

func (c *Controller) measureGuests(ctx context.Context, block *spec.Host) (map[string]observed.Load, error) {
	host, err := c.hosts.Connect(ctx, block)
	if err != nil {
		return nil, err
	}
	host = timed.Wrap(host, c.opts.Times.CallLimits())
	before, err := host.GuestUse(ctx)
	if err != nil {
		return nil, err
	}
	began := time.Now()
	if err := loops.Sleep(ctx, loadWindow); err != nil {
		return nil, err
	}
	after, err := host.GuestUse(ctx)
	loads, window := map[string]observed.Load{}, time.Since(began)
	for id, use := range after {
		if use.MemoryMiB == 0 {
			return nil, fmt.Errorf("host %s can't read the memory of its guests, because one of them hangs", block.Name)
		}
		busy := max(0, use.CPUTime-before[id].CPUTime)
		loads[id] = observed.Load{MemoryMiB: use.MemoryMiB, CPUs: busy.Seconds() / window.Seconds(), HasCPUs: true}
	}
	return loads, err
}

// dueRebalance returns the spec's rebalance block if a round of it may begin, and otherwise nil.
func dueRebalance(st state.State) *spec.Rebalance {
	rule := st.Whole().Scheduler.Rebalance
	if rule == nil || rule.MaxMoves <= 0 || st.Roll != nil || st.Restoration != nil {
		return nil
	}
	for _, op := range st.Operations.All() { // An earlier leader may have made the last round.
		if !op.Phase.Final() && !op.Background() || op.Reason.Code == plan.ReasonRebalance &&
			time.Since(op.Approved) < cmp.Or(rule.Interval, spec.DefaultRebalanceInterval) {
			return nil
		}
	}
	return rule
}

// rebalanceUnasked makes one round of the spec's rebalance block, provided that the fleet is whole and at rest.
func (c *Controller) rebalanceUnasked(ctx context.Context) error {
	rule := dueRebalance(c.rec.State())
	if rule == nil {
		return nil
	}
	opts := plan.Options{Rebalance: rule, Unasked: true}
	plan, _, err := c.Plan(ctx, nil, opts)
	if err != nil || len(plan.Operations) == 0 || len(plan.Errors) > 0 || plan.Summary.Unseen > 0 {
		return err
	}
	c.approving.Lock()
	defer c.approving.Unlock()
	if err := c.checkLeader(); err != nil {
		return err
	}
	if !reflect.DeepEqual(dueRebalance(c.rec.State()), rule) { // A repair, a roll or a new spec came in between.
		return nil
	}
	_, err = c.replanAndApprove(ctx, planner.Approval{
		Options: opts, Base: plan.Base, Digest: plan.Digest, By: commit.ByController, Origin: "rebalance",
		Request: state.RebalanceRequestPrefix + uuid.NewString(),
	})
	return err
}
