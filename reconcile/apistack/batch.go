package apistack

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/spec"
)

// advance takes the changes of some objects of one stack a step further.
func (l *loop) advance(ctx context.Context, tenant string, objects []*state.Object) error {
	slices.SortFunc(objects, func(a, b *state.Object) int { return cmp.Compare(a.Address, b.Address) })
	st := l.Record.State()
	var ended []state.Outcome
	var asking, others []*state.Object
	for _, o := range objects {
		switch fault := failureOf(st, o); {
		case fault != nil:
			ended = append(ended, state.Outcome{Address: o.Address, Version: o.Version, Fault: fault})
		case isTerminated(st, o):
			ended = append(ended, state.Outcome{Address: o.Address, Version: o.Version})
		case o.Change.Ask != "":
			asking = append(asking, o)
		default:
			others = append(others, o)
		}
	}
	var asks []plan.Ask
	for _, o := range asking {
		asks = append(asks, plan.Ask{Action: plan.AskAction(o.Change.Ask), Instance: o.Address})
	}
	return errors.Join(
		l.settle(ctx, tenant, ended),
		l.plan(ctx, others, plan.Options{Tenant: tenant}),
		l.plan(ctx, asking, plan.Options{Tenant: tenant, Asks: asks}),
	)
}

// plan plans for a batch of objects, approves the plan, and settles the changes that it has nothing to do for.
func (l *loop) plan(ctx context.Context, batch []*state.Object, opts plan.Options) error {
	if len(batch) == 0 {
		return nil
	}
	opts.AllowPartial, opts.CutsPower = true, true
	opts.About, opts.Hold = scopeOf(l.Record.State(), opts.Tenant, batch)
	p, err := l.Carry(ctx, opts, tagWithRequests)
	if err != nil {
		return err
	}
	outcomes := judge(p, batch)
	switch blocker := p.Plan.Blocked(); {
	case blocker != nil && len(outcomes) == 0:
		l.Log.Warn("the requests of API clients have to wait", "stack", opts.Tenant, "why", blocker.Summary)
	case blocker != nil && blocker.Code == plan.CodeScheduler:
		l.Log.Error("the scheduler failed", "stack", opts.Tenant, "why", blocker.Summary, "detail", blocker.Detail)
		fallthrough
	case !p.Approved: // One object has kept the others from their turn.
		for _, o := range batch {
			l.open[o.Address].next = time.Time{}
		}
	}
	return l.settle(ctx, opts.Tenant, outcomes)
}

func (l *loop) settle(ctx context.Context, tenant string, outcomes []state.Outcome) error {
	for part := range slices.Chunk(outcomes, outcomesAtOnce) {
		err := commit.One(ctx, l.Record, state.Command{Settle: &state.Settle{Stack: tenant, Outcomes: part}})
		if err != nil {
			return err
		}
	}
	return nil
}

// outcomesAtOnce keeps a log entry small, even if every outcome explains a fault.
const outcomesAtOnce = 200

// scopeOf returns the addresses that a plan for the batch is about, and those that it must leave alone: all other
// instances, and the changes of others. An instance takes part if the batch has its volume, its snapshot or one of its
// security groups.
func scopeOf(st state.State, tenant string, batch []*state.Object) (about, hold []spec.Address) {
	inBatch, related := map[spec.Address]bool{}, map[spec.Address]bool{}
	for _, o := range batch {
		inBatch[o.Address], about = true, append(about, o.Address)
		if v, ok := st.Volumes.Get(string(o.Address)); ok {
			related[v.Instance] = true
		}
		if s := o.Block.Snapshot; s != nil && !o.Deleted {
			related[s.Of()] = true
		}
		if v := o.Block.Volume; v != nil && !o.Deleted && !st.Exists(o.Address) {
			related[v.CopyOf()] = true
		}
		if in := o.Block.Instance; in != nil {
			for _, a := range in.Attach {
				related[a.Volume] = true
			}
		}
	}
	for o := range st.ObjectsOf(tenant, "") {
		in := o.Block.Instance
		switch {
		case inBatch[o.Address]:
		case in == nil && (o.Change == nil || related[o.Address]):
		case in != nil && o.Change == nil && (related[o.Address] ||
			slices.ContainsFunc(in.SecurityGroups, func(g spec.Address) bool { return inBatch[g] })):
			about = append(about, o.Address)
		default:
			hold = append(hold, o.Address)
		}
	}
	return about, hold
}

// tagWithRequests gives each operation the id of the client's request, which then leads to the calls on the host.
func tagWithRequests(p Planned) {
	for i := range p.Plan.Operations {
		op := &p.Plan.Operations[i]
		for _, a := range op.Subjects() {
			if o, ok := p.State.Objects.Get(string(a)); ok && o.Change != nil && op.Request == "" {
				op.Request = o.Change.Request
			}
		}
	}
}
