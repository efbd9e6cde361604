package reconcile

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/reconcile/observe"
	"github.com/novaplan/novaplan/spec"
)

// mending is one round of mending. It works on copies: a goroutine of its own has it.
type mending struct {
	c         *Controller
	meter     Meter
	policy    planner.Policy
	settings  state.Settings
	now       time.Time
	cutOff    string
	hold      []spec.Address
	renamed   []drift.Finding
	inventory bool
	news      []news
	seen      *planner.Observed // what the keeper had compared when it gathered hold: anything newer is unconfirmed
}

// mended is what it came to.
type mended struct {
	waits      []string
	tries      drift.AllTries
	computing  time.Duration // how much of the time was spent so
	next       time.Time
	approved   map[drift.Kind]int
	unfinished []drift.Report
	changed    []spec.Address // hosts that were not as seen before: to be looked at
	untold     []news         // that could not be noted
	inventory  bool           // hosts have something that could not be recorded
}

// wake has the next round begin at a time, unless there is a sooner one. The zero time says nothing.
func (m *mended) wake(at time.Time) {
	if !at.IsZero() && (m.next.IsZero() || at.Before(m.next)) {
		m.next = at
	}
}

// run mends what may be mended.
func (m *mending) run(ctx context.Context) (mended, error) {
	out := mended{untold: m.news, inventory: m.inventory}
	seen := m.c.lastSeen()
	if seen != nil { // before anything is written: an old copy has nothing to say about the hosts
		if hosts, epoch := planner.Behind(m.c.rec.State(), seen); len(hosts) > 0 {
			out.waits = []string{
				fmt.Sprintf("epoch %d has worked on %d hosts: this record is an old copy", epoch, len(hosts)),
			}
			return out, nil
		}
	}
	untold, err := m.c.note(ctx, m.news)
	if out.untold = untold; err != nil {
		return out, err
	}
	if seen == nil || m.seen == nil {
		return out, nil // there are no hosts
	}
	if m.inventory {
		if err := m.recordInventory(ctx, seen); err != nil {
			return out, err
		}
	}
	out.inventory = false
	st := m.c.rec.State()
	if st.Desired == nil || st.Revision == 0 {
		return out, nil
	}
	begun := time.Now()
	out.tries = drift.TriesOf(st)
	out.computing = time.Since(begun)
	if m.cutOff != "" {
		out.waits = []string{m.cutOff}
		return out, nil
	}
	if err := m.rename(ctx, st); err != nil {
		return out, err
	}
	err = m.mend(ctx, &out)
	return out, err
}

// recordInventory records what is new about the hosts, but not in the middle of an approval. That records the pools of
// its spec before its revision, and a look under the older revision would take them away again.
func (m *mending) recordInventory(ctx context.Context, seen *planner.Observed) error {
	m.c.approving.Lock()
	defer m.c.approving.Unlock()
	return m.c.recordInventory(ctx, seen, m.c.rec.State())
}

// seenSince leaves out the hosts whose pools were looked at under an older revision. Such a look doesn't know the pools
// of the spec in force, and the record would lose them just when something is to be created there. Times don't tell: an
// approval has that of its proposal, and a brief look has the pools of the one before.
func seenSince(seen *planner.Observed, st state.State) *planner.Observed {
	since := *seen
	since.Hosts = maps.Clone(seen.Hosts)
	maps.DeleteFunc(since.Hosts, func(_ spec.Address, h *planner.HostObservation) bool {
		return h.Revision < st.Revision
	})
	return &since
}

// rename takes the names that domains were given into the record: nothing depends on them, and a running domain
// can't be renamed back.
func (m *mending) rename(ctx context.Context, st state.State) error {
	seen := m.c.lastSeen()
	var renamed []state.Instance
	for _, f := range m.renamed {
		in, ok := st.Instances.Get(string(f.Address))
		o := seen.Hosts[f.Host]
		if !ok || o == nil || st.Busy(f.Address) != nil || in.Phase != state.Active || in.Host != f.Host {
			continue
		}
		for i := range o.Domains {
			if d := &o.Domains[i]; d.UUID == in.UUID && d.Name != in.Domain && d.Cluster == st.ClusterID {
				next := *in
				next.Domain = d.Name
				renamed = append(renamed, next)
			}
		}
	}
	if len(renamed) == 0 {
		return nil
	}
	err := m.c.commit(ctx, state.Command{
		Restore: &state.Restore{Instances: renamed, By: keeperName, Known: st.Level >= state.LevelLifecycle},
	})
	if refusalOf(err) != nil {
		return nil // something is done to one of them: the next round
	}
	return err
}

// passes bounds how often a round computes a plan: each time it holds back what may not be done unasked, which seldom
// makes room for something new.
const passes = 16

// compute computes a plan as of now, or of the last look when that is later. Something may have become due without news
// from any host.
func (m *mending) compute(st state.State, opts planner.Options) *planner.Plan {
	now := m.now.UTC()
	if m.seen.At.After(now) {
		now = m.seen.At
	}
	return planner.Compute(st, m.seen, now, opts)
}

