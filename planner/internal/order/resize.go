package order

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
)

// waitForShrinks makes the arrivals and resizes on a host wait for the guests that shrink there. The simulation can
// then begin with their smaller sizes.
func (s *simulation) waitForShrinks() {
	s.shrinks = map[int][]*draft.Job{}
	for _, j := range s.draft.Jobs {
		if j.Shrinks() {
			in, _ := s.given.State.Instances.Get(string(j.Op.Instance))
			at := s.hosts.Ordinal(in.Host)
			s.shrinks[at] = append(s.shrinks[at], j)
		}
	}
	for _, j := range s.draft.Jobs {
		at := j.To
		if j.Op.Action == state.Resize {
			at = s.hosts.Ordinal(j.Change.From)
		}
		if !j.Approved && !j.Early && at >= 0 && len(s.shrinks[at]) > 0 {
			link([]*draft.Job{j}, s.shrinks[at])
		}
	}
}

// resizeAfterMoves makes a resize wait for the moves to and from its host if any guest leaves that host, because their
// order may rely on the room that the resize takes.
func resizeAfterMoves(given *input.Given, hosts *fleet.Hosts, out *draft.Draft) {
	moves := map[int][]*draft.Job{}
	leaves := map[int]bool{}
	vacating := map[string][]*draft.Job{} // by pool
	for _, j := range out.Jobs {
		if j.Op.Action != state.Migrate && !j.Vacates() {
			continue
		}
		leaves[j.From] = true
		if dir := j.Occupant.Pool.Dir(); j.Vacates() {
			vacating[dir] = append(vacating[dir], j)
		}
		for _, at := range []int{j.From, j.To} {
			if at >= 0 {
				moves[at] = append(moves[at], j)
			}
		}
	}
	for _, j := range out.Jobs {
		if j.Approved || j.Early || j.Op.Action != state.Resize {
			continue
		}
		if at := hosts.Ordinal(j.Change.From); leaves[at] {
			waitForAll(j, moves[at])
		}
		if dir := j.Occupant.Pool.Dir(); given.SharedPools[dir] { // Jobs on any host can free space in a shared pool.
			waitForAll(j, vacating[dir])
		}
	}
}

// waitForAll makes j wait for the given jobs, except those that are dropped or wait for j themselves.
func waitForAll(j *draft.Job, before []*draft.Job) {
	for _, m := range before {
		if !m.Dropped && !slices.Contains(j.After, m) && !comesAfter(m, j, map[*draft.Job]bool{}) {
			j.After = append(j.After, m)
		}
	}
}

// comesAfter reports whether j waits for before, directly or not.
func comesAfter(j, before *draft.Job, seen map[*draft.Job]bool) bool {
	if j == before {
		return true
	}
	seen[j] = true
	return slices.ContainsFunc(j.After, func(k *draft.Job) bool { return !seen[k] && comesAfter(k, before, seen) })
}
