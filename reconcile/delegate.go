package reconcile

import (
	"cmp"
	"context"

	"github.com/novaplan/novaplan/cluster/state"
	loops "github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/apistack"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/doctor"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/reconcile/internal/connections"
	"github.com/novaplan/novaplan/reconcile/remedy/takeover"
	"github.com/novaplan/novaplan/spec"
)

// The methods in this file delegate to the packages doctor, takeover, driftcontrol and owned. The adapters in
// adapters.go give those packages their view of the controller.

// Doctor checks the hosts of desired, or of the applied spec if desired is nil. It changes nothing. See [doctor.Run].
func (c *Controller) Doctor(ctx context.Context, desired *spec.Spec) ([]planner.Check, error) {
	defer c.hosts.Hold()()
	s := c.wholeWith(desired)
	st := c.rec.State().HostsAs(s)
	seen, err := c.observeAnew(ctx, s)
	if err != nil {
		return nil, err
	}
	req := c.newDoctorRequest()
	req.Spec, req.State, req.Observed, req.Servers = s, st, seen, c.Servers(ctx)
	req.Members, _ = c.opts.Cluster.(doctor.Members)
	return doctor.Run(connections.WithProposedLogins(ctx, s), hostsAdapter{c}, req)
}

// observeAnew is Observe for a user who may have just mended a host. A server keeps dialling a host that refuses it,
// and a call gets the error of a dial that began earlier, so such a host is asked once more, and waited for.
func (c *Controller) observeAnew(ctx context.Context, s *spec.Spec) (*observed.Fleet, error) {
	seen, err := c.Observe(ctx, s)
	if err != nil || !c.watchesHosts.Load() {
		return seen, err
	}
	for _, h := range seen.Hosts {
		if !h.Reachable && h.TimedOut == "" {
			if err := loops.Sleep(ctx, hypervisor.RedialAfter); err != nil {
				return nil, err
			}
			return c.observeFor(ctx, forRetry, s)
		}
	}
	return seen, nil
}

func (c *Controller) newDoctorRequest() doctor.Request {
	access := func(b *spec.Bucket) backup.Access {
		return backup.Access{Spec: &spec.Spec{Buckets: []spec.Bucket{*b}}, Unseal: c.unseal, Folders: c.opts.Backups}
	}
	return doctor.Request{
		Parallel: c.opts.ParallelHosts, Timeout: c.opts.Connect, Devices: c.fencer, Served: c.watchesHosts.Load(),
		Blocklist: c.opts.Blocklist, CephLogin: c.hosts.FindCephLogin,
		ProbeBucket: func(ctx context.Context, b *spec.Bucket) (string, error) {
			return access(b).ProbeBucket(ctx, b.URL())
		},
		SurvivesTheft: func(ctx context.Context, b *spec.Bucket) (bool, error) { return access(b).SurvivesTheft(ctx, b.URL()) },
		CheckFolder: func(ctx context.Context, in *spec.Instance) string {
			return c.findFolderFaults(ctx, c.rec.State(), []*spec.Instance{in})[in.Address]
		},
	}
}

// AnswerMember answers the leader's question: it probes a host that may be dead, or tries what doctor asks about. It
// works on a follower.
func (c *Controller) AnswerMember(ctx context.Context, question []byte) []byte {
	if !doctor.IsQuestion(question) {
		return c.fencer.Answer(ctx, question)
	}
	defer c.hosts.Hold()()
	return doctor.Answer(ctx, hostsAdapter{c}, c.newDoctorRequest(), question)
}

// Takeover claims the hosts of desired, or of the applied spec if desired is nil, and rebuilds the record from them.
// See [takeover.Request] for the other parameters.
func (c *Controller) Takeover(
	ctx context.Context, desired *spec.Spec, gone []spec.Address, by string, use ...string,
) error {
	if err := c.checkLeader(); err != nil {
		return err
	}
	c.approving.Lock()
	defer c.approving.Unlock()
	if err := c.resolver.CheckIdle(); err != nil {
		return err
	}
	env := takeover.Env{
		Record: c.rec, Hosts: hostsAdapter{c}, Frozen: &c.frozen, Operations: c.env,
		Endpoint: c.opts.Endpoint, Times: c.opts.Times, Log: c.log,
	}
	s := c.wholeWith(desired)
	req := takeover.Request{Spec: s, Gone: gone, Use: use, By: by}
	return takeover.Run(connections.WithProposedLogins(ctx, s), env, req)
}

// RunDriftController reports and repairs drift until ctx ends or this process no longer leads. [Controller.Run] must
// run concurrently to execute the repairs. opts.Parallel defaults to the controller's ParallelHosts.
func (c *Controller) RunDriftController(ctx context.Context, opts driftcontrol.Options) error {
	if err := c.checkLeader(); err != nil {
		return err
	}
	if opts.Parallel <= 0 {
		opts.Parallel = c.opts.ParallelHosts
	}
	env := driftcontrol.Env{
		Record: c.rec, Hosts: hostsAdapter{c}, Observer: observerAdapter{c}, Actions: actionsAdapter{c},
		Approving: c.approving, Publish: c.driftStatus.Store, Log: c.log,
	}
	defer c.Tasks().List(c.driftTasks(cmp.Or(opts.Housekeeping, driftcontrol.DefaultHousekeeping))...)()
	return driftcontrol.Run(ctx, env, opts)
}

// DriftStatus returns the current drift and the state of its repair. ok is false unless the drift controller is
// running.
func (c *Controller) DriftStatus() (status drift.Status, ok bool) {
	if s := c.driftStatus.Load(); s != nil {
		return *s, true
	}
	return drift.Status{}, false
}

// RunOwnedStacks carries out what clients want of the stacks that the API owns, until ctx ends. [Controller.Run] must
// run concurrently to execute the operations.
func (c *Controller) RunOwnedStacks(ctx context.Context) error {
	if err := c.checkLeader(); err != nil {
		return err
	}
	return apistack.Run(ctx, apistack.Env{Record: c.rec, Carry: c.carry, Log: c.log})
}

// carry implements apistack.Env.Carry. Nobody reviews the plan, so it is computed only once.
func (c *Controller) carry(
	ctx context.Context, opts plan.Options, edit func(apistack.Planned),
) (p apistack.Planned, err error) {
	c.approving.Lock()
	defer c.approving.Unlock()
	before := c.rec.State()
	opts.Decisions = true
	p.Plan, p.Observed, p.State, err = c.computePlan(ctx, forPlan, nil, opts)
	if err != nil || p.Plan.Blocked() != nil {
		return p, err
	}
	edit(p)
	a := planner.Approval{Options: opts, Base: p.Plan.Base, Digest: p.Plan.Digest, By: commit.ByController}
	approved, err := c.approveLocked(ctx, a, before, func() (*plan.Plan, *observed.Fleet, state.State, error) {
		return p.Plan, p.Observed, p.State, nil
	})
	p.Approved = err == nil && !approved.Stale
	return p, err
}
