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

// repairRound plans and approves repairs once. It runs in its own goroutine, on copies of the controller's state.
type repairRound struct {
	c              *Controller
	meter          Meter
	policy         planner.Policy
	settings       state.Settings
	now            time.Time
	cutOff         string
	hold           []spec.Address
	renamed        []drift.Finding
	inventoryDirty bool
	notes          []Note
	seen           *planner.Observed // the observation on which hold is based; anything newer is unconfirmed
}

// repairResult is the result of a repairRound.
type repairResult struct {
	waits          []string
	tries          drift.AllTries
	computing      time.Duration // time spent planning
	next           time.Time
	approved       map[drift.Kind]int
	unfinished     []drift.Report
	changed        []spec.Address // hosts that changed during the round and must be observed again
	unwritten      []Note         // notes that could not be written
	inventoryDirty bool           // an inventory still has to be recorded
}

// retryAt requests another round no later than at. It ignores the zero time.
func (m *repairResult) retryAt(at time.Time) {
	if !at.IsZero() && (m.next.IsZero() || at.Before(m.next)) {
		m.next = at
	}
}

// run writes pending notes and inventories, and approves the repairs that the policy allows.
func (m *repairRound) run(ctx context.Context) (repairResult, error) {
	out := repairResult{unwritten: m.notes, inventoryDirty: m.inventoryDirty}
	seen := m.c.lastSeen()
	if seen != nil { // An old copy of the record must not write anything about the hosts.
		if hosts, epoch := planner.Behind(m.c.rec.State(), seen); len(hosts) > 0 {
			out.waits = []string{
				fmt.Sprintf("epoch %d has worked on %d hosts: this record is an old copy", epoch, len(hosts)),
			}
			return out, nil
		}
	}
	unwritten, err := m.c.Notes(ctx, m.notes)
	if out.unwritten = unwritten; err != nil {
		return out, err
	}
	if seen == nil || m.seen == nil {
		return out, nil // There are no hosts.
	}
	if m.inventoryDirty {
		if err := m.recordInventory(ctx, seen); err != nil {
			return out, err
		}
	}
	out.inventoryDirty = false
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
	if err := m.recordRenamedDomains(ctx, st); err != nil {
		return out, err
	}
	err = m.planAndApprove(ctx, &out)
	return out, err
}

// recordInventory commits changed inventories, but never during an approval. An approval records the pools of its spec
// before its revision, and an observation under the older revision would remove them again.
func (m *repairRound) recordInventory(ctx context.Context, seen *planner.Observed) error {
	m.c.approving.Lock()
	defer m.c.approving.Unlock()
	return m.c.recordInventory(ctx, seen, m.c.rec.State())
}

// withoutOutdatedHosts omits the hosts whose pools were observed under an older revision. Such an observation lacks the
// pools of the spec in force, and the record would lose them just when they are needed. Timestamps can't detect this:
// an approval has the time of its proposal, and a brief observation inherits the pools of the previous one.
func withoutOutdatedHosts(seen *planner.Observed, st state.State) *planner.Observed {
	since := *seen
	since.Hosts = maps.Clone(seen.Hosts)
	maps.DeleteFunc(since.Hosts, func(_ spec.Address, h *planner.HostObservation) bool {
		return h.Revision < st.Revision
	})
	return &since
}

// recordRenamedDomains records the new names of domains that were renamed by hand. Nothing depends on the names, and a
// running domain can't be renamed back.
func (m *repairRound) recordRenamedDomains(ctx context.Context, st state.State) error {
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
		return nil // One of the instances is busy. The next round tries again.
	}
	return err
}

// maxPasses limits how often a round computes a plan. Each pass holds back the changes that may not be made
// automatically, which occasionally makes room for new ones.
const maxPasses = 16