// plan computes until nothing is left in the plan that may not be done. settled is false when that did not come about.
func (m *mending) plan(st state.State, opts *planner.Options, out *mended) (plan *planner.Plan, settled bool) {
	begun := time.Now()
	defer func() {
		took := time.Since(begun)
		out.computing += took
		m.meter.Planned(ForDrift, took, nil)
	}()
	open := st.OpenOperations() > 0
	held := map[spec.Address]bool{}
	for range passes {
		plan = m.compute(st, *opts)
		more := m.unfit(plan, open, out)
		if len(more) == 0 {
			return plan, true
		}
		slices.Sort(more) // an instance may have several changes
		more = slices.Compact(more)
		if slices.ContainsFunc(more, func(a spec.Address) bool { return held[a] }) { // the planner does it all the same
			return plan, false
		}
		for _, a := range more {
			held[a] = true
		}
		opts.Hold = append(slices.Clip(opts.Hold), more...)
	}
	return plan, false
}

// mend computes, judges and approves on one state of the record. On a newer one the plan might withdraw what somebody
// has approved meanwhile, for hosts that this round hasn't looked at.
func (m *mending) mend(ctx context.Context, out *mended) error {
	st := m.c.rec.State()
	opts := planner.Options{
		Leave: drift.Unmended(m.settings), Unasked: true, Hold: slices.Compact(m.hold),
		NoBackup: m.failedBackups(st, out),
	}
	out.wake(planner.NextBackup(st, m.now))
	out.wake(planner.NextWindow(st, m.now))
	plan, settled := m.plan(st, &opts, out)
	if len(plan.Freeze) > 0 {
		return m.freeze(ctx, plan, opts, out)
	}
	switch verdict := planner.Judge(plan, m.policy); {
	case !settled:
		out.waits = append(out.waits, "what may be mended can't be told from what may not: apply")
		return nil
	case len(plan.Operations) == 0:
		return nil
	case len(plan.Cancel) > 0 && st.OpenOperations() > 0:
		return nil // what was approved is being carried out: when that is done, there is another round
	case !verdict.Auto:
		out.waits = append(out.waits, verdict.Why...)
		return nil
	}
	return m.approve(ctx, plan, opts, out)
}

// freeze freezes instances that were seen where they should not be, if another look at all hosts that have them shows
// the same. Nothing else is done in this round.
func (m *mending) freeze(ctx context.Context, plan *planner.Plan, opts planner.Options, out *mended) error {
	out.next = m.now.Add(restLeast)
	before := m.c.rec.State()
	uuids := map[string]bool{}
	at := map[spec.Address]bool{}
	for _, f := range plan.Freeze {
		if in, ok := before.Instances.Get(string(f.Instance)); ok {
			uuids[in.UUID], at[in.Host] = true, true
		}
	}
	for address, h := range m.seen.Hosts {
		if slices.ContainsFunc(h.Domains, func(d planner.Domain) bool { return uuids[d.UUID] }) {
			at[address] = true
		}
	}
	out.changed = slices.Sorted(maps.Keys(at)) // the keeper looks too, and knows what this look saw
	if err := m.lookOnce(ctx, out.changed); err != nil {
		return err
	}
	again := m.compute(before, opts)
	return m.c.freeze(ctx, before, slices.DeleteFunc(again.Freeze, func(f state.Freeze) bool {
		return !slices.ContainsFunc(plan.Freeze, func(o state.Freeze) bool { return o.Instance == f.Instance })
	}))
}

// tooEarly reports whether the same was tried so lately, or so often, that it waits.
func (m *mending) tooEarly(op *state.Operation, out *mended) bool {
	t := out.tries.Of(op)
	if !t.Waits(m.now) {
		return false
	}
	if !t.Withdrawn {
		out.wake(t.Next)
	}
	return true
}

// failedBackups returns the instances whose last backup failed so lately that the next try waits. Only that waits: the
// rest of what an instance needs is done.
func (m *mending) failedBackups(st state.State, out *mended) []spec.Address {
	failed := slices.DeleteFunc(out.tries.Waiting(planner.ReasonBackup, m.now), func(a spec.Address) bool {
		in := st.Desired.Index.Instances[a]
		return in == nil || in.Backup == nil
	})
	for _, a := range failed {
		out.wake(out.tries.Of(&state.Operation{Instance: a, Reason: state.Reason{Code: planner.ReasonBackup}}).Next)
	}
	if len(failed) > 0 {
		others := ""
		if n := len(failed) - 1; n > 0 {
			others = fmt.Sprintf(", and %d more", n)
		}
		out.waits = append(out.waits,
			fmt.Sprintf("the last backup of %s failed%s; it is tried again later, and `novaplan history '%s'` says why",
				failed[0], others, failed[0]))
	}
	return failed
}

