package reconcile

import (
	"context"
	"errors"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/internal/connections"
	"github.com/novaplan/novaplan/reconcile/internal/reach"
	"github.com/novaplan/novaplan/reconcile/observe"
	"github.com/novaplan/novaplan/spec"
)

// hostsAdapter implements doctor.Hosts, takeover.Hosts and driftcontrol.Hosts.
type hostsAdapter struct{ c *Controller }

func (a hostsAdapter) List(st state.State) []*spec.Host {
	return a.c.hostsToObserve(st, nil)
}

func (a hostsAdapter) Name(st state.State, host spec.Address) string {
	return reach.HostName(st, host)
}

func (a hostsAdapter) Target(host *spec.Host) hypervisor.Target {
	return connections.TargetOf(host)
}

func (a hostsAdapter) Connect(ctx context.Context, host *spec.Host) (hypervisor.Host, error) {
	return a.c.hosts.Connect(ctx, host)
}

func (a hostsAdapter) Open(ctx context.Context, host spec.Address) (hypervisor.Host, error) {
	return a.c.hosts.Host(ctx, host)
}

func (a hostsAdapter) OpenClaimed(ctx context.Context, st state.State, host spec.Address) (hypervisor.Host, error) {
	return a.c.fleet.OpenClaimed(ctx, st, host)
}

func (a hostsAdapter) Observe(ctx context.Context, desired *spec.Spec) (*observed.Fleet, error) {
	return a.c.Observe(ctx, desired)
}

func (a hostsAdapter) Pools(st state.State, desired *spec.Spec) []spec.Pool {
	return a.c.poolsToObserve(st, desired)
}

// observerAdapter implements driftcontrol.Observer.
type observerAdapter struct{ c *Controller }

func (a observerAdapter) NewRequest(st state.State) observe.Observer {
	return a.c.newRequestInForce(st)
}

func (a observerAdapter) ObserveBriefly(ctx context.Context, hosts []spec.Address) (observe.Partial, error) {
	return a.c.observeBriefly(ctx, hosts)
}

func (a observerAdapter) Last() *observed.Fleet {
	return a.c.LastObservation()
}

func (a observerAdapter) Merge(parts ...observe.Partial) {
	a.c.mergeObserved(parts...)
}

// actionsAdapter implements driftcontrol.Actions.
type actionsAdapter struct{ c *Controller }

func (a actionsAdapter) Approve(
	ctx context.Context, approval planner.Approval, recompute driftcontrol.PlanFunc,
) (planner.Approved, error) {
	return a.c.approveLocked(ctx, approval, a.c.rec.State(), recompute)
}

func (a actionsAdapter) RecordInventory(ctx context.Context, seen *observed.Fleet) error {
	return a.c.recordInventory(ctx, seen, a.c.rec.State())
}

func (a actionsAdapter) Freeze(ctx context.Context, before state.State, freezes []state.Freeze) error {
	return a.c.freezeInstances(ctx, before, freezes)
}

func (a actionsAdapter) DecideOffer(
	ctx context.Context, o driftcontrol.Offer, terms driftcontrol.TermsFunc, meter driftcontrol.Meter,
) (out driftcontrol.Decision, err error) {
	_ = a.c.Tasks().Do(ctx, offersTask, func(ctx context.Context) error { // The caller gets err.
		if out, err = a.c.decideOffer(ctx, o, terms, meter); errors.Is(err, driftcontrol.ErrObsolete) {
			return nil
		}
		return err
	})
	return out, err
}

func (a actionsAdapter) Housekeeping(ctx context.Context, mayBegin func() bool) error {
	return a.c.runChores(ctx, mayBegin)
}

func (a actionsAdapter) Sweep(ctx context.Context, seen *observed.Fleet, hosts []spec.Address) error {
	return a.c.Tasks().Do(ctx, sweepTask, func(ctx context.Context) error {
		if err := a.c.checkLeader(); err != nil {
			return err
		}
		st := a.c.rec.State()
		if behind, _ := planner.Behind(st, seen); len(behind) > 0 {
			return ErrOldCopy
		}
		return a.c.excuseSilence(a.c.sweeper.Definitions(ctx, st, seen, hosts))
	})
}

func (a actionsAdapter) Rebalance(ctx context.Context) error {
	return a.c.Tasks().Do(ctx, rebalanceTask, func(ctx context.Context) error {
		return a.c.excuseSilence(a.c.rebalanceUnasked(ctx))
	})
}
