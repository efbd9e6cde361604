package guard

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// ObstaclesToShutdown returns those of a guest's start obstacles that keep an operation from shutting it down. A roll
// stops a guest in order to reboot its host, so all of them count then.
func ObstaclesToShutdown(op *state.Operation, all state.Obstacles, want *spec.Instance) state.Obstacles {
	if op.Action == state.Stop && op.Reason.Code == plan.ReasonRoll {
		return all.Heeded(want)
	}
	return all.Heeded(want).ToShutdown(op)
}

// RefuseOneWayJobs drops the jobs that would shut down an adopted guest which can't start again, or start one on a
// device that may be another's. It sees the jobs of all phases. Those that wait for a dropped job are dropped too.
func RefuseOneWayJobs(given *input.Given, out *draft.Draft) {
	for _, j := range out.Jobs {
		if j.Approved || j.Dropped || j.Recording || j.Op.Action != state.StartUp && !j.Op.ShutsDown() {
			continue
		}
		in, ok := given.State.Instances.Get(string(j.Op.Instance))
		if !ok {
			continue
		}
		all, want := given.State.RecordedStartObstacles(in), given.Index.Instances[in.Address]
		found := ObstaclesToShutdown(&j.Op, all, want)
		m := plan.Message{Code: plan.CodeAdopted, Address: in.Address, Blocks: len(given.Options.Asks) > 0}
		if o := all.To(state.CanStart); o != nil && j.Op.Action == state.StartUp {
			m.Summary = fmt.Sprintf("%s isn't started: %s", in.Address, o.Why)
			m.Detail = []string{"Remedy: " + o.Cure + "."}
		} else if len(found) > 0 && j.Change != nil && j.Change.Interrupts {
			m.Summary = fmt.Sprintf("%s isn't shut down for its %s, because it %s",
				in.Address, j.Noun(), found[0].Lack())
			m.Detail = found.Explain(in.Address)
		} else {
			continue
		}
		if want != nil {
			m.Source = want.Source
		}
		out.Fail(m)
		dropWithFollowers(out, j, j.Op.Subject())
	}
}

// RefuseRestartsWithoutPool drops the jobs that would shut a guest down on a host that then couldn't start it, because
// a directory with one of its disks is unusable there.
func RefuseRestartsWithoutPool(given *input.Given, out *draft.Draft) {
	for _, j := range out.Jobs {
		if j.Approved || j.Dropped || !j.Op.Restarts() || j.Change == nil || !j.Change.Interrupts {
			continue
		}
		in, ok := given.State.Instances.Get(string(j.Op.Instance))
		for i := 0; ok && given.Observed.Hosts[in.Host] != nil && i < len(in.Disks) && !j.Dropped; i++ {
			pool, seen := in.PoolOf(in.Disks[i]), given.Observed.Hosts[in.Host]
			m := plan.Message{Code: plan.CodePoolIdle, Address: in.Address, Blocks: len(given.Options.Asks) > 0,
				Summary: fmt.Sprintf("%s is left running, because it couldn't start again: pool %s of %s ",
					in.Address, pool.Dir(), given.HostName(in.Host))}
			isReplaced := j.Op.Action == state.RebuildOrRestore && given.AskFor(in.Address) != nil
			switch p := seen.PoolProblem(pool.Dir()); {
			case p != nil && pool.Traits().Files && (p.Guarded || p.Lost):
				m.Summary, m.Detail = m.Summary+p.Clause(), []string{"To mend it, " + p.Fix("")}
			case seen.LooksUnmounted(pool.Dir()) && !isReplaced:
				m.Summary += observed.UnmountedClause
			default:
				continue
			}
			out.Fail(m)
			dropWithFollowers(out, j, j.Op.Subject())
		}
	}
}

// dropWithFollowers drops a job and those that wait for it, and reports the other objects that this holds up.
// cause is the subject of the job, or of the one that a barrier waits for.
func dropWithFollowers(out *draft.Draft, first *draft.Job, cause spec.Address) {
	first.Dropped = true
	for _, j := range out.Jobs {
		if j.Dropped || j.Approved || !slices.Contains(j.After, first) {
			continue
		}
		a := j.Op.Subject()
		if j.Op.Action == state.Barrier {
			a = cause
		}
		if a != cause {
			out.Fail(plan.Message{Code: plan.CodeTransition, Address: a, Summary: fmt.Sprintf(
				"%s: its %s is left out, because it waits for %s", a, j.Noun(), cause)})
		}
		dropWithFollowers(out, j, a)
	}
}