// unfit returns what of a plan isn't done unasked, for each reason.
func (m *mending) unfit(plan *planner.Plan, open bool, out *mended) []spec.Address {
	alone := m.policy
	alone.Cap.Off = true
	ops := map[string]*state.Operation{}
	for i := range plan.Operations {
		ops[plan.Operations[i].ID] = &plan.Operations[i]
	}
	var unfit []spec.Address
	for i := range plan.Changes {
		ch := &plan.Changes[i]
		if len(ch.Operations) == 0 || ch.Action == planner.ActContinue {
			continue
		}
		if op := ops[ch.Operations[0]]; op != nil && m.tooEarly(op, out) {
			unfit = append(unfit, ch.Address)
			continue
		}
		kind := drift.KindOf(ch.Reason.Code)
		policy := drift.PolicyFor(m.c.rec.State(), kind, ch.Address)
		verdict := planner.Judge(&planner.Plan{Changes: []planner.Change{*ch}, Summary: plan.Summary}, alone)
		if policy == state.DriftMend && verdict.Auto && !(open && kind == drift.Unfinished) {
			continue
		}
		unfit = append(unfit, ch.Address)
		if policy == state.DriftMend {
			out.waits = append(out.waits, verdict.Why...)
		}
		if kind == drift.Unfinished && !open && policy != state.DriftIgnore {
			out.unfinished = append(out.unfinished, drift.Report{Policy: policy, Since: m.now, Finding: drift.Finding{
				Kind: kind, Address: ch.Address, What: string(ch.Action), Host: ch.From,
				Message: string(ch.Action) + ": " + ch.Reason.Message,
			}})
		}
	}
	out.waits = slices.Compact(slices.Sorted(slices.Values(out.waits)))
	return unfit
}

// approve looks once more at the hosts of a plan, and approves it when it still is the plan.
func (m *mending) approve(ctx context.Context, plan *planner.Plan, opts planner.Options, out *mended) error {
	c := m.c
	kinds := map[drift.Kind]int{}
	for i := range plan.Changes {
		if len(plan.Changes[i].Operations) > 0 && plan.Changes[i].Action != planner.ActContinue {
			kinds[drift.KindOf(plan.Changes[i].Reason.Code)]++
		}
	}
	c.approving.Lock()
	defer c.approving.Unlock()
	a := planner.Approval{
		Options: opts, Base: plan.Base, Digest: plan.Digest, By: keeperName, Origin: "drift",
		Request: "drift-" + uuid.NewString(),
	}
	approved, err := c.approve(ctx, a, c.rec.State(), func() (*planner.Plan, *planner.Observed, state.State, error) {
		if err := m.lookOnce(ctx, hostsOf(plan)); err != nil {
			return nil, nil, state.State{}, err
		}
		st := c.rec.State()
		now := m.compute(st, opts)
		now.Freeze = nil // that wants a look at other hosts
		return now, c.lastSeen(), st, nil
	})
	if refusalOf(err) != nil || errors.Is(err, ErrBlocked) {
		out.waits = append(out.waits, err.Error())
		return nil
	}
	if err != nil {
		return err
	}
	if approved.Stale {
		out.next, out.changed = time.Now().Add(restLeast), hostsOf(plan)
		return nil
	}
	out.approved = kinds
	c.log.Info("mending", "request", a.Request, "operations", len(plan.Operations))
	out.untold, err = c.note(ctx, describeChanges(plan))
	return err
}

// describeChanges says what is mended, for the history.
func describeChanges(plan *planner.Plan) (all []news) {
	for i := range plan.Changes {
		ch := &plan.Changes[i]
		if len(ch.Operations) > 0 && ch.Action != planner.ActContinue && !ch.Routine() {
			all = append(all, news{ch.Address, fmt.Sprintf("%s: %s", ch.Action, ch.Reason.Message)})
		}
	}
	return all
}

// hostsOf lists the hosts on which a plan does something.
func hostsOf(plan *planner.Plan) []spec.Address {
	var hosts []spec.Address
	listed := map[spec.Address]bool{}
	for i := range plan.Operations {
		for _, a := range []spec.Address{plan.Operations[i].From, plan.Operations[i].To} {
			if a != "" && !listed[a] {
				listed[a] = true
				hosts = append(hosts, a)
			}
		}
	}
	return hosts
}

// lookOnce looks at some hosts once more.
func (m *mending) lookOnce(ctx context.Context, addresses []spec.Address) error {
	c := m.c
	defer c.hosts.looking()()
	st := c.rec.State()
	l := c.lookAt(st, nil)
	l.Brief = true
	for _, a := range addresses {
		if h, err := c.hosts.find(a); err == nil {
			l.Hosts = append(l.Hosts, h)
		}
	}
	seen, err := l.At(ctx, time.Now().UTC())
	if err != nil {
		return err
	}
	part := observe.Partial{Seen: seen, Brief: true}
	c.merge(part)
	m.seen = observe.Merge(m.seen, part)
	return nil
}
