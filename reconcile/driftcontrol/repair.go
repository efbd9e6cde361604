package driftcontrol

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/planner/external"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/extscheduler"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/reconcile/observe"
	"github.com/novaplan/novaplan/reconcile/observe/portability"
	"github.com/novaplan/novaplan/spec"
)

// repairRound plans and approves repairs once. It runs in its own goroutine, on copies of the controller's state.
type repairRound struct {
	env            Env
	meter          Meter
	policy         planner.Policy
	settings       state.Settings
	now            time.Time
	cutOff         string          // why nothing may be repaired, or ""
	hold           []spec.Address  // instances and hosts that may not be repaired yet
	renamed        []drift.Finding // domains whose new names are to be recorded
	inventoryDirty bool
	notes          []commit.Note
	seen           *observed.Fleet  // the observation on which hold is based; anything newer is unconfirmed
	answers        external.Answers // of the external scheduler, so that all plans of the round agree
	computing      time.Duration    // see repairResult

	startBy map[spec.Address]time.Time // see roundState
}

// repairResult is the result of a repairRound.
type repairResult struct {
	waits          []string // reasons why repairs are postponed, for the status
	tries          drift.AllTries
	computing      time.Duration // time spent planning, without that of waiting for hosts
	next           time.Time     // when postponed work becomes due
	approved       map[drift.Kind]int
	gaps           []drift.Gap    // what stays unreached after the round
	hasPlan        bool           // the round has looked for gaps
	unfinished     []drift.Report // unapplied parts of the spec that the round leaves open
	changed        []spec.Address // hosts that changed during the round and must be observed again
	unwritten      []commit.Note  // notes that could not be written
	inventoryDirty bool           // an inventory still has to be recorded

	startBy map[spec.Address]time.Time // see roundState
}

// retryAt requests another round no later than at. It ignores the zero time.
func (r *repairResult) retryAt(at time.Time) {
	if !at.IsZero() && (r.next.IsZero() || at.Before(r.next)) {
		r.next = at
	}
}

// run writes pending notes and inventories, and approves the repairs that the policy allows.
func (r *repairRound) run(ctx context.Context) (repairResult, error) {
	out := repairResult{unwritten: r.notes, inventoryDirty: r.inventoryDirty, startBy: map[spec.Address]time.Time{}}
	seen := r.env.Observer.Last()
	if seen != nil { // An old copy of the record must not write anything about the hosts.
		if hosts, epoch := planner.Behind(r.env.Record.State(), seen); len(hosts) > 0 {
			out.waits = []string{
				fmt.Sprintf("epoch %d has worked on %d hosts: this record is an old copy", epoch, len(hosts)),
			}
			if st := r.env.Record.State(); r.seen != nil && st.Desired != nil {
				r.findGaps(ctx, st, drift.RepairOptions(r.settings), &out)
			}
			return out, nil
		}
	}
	unwritten, err := commit.Notes(ctx, r.env.Record, r.env.Log, r.notes)
	out.unwritten = unwritten
	if err != nil {
		return out, err
	}
	if seen == nil || r.seen == nil {
		return out, nil // There are no hosts.
	}
	if r.inventoryDirty {
		if err := r.recordInventory(ctx, seen); err != nil {
			return out, err
		}
	}
	out.inventoryDirty = false
	st := r.env.Record.State()
	if st.Desired == nil || st.Revision == 0 {
		return out, nil
	}
	begun := time.Now()
	out.tries = drift.TriesOf(st)
	out.computing = time.Since(begun)
	if r.cutOff != "" {
		out.waits = []string{r.cutOff}
		return out, nil
	}
	if err := r.recordRenamedDomains(ctx, st); err != nil {
		return out, err
	}
	err = r.planAndApprove(ctx, &out)
	return out, err
}

// recordInventory commits changed inventories, but never during an approval. An approval records the pools of its spec
// before its revision, and an observation under the older revision would remove them again.
func (r *repairRound) recordInventory(ctx context.Context, seen *observed.Fleet) error {
	r.env.Approving.Lock()
	defer r.env.Approving.Unlock()
	return r.env.Actions.RecordInventory(ctx, seen)
}