// computePlan plans as of the start of the round, or of the last observation if that is later. Work can become due
// without any change on a host.
func (m *repairRound) computePlan(st state.State, opts planner.Options) *planner.Plan {
	now := m.now.UTC()
	if m.seen.At.After(now) {
		now = m.seen.At
	}
	return planner.Compute(st, m.seen, now, opts)
}

// planAllowedChanges replans until the plan has only changes that may be made automatically. converged is false if it
// doesn't get there.
func (m *repairRound) planAllowedChanges(
	st state.State, opts *planner.Options, out *repairResult,
) (plan *planner.Plan, converged bool) {
	begun := time.Now()
	defer func() {
		took := time.Since(begun)
		out.computing += took
		m.meter.Planned(ForDrift, took, nil)
	}()
	open := st.OpenOperations() > 0
	held := map[spec.Address]bool{}
	for range maxPasses {
		plan = m.computePlan(st, *opts)
		more := m.addressesToHold(plan, open, out)
		if len(more) == 0 {
			return plan, true
		}
		slices.Sort(more) // An instance may have several changes.
		more = slices.Compact(more)
		if slices.ContainsFunc(more, func(a spec.Address) bool { return held[a] }) { // The planner ignored a hold.
			return plan, false
		}
		for _, a := range more {
			held[a] = true
		}
		opts.Hold = append(slices.Clip(opts.Hold), more...)
	}
	return plan, false
}

// planAndApprove computes, judges and approves a plan against a single state of the record. Against a newer state the
// plan might withdraw operations that were approved meanwhile, for hosts that this round has not observed.
func (m *repairRound) planAndApprove(ctx context.Context, out *repairResult) error {
	st := m.c.rec.State()
	opts := planner.Options{
		Leave: drift.Unmended(m.settings), Unasked: true, Hold: slices.Compact(m.hold),
		NoBackup: m.failedBackups(st, out),
	}
	out.retryAt(planner.NextBackup(st, m.now))
	out.retryAt(planner.NextWindow(st, m.now))
	plan, converged := m.planAllowedChanges(st, &opts, out)
	if len(plan.Freeze) > 0 {
		return m.freezeMisplaced(ctx, plan, opts, out)
	}
	switch verdict := planner.Judge(plan, m.policy); {
	case !converged:
		out.waits = append(out.waits, "what may be mended can't be told from what may not: apply")
		return nil
	case len(plan.Operations) == 0:
		return nil
	case len(plan.Cancel) > 0 && st.OpenOperations() > 0:
		return nil // Approved operations are in progress. Another round follows when they end.
	case !verdict.Auto:
		out.waits = append(out.waits, verdict.Why...)
		return nil
	}
	return m.approvePlan(ctx, plan, opts, out)
}

// freezeMisplaced freezes instances that were found on the wrong host, if a second observation of all hosts involved
// confirms it. The round does nothing else.
func (m *repairRound) freezeMisplaced(
	ctx context.Context, plan *planner.Plan, opts planner.Options, out *repairResult,
) error {
	out.next = m.now.Add(minRest)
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
	out.changed = slices.Sorted(maps.Keys(at)) // The main loop has to observe these hosts too.
	if err := m.observeAgain(ctx, out.changed); err != nil {
		return err
	}
	again := m.computePlan(before, opts)
	return m.c.freezeInstances(ctx, before, slices.DeleteFunc(again.Freeze, func(f state.Freeze) bool {
		return !slices.ContainsFunc(plan.Freeze, func(o state.Freeze) bool { return o.Instance == f.Instance })
	}))
}

// isBackingOff reports whether the same operation was tried too recently or too often to be tried now.
func (m *repairRound) isBackingOff(op *state.Operation, out *repairResult) bool {
	t := out.tries.Of(op)
	if !t.Waits(m.now) {
		return false
	}
	if !t.Withdrawn {
		out.retryAt(t.Next)
	}
	return true
}

