package order

import (
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// checks holds, by instance, the last job that waits until its guest is ready.
type checks map[spec.Address]*draft.Job

// addChecks adds a readiness check after each boot that doesn't wait by itself, and one for each guest that is away
// since an earlier operation.
func addChecks(given *input.Given, out *draft.Draft) checks {
	last, needed := checks{}, map[spec.Address]bool{}
	for _, j := range slices.Clone(out.Jobs) {
		want := given.Index.Instances[j.Op.Instance]
		if want == nil || !j.Op.WatchesGuest() && !j.NeedsCheck() && j.Op.Action != state.Stop {
			continue
		}
		if !j.Approved && j.TakesGuestAway() {
			needed[j.Op.Block] = true
		}
		switch watch := given.Desired.WatchOf(want.Address); {
		case !watch.IsSet() || !isMeantToRun(want):
		case j.Op.WatchesGuest():
			last[want.Address] = j
		case j.Approved || j.Op.Action == state.Stop:
		case watch.Ready != nil || j.Op.Block != "" || j.Op.Reason.Code == plan.ReasonRoll:
			check := newCheck(given, want, j.Op.Reason.Code)
			check.After, check.Change = []*draft.Job{j}, j.Change
			last[want.Address] = out.Add(check, nil)
		}
	}
	for _, in := range given.State.Setbacks() {
		if want := given.Index.Instances[in.Address]; in.Setback.Away && want != nil &&
			(needed[given.State.UpdateScope(want)] && mayHoldUp(given, in.Address) || isDueForCheck(given, out, in)) {
			last.checkAgain(given, out, in, in.Setback.Why)
		}
	}
	for _, a := range slices.Sorted(maps.Keys(out.Unchecked)) { // The edit that ended a check may restart nothing.
		if in, ok := given.State.Instances.Get(string(a)); ok && !given.IsEvacuation() {
			last.checkAgain(given, out, in, "it hasn't been seen ready since its boot")
		}
	}
	return last
}

// checkAgain adds a check of its own for a guest that should run, unless a job waits for it already.
func (last checks) checkAgain(given *input.Given, out *draft.Draft, in *state.Instance, why string) {
	want := given.Index.Instances[in.Address]
	if want == nil || last[in.Address] != nil || !isMeantToRun(want) || in.Stopped ||
		!given.Desired.WatchOf(in.Address).IsSet() {
		return
	}
	last[in.Address] = out.Add(newCheck(given, want, ""), &plan.Change{
		Address: in.Address, Name: in.Address.Short(), Action: plan.ActCheckReady, From: in.Host,
		Reason: state.Reason{Code: plan.ReasonNotReady, Message: why},
	})
}

// newCheck returns the check of a boot that has this reason code.
func newCheck(given *input.Given, want *spec.Instance, cause string) *draft.Job {
	j := &draft.Job{From: -1, To: -1, Op: state.Operation{
		Action: state.CheckReady, Instance: want.Address, Block: given.State.UpdateScope(want),
		Reason: state.Reason{Code: plan.ReasonNotReady},
	}}
	if (cause == plan.ReasonRoll || cause == plan.ReasonHostDrain) && !given.State.MayHoldHosts(want.Address) {
		j.Op.Kind = state.Lenient
	}
	return j
}

// mayHoldUp reports whether the plan's work waits for an instance that isn't ready.
func mayHoldUp(given *input.Given, a spec.Address) bool {
	return a.Tenant() == given.Options.Tenant || given.State.MayHoldHosts(a)
}

// isDueForCheck reports whether an ordinary plan looks whether a guest that is away has got ready.
func isDueForCheck(given *input.Given, out *draft.Draft, in *state.Instance) bool {
	return out.Running[in.Address] && given.Chooses(in.Address) && len(given.Options.Asks) == 0
}

func isMeantToRun(want *spec.Instance) bool { return want.State == spec.Running || want.State == "" }

// mendFirst lets no guest of a scope be interrupted until those that are away are ready, and until the one that has
// halted the rollout has passed.
func mendFirst(given *input.Given, out *draft.Draft, last checks) {
	if len(last) == 0 {
		return
	}
	isFirst, first := map[spec.Address]bool{}, map[spec.Address][]*draft.Job{}
	for _, j := range out.Jobs {
		a := j.Op.Instance
		if check := last[a]; check != nil && !isFirst[a] && mayHoldUp(given, a) && isAway(given, out, j) {
			isFirst[a], first[check.Op.Block] = true, append(first[check.Op.Block], check)
		}
	}
	earlier := map[*draft.Job]bool{}
	for _, j := range out.Jobs {
		if last[j.Op.Instance] == j && isFirst[j.Op.Instance] {
			markWithDependencies(j, earlier)
		}
	}
	for _, j := range out.Jobs {
		if !j.Approved && j.TakesGuestAway() && !isFirst[j.Op.Instance] && !earlier[j] {
			link([]*draft.Job{j}, first[j.Op.Block])
		}
	}
}

// isAway reports whether a job shows that its guest doesn't serve now, or has halted a rollout.
func isAway(given *input.Given, out *draft.Draft, j *draft.Job) bool {
	in, exists := given.State.Instances.Get(string(j.Op.Instance))
	return exists && (in.Setback != nil || out.Unchecked[in.Address] ||
		!j.Approved && (j.Op.Action == state.StartUp || j.Op.Action == state.RecreateDomain))
}

func markWithDependencies(j *draft.Job, marked map[*draft.Job]bool) {
	if !marked[j] {
		marked[j] = true
		for _, before := range j.After {
			markWithDependencies(before, marked)
		}
	}
}
