package reconcile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/fencing"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/reconcile/observe"
	"github.com/novaplan/novaplan/spec"
)

// RunFencing fences and evacuates dead hosts as the spec allows, until ctx ends or this process no longer leads.
// [Controller.Run] must run concurrently to execute the evacuations.
func (c *Controller) RunFencing(ctx context.Context) error {
	if err := c.checkLeader(); err != nil {
		return err
	}
	c.watchesHosts.Store(true)
	defer c.watchesHosts.Store(false)
	return c.fencer.Run(ctx)
}

// Fence switches a host off and records the proof. Refusals and failed devices are a *state.Refusal.
func (c *Controller) Fence(ctx context.Context, r planner.FenceRequest) error {
	if err := c.checkLeader(); err != nil {
		return err
	}
	return c.fencer.Fence(ctx, r)
}

// Unfence switches a host on, and takes it back if it is ready. It may be repeated.
func (c *Controller) Unfence(ctx context.Context, r planner.FenceRequest) error {
	if err := c.checkLeader(); err != nil {
		return err
	}
	return c.fencer.Unfence(ctx, r)
}

// Evacuate plans and approves an evacuation. The plan's errors and warnings say which guests stay behind.
func (c *Controller) Evacuate(ctx context.Context, e plan.Evacuation, by string) (*plan.Plan, error) {
	if err := c.checkLeader(); err != nil {
		return nil, err
	}
	c.approving.Lock()
	defer c.approving.Unlock()
	opts := plan.Options{Evacuate: &e, AllowPartial: true, Decisions: true}
	p, seen, st, err := c.computePlan(ctx, forFollowUp, nil, opts)
	if err != nil {
		return nil, err
	}
	if by == commit.ByController {
		tries := triesSinceFencing(st)
		for i := range p.Operations {
			if op := &p.Operations[i]; op.Kind.FromDead() && tries.Of(op).Waits(time.Now()) ||
				op.Instance != "" && st.IsHeld(op.Owner()) {
				opts.Hold = append(opts.Hold, op.Instance)
			}
		}
	}
	if len(opts.Hold) > 0 {
		p = c.planAndRemember(ctx, st, seen, opts)
	}
	p.Freeze = nil // That needs a second observation, which is the drift controller's.
	if len(p.Operations)+len(p.Cancel) == 0 {
		return p, nil
	}
	a := planner.Approval{
		Options: opts, Base: p.Base, Digest: p.Digest, By: by, Origin: "fencing",
		Request: "evacuate-" + uuid.NewString(),
	}
	approved, err := c.approveLocked(ctx, a, st, func() (*plan.Plan, *observed.Fleet, state.State, error) {
		return p, seen, st, nil
	})
	if err == nil && approved.Stale {
		err = &state.Refusal{Code: state.Stale, Message: "the spec has changed meanwhile"}
	}
	return p, err
}

// triesSinceFencing counts only the evacuations of the present fencings. A drain that failed with the host, or was
// cancelled long ago, must not keep a guest down.
func triesSinceFencing(st state.State) drift.AllTries {
	var own state.Map[*state.Operation]
	for id, op := range st.Operations.All() {
		if op.Kind.FromDead() && !op.Approved.Before(st.HostFencing(op.From).Since) {
			own = own.With(id, op)
		}
	}
	st.Operations = own
	return drift.TriesOf(st)
}

// fleetAdapter implements fencing.Fleet.
type fleetAdapter struct{ hostsAdapter }

// silence returns an observation in which a host doesn't answer.
func (a fleetAdapter) silence(host spec.Address) observe.Partial {
	return observe.Partial{Brief: true, Observed: &observed.Fleet{
		At: time.Now().UTC(),
		Hosts: map[spec.Address]*observed.Host{
			host: {Error: "no member hears it", LastSeen: a.c.hosts.LastSeen(host)},
		},
	}}
}

func (a fleetAdapter) Disconnect(ctx context.Context, host *spec.Host) {
	conn, _ := a.Connect(ctx, host) // Without a connection no call is waiting.
	if remote, ok := conn.(hypervisor.Remote); ok {
		remote.Disconnect()
	}
	a.c.mergeObserved(a.silence(host.Address))
}

func (a fleetAdapter) CheckGain(ctx context.Context, host spec.Address) error {
	st := a.c.rec.State()
	for _, address := range st.Residents(host) { // Plans leave a guest alone until its operation has ended.
		in, _ := st.Instances.Get(string(address))
		want := st.Desired.Index.Instances[address]
		if op := st.Busy(address); op != nil && in != nil && want != nil && in.WantedPower(want) != spec.Stopped &&
			(op.Action == state.Migrate || !in.HasLocalData() && !st.HasUnsavedTPM(in) ||
				cmp.Or(want.OnHostLoss, spec.LossWait) != spec.LossWait) {
			return nil
		}
	}
	seen := observe.Merge(a.c.LastObservation(), a.silence(host))
	seen.BackupFolders = a.c.checkBackupFolders(ctx, st, nil)
	lost := []spec.Address{host}
	plan := a.c.planAndRemember(ctx, st, seen, plan.Options{
		Lose: lost, Evacuate: &plan.Evacuation{Of: lost}, AllowPartial: true,
	})
	if blocker := plan.Blocked(); blocker != nil {
		return errors.New(blocker.Summary)
	}
	for i := range plan.Changes {
		ch := &plan.Changes[i]
		if in, ok := st.Instances.Get(string(ch.Address)); ok && !in.Stopped && ch.From == host && ch.To != "" {
			return nil
		}
	}
	return errors.New("no running guest could come back elsewhere; `novaplan capacity` says why")
}

func (a fleetAdapter) Evacuate(ctx context.Context, hosts []spec.Address) (map[spec.Address]string, error) {
	if _, err := a.c.Evacuate(ctx, plan.Evacuation{Of: hosts}, commit.ByController); err != nil {
		return nil, err
	}
	st, moving := a.c.rec.State(), map[spec.Address]bool{}
	for op := range st.Open() {
		moving[op.Instance] = moving[op.Instance] || op.Kind.FromDead()
	}
	behind := map[spec.Address]string{}
	for _, host := range hosts {
		var names []string
		for _, address := range st.Residents(host) {
			if in, ok := st.Instances.Get(string(address)); ok && in.Host == host && !moving[address] {
				names = append(names, string(address))
			}
		}
		if len(names) > 5 {
			names = append(names[:4], fmt.Sprintf("and %d more", len(names)-4))
		}
		if len(names) > 0 {
			behind[host] = "not evacuated: " + strings.Join(names, ", ") + "; `novaplan plan` or their history says why"
		}
	}
	return behind, nil
}

func (a fleetAdapter) Readmit(ctx context.Context, host spec.Address) error {
	if slices.ContainsFunc(a.c.rec.State().Running(), func(op *state.Operation) bool {
		return op.From == host && op.Kind.FromDead()
	}) {
		return errors.New("evacuations from it are still running")
	}
	part, err := a.c.observeBriefly(ctx, []spec.Address{host})
	if err != nil {
		return err
	}
	h := part.Observed.Hosts[host]
	if h == nil || !h.Reachable {
		return fencing.ErrNoAnswer
	}
	return a.c.sweeper.ReturnedHost(ctx, a.c.rec.State(), part.Observed, host)
}
