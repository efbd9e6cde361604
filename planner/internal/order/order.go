package order

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/schedule"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Jobs sets the hardware and the After of every job, and sorts the draft's jobs topologically. It may add hops, and
// marks the jobs that have no legal order as Dropped.
func Jobs(given *input.Given, hosts *fleet.Hosts, picker *schedule.Picker, out *draft.Draft) {
	chainPerInstance(given, out)
	startAfterGroupMoves(given, out)
	checks := addChecks(given, out)
	applyDependsOn(given, out, checks)
	waitForRoom(out)
	s := &simulation{given: given, hosts: hosts, picker: picker, draft: out, tight: map[int]*tightHost{}}
	s.waitForShrinks()
	s.assignHardware()
	if slices.ContainsFunc(out.Jobs, func(j *draft.Job) bool { return j.From >= 0 }) {
		s.findTightHosts()
	}
	s.findFullPools()
	// An early job that waits for others may close a cycle, which only the simulation finds.
	mayCycle := slices.ContainsFunc(out.Jobs, func(j *draft.Job) bool { return j.Early && len(j.After) > 0 })
	if len(s.tight) > 0 || len(s.full) > 0 || len(s.unassigned) > 0 || mayCycle {
		s.run()
	}
	resizeAfterMoves(given, hosts, out)
	stopWholeBlocksAtOnce(given, out)
	mendFirst(given, out, checks)
	restartAfterDependencies(given, out, checks)
	sortStartsByPriority(given, out)
	sortTopologically(out)
	if shutDownFirst(given, out) {
		sortTopologically(out)
	}
}

// chainPerInstance puts the jobs of each instance in sequence: adopt or put back, redefine, restore or snapshot, what
// takes something away, rebuild, move, stop, resize or attach, other changes, pause or suspend, replica, backup, key.
// An early stop or resize comes right before the move, and any stop before what takes something away. An early resume
// comes first, but a paused guest gets its new filters before it runs again.
func chainPerInstance(given *input.Given, out *draft.Draft) {
	last, migrated := map[spec.Address]*draft.Job{}, map[spec.Address]bool{}
	paused := jobsByInstance(out, func(j *draft.Job) bool { return j.Early && j.Op.Action == state.Resume })
	takers := jobsByInstance(out, func(j *draft.Job) bool { return j.Takes })
	for rank := firstRank; rank <= lastRank; rank++ {
		for _, j := range out.Jobs {
			if j.Approved || j.Op.Instance == "" || rankOf(j, paused, takers) != rank {
				continue
			}
			mayBeElsewhere := migrated[j.Op.Instance]
			if before := last[j.Op.Instance]; before != nil && !slices.Contains(j.After, before) {
				j.After = append(j.After, before)
				mayBeElsewhere = mayBeElsewhere || before.To >= 0 || before.Op.From == ""
			}
			switch {
			case j.Op.Action == state.Migrate:
				migrated[j.Op.Instance] = true
			case mayBeElsewhere:
				j.Op.From = "" // The host is not known yet: the earlier job may be retried on another.
			}
			last[j.Op.Instance] = j
		}
	}
}

const firstRank, lastRank = -3, 11

func rankOf(j *draft.Job, paused, takers map[spec.Address][]*draft.Job) int {
	switch {
	case j.Op.IsScheduledCopy() && !j.RunsFirst:
		return 10
	case j.Op.Action == state.Adopt, j.Op.Action == state.PutBack:
		return firstRank
	case j.Op.Action == state.Redefine && paused[j.Op.Instance] != nil:
		return -2
	case j.Early && j.StartsGuest():
		return -1
	case j.Op.Action == state.Stop && takers[j.Op.Instance] != nil:
		return 2
	case j.Takes, j.Op.Action == state.Detach:
		return 3
	case j.Early:
		return 4
	case j.Op.Action == state.Rewire, j.Op.Action == state.Create, j.Op.Action == state.Redefine,
		j.Op.Kind == state.OfDisks:
		return 0
	case j.Op.Action == state.RecreateDomain, j.Op.Action == state.SnapshotOrBackup:
		return 1
	case j.Op.Action == state.RebuildOrRestore, draft.Releases(&j.Op):
		return 4
	case j.Op.Action == state.Migrate:
		return 5
	case j.Op.Action == state.Stop:
		return 6
	case j.Op.Action == state.Resize, j.Op.Action == state.Attach: // A guest that is started boots with its volumes.
		return 7
	case j.Op.Action == state.Pause, j.Op.Action == state.Suspend, j.Op.Action == state.PlaceReplica:
		return 9
	case j.Op.Action == state.DeliverKey: // It fails in a guest without an agent, which must hold nothing else up.
		return lastRank
	}
	return 8
}

// waitForRoom makes a guest that arrives on a host wait for the guests that the plan moves off that host beforehand, to
// make room or by a rebalance. A departing guest may exclude the arriving one by a placement rule that the simulation
// doesn't check, such as different_host.
func waitForRoom(out *draft.Draft) {
	gone := map[int][]*draft.Job{}
	for _, j := range out.Jobs {
		if j.Approved {
			continue
		}
		for _, before := range gone[j.To] {
			j.WaitFor(before)
		}
		if code := j.Op.Reason.Code; code == plan.ReasonMakeRoom || code == plan.ReasonRebalance {
			gone[j.From] = append(gone[j.From], j)
		}
	}
}

// startAfterGroupMoves delays the start of an instance until its group has moved, if the group may be split only
// because it is off.
func startAfterGroupMoves(given *input.Given, out *draft.Draft) {
	moves := map[spec.Address][]*draft.Job{} // by group
	for _, j := range out.Jobs {
		if j.Op.Unit != "" {
			moves[j.Op.Unit] = append(moves[j.Op.Unit], j)
		}
	}
	for _, j := range out.Jobs {
		if j.Approved || j.Op.Action != state.StartUp {
			continue
		}
		g := given.Index.Groups[j.Occupant.Group]
		if g == nil || g.Policy != spec.Affinity || g.SplitWhileMoving {
			continue
		}
		for _, m := range moves[g.Address] {
			j.WaitFor(m)
		}
	}
}

// sortTopologically puts each job after its dependencies, and keeps the order of decision otherwise. A new job that
// waits for a dropped one is dropped too.
func sortTopologically(out *draft.Draft) {
	sorted := make([]*draft.Job, 0, len(out.Jobs))
	visited := make(map[*draft.Job]bool, len(out.Jobs))
	var visit func(j *draft.Job)
	visit = func(j *draft.Job) {
		if visited[j] {
			return
		}
		visited[j] = true
		for _, before := range j.After {
			visit(before)
			j.Dropped = j.Dropped || before.Dropped && !j.Approved
		}
		sorted = append(sorted, j)
	}
	for _, j := range out.Jobs {
		visit(j)
	}
	out.Jobs = sorted
}