// failedBackups returns the instances whose last backup failed too recently to be retried. Only the backup is
// postponed, not other repairs of the instance.
func (m *repairRound) failedBackups(st state.State, out *repairResult) []spec.Address {
	failed := slices.DeleteFunc(out.tries.Waiting(planner.ReasonBackup, m.now), func(a spec.Address) bool {
		in := st.Desired.Index.Instances[a]
		return in == nil || in.Backup == nil
	})
	for _, a := range failed {
		out.retryAt(out.tries.Of(&state.Operation{Instance: a, Reason: state.Reason{Code: planner.ReasonBackup}}).Next)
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

// addressesToHold returns the addresses of the changes that may not be made automatically now, and adds the reasons to
// out. st is the state from which the plan was computed.
func (m *repairRound) addressesToHold(plan *planner.Plan, open bool, out *repairResult) []spec.Address {
	uncapped := m.policy
	uncapped.Cap.Off = true
	ops := map[string]*state.Operation{}
	for i := range plan.Operations {
		ops[plan.Operations[i].ID] = &plan.Operations[i]
	}
	var hold []spec.Address
	for i := range plan.Changes {
		ch := &plan.Changes[i]
		if len(ch.Operations) == 0 || ch.Action == planner.ActContinue {
			continue
		}
		if op := ops[ch.Operations[0]]; op != nil && m.isBackingOff(op, out) {
			hold = append(hold, ch.Address)
			continue
		}
		kind := drift.KindOf(ch.Reason.Code)
		policy := drift.PolicyFor(m.c.rec.State(), kind, ch.Address)
		verdict := planner.Judge(&planner.Plan{Changes: []planner.Change{*ch}, Summary: plan.Summary}, uncapped)
		if policy == state.DriftMend && verdict.Auto && !(open && kind == drift.Unfinished) {
			continue
		}
		hold = append(hold, ch.Address)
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
	return hold
}

// approvePlan observes the plan's hosts again, and approves the plan if it is unchanged.
func (m *repairRound) approvePlan(
	ctx context.Context, plan *planner.Plan, opts planner.Options, out *repairResult,
) error {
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
	approved, err := c.approveLocked(ctx, a, c.rec.State(),
		func() (*planner.Plan, *planner.Observed, state.State, error) {
			if err := m.observeAgain(ctx, hostsOf(plan)); err != nil {
				return nil, nil, state.State{}, err
			}
			st := c.rec.State()
			now := m.computePlan(st, opts)
			now.Freeze = nil // Freezing needs an observation of other hosts.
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
		out.next, out.changed = time.Now().Add(minRest), hostsOf(plan)
		return nil
	}
	out.approved = kinds
	c.log.Info("mending", "request", a.Request, "operations", len(plan.Operations))
	out.unwritten, err = c.Notes(ctx, describeChanges(plan))
	return err
}

// describeChanges returns a history note for each repair in the plan.
func describeChanges(plan *planner.Plan) (all []Note) {
	for i := range plan.Changes {
		ch := &plan.Changes[i]
		if len(ch.Operations) > 0 && ch.Action != planner.ActContinue && !ch.Routine() {
			all = append(all, Note{ch.Address, fmt.Sprintf("%s: %s", ch.Action, ch.Reason.Message)})
		}
	}
	return all
}

// hostsOf lists the hosts that the plan's operations involve.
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

// observeAgain looks at some hosts once more.
func (m *repairRound) observeAgain(ctx context.Context, addresses []spec.Address) error {
	c := m.c
	defer c.hosts.hold()()
	st := c.rec.State()
	l := c.newObserveRequest(st, nil)
	l.Brief = true
	for _, a := range addresses {
		if h, err := c.hosts.findBlock(a); err == nil {
			l.Hosts = append(l.Hosts, h)
		}
	}
	seen, err := l.At(ctx, time.Now().UTC())
	if err != nil {
		return err
	}
	part := observe.Partial{Seen: seen, Brief: true}
	c.mergeObserved(part)
	m.seen = observe.Merge(m.seen, part)
	return nil
}