// recordRenamedDomains records the new names of domains that were renamed by hand. Nothing depends on the names, and a
// running domain can't be renamed back.
func (r *repairRound) recordRenamedDomains(ctx context.Context, st state.State) error {
	seen := r.env.Observer.Last()
	var renamed []state.Instance
	for _, f := range r.renamed {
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
	err := commit.One(ctx, r.env.Record, state.Command{
		Restore: &state.RecordFound{Instances: renamed, By: commit.ByController, Known: true},
	})
	if commit.RefusalOf(err) != nil {
		return nil // One of the instances is busy. The next round tries again.
	}
	return err
}

// schedulerRest is the time until a failed scheduler is tried again. No host announces that it has recovered.
const schedulerRest = time.Minute

// maxPasses limits how often a round computes a plan. Each pass holds back the changes that may not be made
// automatically, which occasionally makes room for new ones.
const maxPasses = 16

// computePlan plans as of the start of the round, or of the last observation if that is later. Work can become due
// without any change on a host.
func (r *repairRound) computePlan(ctx context.Context, st state.State, opts plan.Options) *plan.Plan {
	now := r.now.UTC()
	if r.seen.At.After(now) {
		now = r.seen.At
	}
	return portability.Plan(ctx, r.env.Hosts.Connect, st, r.seen, func(seen *observed.Fleet) *plan.Plan {
		opts.Answers = r.answers
		begun := time.Now()
		plan := extscheduler.Plan(ctx, st, seen, now, opts)
		r.answers, r.computing = plan.Answers, r.computing+time.Since(begun)
		return plan
	})
}

// findGaps computes the plan without any holds, and reads the gaps from it.
func (r *repairRound) findGaps(
	ctx context.Context, st state.State, opts plan.Options, out *repairResult,
) *plan.Plan {
	opts.Hold = nil
	p := r.computePlan(ctx, st, opts)
	whole := p
	for op := range st.Open() {
		if op.IsScheduledCopy() && !op.IsReleased() { // It would hide the gaps of its guest.
			opts.Leave = append(slices.Clip(opts.Leave), plan.ReasonBackup)
			whole = r.computePlan(ctx, st, opts)
			break
		}
	}
	out.gaps, out.hasPlan = drift.Gaps(st, whole, out.tries), true
	return p
}

// planAllowedChanges replans until the plan has only changes that may be made automatically. converged is false if it
// doesn't get there.
func (r *repairRound) planAllowedChanges(
	ctx context.Context, st state.State, opts *plan.Options, out *repairResult,
) (plan *plan.Plan, converged bool) {
	begun := time.Now()
	defer func() {
		out.computing += r.computing
		r.meter.Planned(ForDrift, time.Since(begun), nil)
	}()
	held := map[spec.Address]bool{}
	plan = r.findGaps(ctx, st, *opts, out)
	for range maxPasses {
		if len(opts.Hold) > 0 {
			plan = r.computePlan(ctx, st, *opts)
		}
		more := r.addressesToHold(st, plan, out)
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
func (r *repairRound) planAndApprove(ctx context.Context, out *repairResult) error {
	st := r.env.Record.State()
	opts := drift.RepairOptions(r.settings)
	opts.Hold, opts.NoBackup = slices.Compact(r.hold), append(r.failedBackups(st, out), heldStops(st)...)
	out.retryAt(planner.NextBackup(st, r.now))
	out.retryAt(planner.NextWindow(st, r.now))
	p, converged := r.planAllowedChanges(ctx, st, &opts, out)
	for _, m := range p.Errors {
		if m.Code == plan.CodeScheduler {
			out.waits = append(out.waits, m.Summary)
			out.retryAt(r.now.Add(schedulerRest))
		}
	}
	if len(p.Freeze) > 0 {
		return r.freezeMisplaced(ctx, p, opts, out)
	}
	switch verdict := r.judge(p); {
	case st.IsHeld("") && (!converged || !outlastsHold(st, p)):
		return nil
	case !converged:
		out.waits = append(out.waits, "automatic repairs can't be separated from other changes: run `novaplan apply`")
		return nil
	case len(p.Operations) == 0:
		return nil
	case len(p.Cancel) > 0 && st.OpenUnreleased() > 0:
		return nil // Approved operations are in progress. Another round follows when they end.
	case !verdict.Auto:
		out.waits = append(out.waits, verdict.Why...)
		return nil
	}
	return r.approvePlan(ctx, p, opts, out)
}

// freezeMisplaced freezes instances that were found on the wrong host, if a second observation of all hosts involved
// confirms it. The round does nothing else.
func (r *repairRound) freezeMisplaced(
	ctx context.Context, plan *plan.Plan, opts plan.Options, out *repairResult,
) error {
	out.next = r.now.Add(minRest)
	before := r.env.Record.State()
	uuids := map[string]bool{}
	at := map[spec.Address]bool{}
	for _, f := range plan.Freeze {
		if in, ok := before.Instances.Get(string(f.Instance)); ok {
			uuids[in.UUID], at[in.Host] = true, true
		}
	}
	for address, h := range r.seen.Hosts {
		if slices.ContainsFunc(h.Domains, func(d observed.Domain) bool { return uuids[d.UUID] }) {
			at[address] = true
		}
	}
	out.changed = slices.Sorted(maps.Keys(at)) // The main loop has to observe these hosts too.
	if err := r.observeAgain(ctx, out.changed); err != nil {
		return err
	}
	again := r.computePlan(ctx, before, opts)
	return r.env.Actions.Freeze(ctx, before, slices.DeleteFunc(again.Freeze, func(f state.Freeze) bool {
		return !slices.ContainsFunc(plan.Freeze, func(o state.Freeze) bool { return o.Instance == f.Instance })
	}))
}

// isBackingOff reports whether the same operation was tried too recently or too often to be tried now.
func (r *repairRound) isBackingOff(op *state.Operation, out *repairResult) bool {
	t := out.tries.Of(op)
	if !t.Waits(r.now) {
		return false
	}
	if !t.Withdrawn {
		out.retryAt(t.Next)
	}
	return true
}

// failedBackups returns the instances whose last backup failed too recently to be retried. Only the backup is
// postponed, not other repairs of the instance.
func (r *repairRound) failedBackups(st state.State, out *repairResult) []spec.Address {
	failed := slices.DeleteFunc(out.tries.Waiting(plan.ReasonBackup, r.now), func(a spec.Address) bool {
		return st.Desired.BackupRules(a) == nil
	})
	for _, a := range failed {
		out.retryAt(out.tries.Of(&state.Operation{Instance: a, Reason: state.Reason{Code: plan.ReasonBackup}}).Next)
	}
	if len(failed) > 0 {
		others := ""
		if n := len(failed) - 1; n > 0 {
			others = fmt.Sprintf(", and %d more", n)
		}
		out.waits = append(out.waits,
			fmt.Sprintf("the last %s of %s failed%s; it is tried again later, and %s says why",
				st.Desired.BackupRules(failed[0]).Noun(), failed[0], others,
				advise.Command("history %s", failed[0])))
	}
	return failed
}

// addressesToHold returns the addresses of the changes that may not be made automatically now, and adds the reasons to
// out. st is the state from which the plan was computed.
func (r *repairRound) addressesToHold(st state.State, p *plan.Plan, out *repairResult) []spec.Address {
	open := drift.HasWorkBesideBackups(st)
	uncapped := r.policy
	uncapped.Cap.Off = true
	ops := map[string]*state.Operation{}
	for i := range p.Operations {
		ops[p.Operations[i].ID] = &p.Operations[i]
	}
	hold := append(r.holdEarlyStarts(st, p, out), holdEarlyCreates(st, p, out)...)
	for i := range p.Changes {
		ch := &p.Changes[i]
		if len(ch.Operations) == 0 || ch.Action == plan.ActContinue {
			continue
		}
		op := ops[ch.Operations[0]]
		isHeld := st.IsHeld(ch.Address.Tenant()) && (op == nil || !planner.OutlastsHold(st, op))
		if isHeld || op != nil && r.isBackingOff(op, out) {
			hold = append(hold, ch.Address)
			continue
		}
		kind := drift.KindOf(ch.Reason.Code)
		policy := drift.PolicyFor(r.env.Record.State(), kind, ch.Address)
		verdict := planner.Judge(&plan.Plan{Changes: []plan.Change{*ch}, Summary: p.Summary}, uncapped)
		if isPreapproved(*ch) || policy == state.DriftMend && verdict.Auto && !(open && kind == drift.Unfinished) {
			continue
		}
		hold = append(hold, ch.Address)
		if policy == state.DriftMend {
			out.waits = append(out.waits, verdict.Why...)
		}
		if kind == drift.Unfinished && !open && policy != state.DriftIgnore {
			out.unfinished = append(out.unfinished, drift.Report{Policy: policy, Since: r.now, Finding: drift.Finding{
				Kind: kind, Address: ch.Address, What: string(ch.Action), Host: ch.From,
				Message: string(ch.Action) + ": " + ch.Reason.Message,
			}})
		}
	}
	out.waits = slices.Compact(slices.Sorted(slices.Values(out.waits)))
	return hold
}

// approvePlan observes the plan's hosts again, and approves the plan if it is unchanged.
func (r *repairRound) approvePlan(
	ctx context.Context, p *plan.Plan, opts plan.Options, out *repairResult,
) error {
	kinds, begun := map[drift.Kind]int{}, map[spec.Address]bool{}
	for i := range p.Changes {
		begun[p.Changes[i].Address] = true
		if len(p.Changes[i].Operations) > 0 && p.Changes[i].Action != plan.ActContinue {
			kinds[drift.KindOf(p.Changes[i].Reason.Code)]++
		}
	}
	r.env.Approving.Lock()
	defer r.env.Approving.Unlock()
	a := planner.Approval{
		Options: opts, Base: p.Base, Digest: p.Digest, By: commit.ByController, Origin: "drift",
		Request: state.RepairRequestPrefix + uuid.NewString(),
	}
	recompute := func() (*plan.Plan, *observed.Fleet, state.State, error) {
		if err := r.observeAgain(ctx, hostsOf(p)); err != nil {
			return nil, nil, state.State{}, err
		}
		st := r.env.Record.State()
		opts.Decisions = true
		now := r.computePlan(ctx, st, opts)
		now.Freeze = nil // Freezing needs an observation of other hosts.
		return now, r.env.Observer.Last(), st, nil
	}
	approved, err := r.env.Actions.Approve(ctx, a, recompute)
	if commit.RefusalOf(err) != nil || errors.Is(err, commit.ErrBlocked) {
		out.waits = append(out.waits, err.Error())
		return nil
	}
	if err != nil {
		return err
	}
	if approved.Stale {
		out.next, out.changed = time.Now().Add(minRest), hostsOf(p)
		return nil
	}
	out.approved = kinds
	out.gaps = slices.DeleteFunc(out.gaps, func(g drift.Gap) bool { return g.Class == drift.Undone && begun[g.Address] })
	r.env.Log.Info("mending", "request", a.Request, "operations", len(p.Operations))
	out.unwritten, err = commit.Notes(ctx, r.env.Record, r.env.Log, describeChanges(p))
	return err
}

// describeChanges returns a history note for each repair in the plan.
func describeChanges(p *plan.Plan) (all []commit.Note) {
	for i := range p.Changes {
		ch := &p.Changes[i]
		if len(ch.Operations) > 0 && ch.Action != plan.ActContinue && !ch.Routine() {
			all = append(all, commit.Note{
				Address: ch.Address, Kind: string(ch.Action), Text: fmt.Sprintf("%s: %s", ch.Action, ch.Reason.Message),
			})
		}
	}
	return all
}

// hostsOf lists the hosts that the plan's operations involve.
func hostsOf(plan *plan.Plan) []spec.Address {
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

// observeAgain observes some hosts briefly and merges the result into the round's observation.
func (r *repairRound) observeAgain(ctx context.Context, addresses []spec.Address) error {
	part, err := r.env.Observer.ObserveBriefly(ctx, addresses)
	if err != nil {
		return err
	}
	r.env.Observer.Merge(part)
	r.seen = observe.Merge(r.seen, part)
	return nil
}
