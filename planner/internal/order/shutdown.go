package order

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// shutDownFirst sees to it that a guest which the plan shuts down loses nothing before that. Its stop is in the right
// place already, but a restart needs one of its own. The jobs must be sorted. It reports whether it has added any.
func shutDownFirst(given *input.Given, out *draft.Draft) (added bool) {
	takers := jobsByInstance(out, func(j *draft.Job) bool { return j.Takes && !j.Dropped })
	if len(takers) == 0 {
		return false
	}
	chains := jobsByInstance(out, func(j *draft.Job) bool { return takers[j.Op.Instance] != nil && !j.Dropped })
	for _, j := range slices.Clone(out.Jobs) {
		a := j.Op.Instance
		if len(takers[a]) == 0 || takers[a][0] != j {
			continue
		}
		chain := chains[a]
		first, end := slices.Index(chain, j), slices.IndexFunc(chain, endsGuest)
		if end < 0 {
			continue
		}
		if end > first {
			splitRestart(given, out, chain[first:end+1])
			added = true
		}
		for _, taker := range takers[a] {
			noteWhileOff(taker)
		}
	}
	return added
}

// endsGuest reports whether a job shuts a running guest down. A suspended guest wakes up with what it had, and one
// that is recovered has lost its disks already.
func endsGuest(j *draft.Job) bool {
	return j.Op.ShutsDown() && j.Op.Action != state.Suspend && j.Op.Recovery == nil &&
		j.Change != nil && j.Change.Interrupts
}

// splitRestart adds a stop before some jobs of one guest, of which the last restarts it.
func splitRestart(given *input.Given, out *draft.Draft, jobs []*draft.Job) {
	first, restart := jobs[0], jobs[len(jobs)-1]
	a, reason := restart.Op.Instance, restart.Op.Reason
	reason.Message = "for its " + restart.Noun() + ", before anything is taken from it"
	stop := &draft.Job{From: -1, To: -1, Occupant: first.Occupant, Op: state.Operation{
		Action: state.Stop, Kind: state.ForRestart, Instance: a, From: first.Op.From, Reason: reason,
		Block: restart.Op.Block, CutsPower: restart.Op.Action.ExchangesDisks(),
	}}
	if i := slices.IndexFunc(jobs, func(j *draft.Job) bool { return j.Op.Kind == state.Live }); i >= 0 {
		restart = bootBeforeMove(given, out, stop, jobs[:i], jobs[i])
		jobs = jobs[:i]
	}
	// The guest runs on while its restart has to wait for others.
	for _, j := range jobs {
		waitUnlessAfter(stop, j.After, first)
	}
	first.WaitFor(stop)
	restart.WaitFor(stop)
	for _, j := range jobs {
		if j.Takes {
			restart.WaitFor(j)
		}
	}
	restart.Op.WasOn = true
	restart.Change.Details = slices.DeleteFunc(slices.Clone(restart.Change.Details), func(text string) bool {
		return text == draft.RestartDetail
	})
	out.Add(stop, &plan.Change{
		Address: a, Name: a.Short(), Action: plan.ActStop, From: hostOf(given, a), Reason: reason, Interrupts: true,
	})
}

// waitUnlessAfter makes a stop wait for those of some jobs that don't come after first.
func waitUnlessAfter(stop *draft.Job, jobs []*draft.Job, first *draft.Job) {
	for _, before := range jobs {
		if !comesAfter(before, first, map[*draft.Job]bool{}) {
			stop.WaitFor(before)
		} else if before.Op.Action == state.Barrier {
			waitUnlessAfter(stop, before.After, first)
		}
	}
}

// bootBeforeMove adds a boot between the jobs of a guest that is off and its live move, which keeps the guest up while
// its disks are copied.
func bootBeforeMove(
	given *input.Given, out *draft.Draft, stop *draft.Job, jobs []*draft.Job, move *draft.Job,
) *draft.Job {
	a, reason := stop.Op.Instance, state.Reason{Code: stop.Op.Reason.Code, Message: "so that it can move live"}
	boot := out.Add(&draft.Job{From: -1, To: -1, Occupant: stop.Occupant, After: slices.Clone(jobs), Op: state.Operation{
		Action: state.Reboot, Kind: state.Soft, Instance: a, From: stop.Op.From, Reason: reason, Block: stop.Op.Block,
	}}, &plan.Change{
		Address: a, Name: a.Short(), Action: plan.ActStart, From: hostOf(given, a), Reason: reason, Interrupts: true,
	})
	move.WaitFor(boot)
	return boot
}

func hostOf(given *input.Given, a spec.Address) spec.Address {
	in, _ := given.State.Instances.Get(string(a))
	return in.Host
}

// noteWhileOff turns a job that was planned for a running guest into one for a guest that is off.
func noteWhileOff(j *draft.Job) {
	j.Op.WhileOff = true
	if j.Op.Action != state.Detach {
		j.Op.Block, j.Change.Interrupts = "", false
		j.Change.Details = []string{"while it is off"}
	}
}
