package order

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/schedule"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/spec"
)

// simulation carries out the jobs on a picture of the current fleet, to learn which must wait for which.
type simulation struct {
	given  *input.Given
	hosts  *fleet.Hosts
	picker *schedule.Picker
	draft  *draft.Draft

	current *placement.Fleet     // the fleet after the jobs in done
	tight   map[int]*tightHost   // by ordinal
	full    map[string]*fullPool // by path
	shrinks map[int][]*draft.Job // by ordinal
	done    map[*draft.Job]bool
	// moved holds the departures so far, by server group. An instance that joins an affinity group waits for them.
	moved map[spec.Address][]*draft.Job
	// secondLeg maps the first migration of a hop to the second.
	secondLeg map[*draft.Job]*draft.Job
	// departed holds all departures so far, in order. A host that a hop makes tight later needs its share of them.
	departed []*draft.Job
	// unassigned holds the jobs for which assignHardware found nothing.
	unassigned []*draft.Job
}

// tightHost is a host whose arrivals do not all fit before its departures.
type tightHost struct {
	left        []*draft.Job // departures carried out, in order
	arrived     []*draft.Job
	mayDeadlock bool // a departure goes to another tight host, so arrivals must keep their order
}

// findTightHosts finds the hosts where order matters.
func (s *simulation) findTightHosts() {
	arrivals, departures := map[int][]*draft.Job{}, map[int]bool{}
	for _, j := range s.draft.Jobs {
		if at := arrivalHost(j); at >= 0 {
			arrivals[at] = append(arrivals[at], j)
		}
		if j.From >= 0 {
			departures[j.From] = true
		}
	}
	if len(arrivals) == 0 {
		return
	}
	trial := s.initialFleet()
	for at := range s.hosts.All {
		for _, j := range arrivals[at] {
			if !departures[at] && !s.hasAffinity(j) {
				continue
			}
			if draft.Fits(s.given, trial, at, j) {
				j.Arrive(trial)
			} else {
				s.tight[at] = &tightHost{}
			}
		}
	}
	for _, j := range s.draft.Jobs {
		if t := s.tight[j.From]; t != nil && s.tight[j.To] != nil {
			t.mayDeadlock = true
		}
	}
}

// initialFleet returns the current fleet with the approved resizes applied, because those may start at any time.
// The guests that shrink first have their new size.
func (s *simulation) initialFleet() *placement.Fleet {
	f := fleet.Current(s.given, s.hosts)
	for _, j := range s.draft.Jobs {
		if j.Shrinks() {
			fleet.ApplyShrink(s.given, f, &j.Op)
		} else if j.Approved && j.Op.Action == state.Resize && j.Op.Phase == state.Pending {
			fleet.ApplyResize(s.given, f, &j.Op)
		}
	}
	return f
}

// hasAffinity reports whether the job's instance is in an affinity group, so that its start depends on where the others
// are.
func (s *simulation) hasAffinity(j *draft.Job) bool {
	g := s.given.Index.Groups[j.Occupant.Group]
	return g != nil && g.Policy == spec.Affinity
}

// arrivalHost returns the host on which a job takes room, or -1 if it takes none or already has it.
func arrivalHost(j *draft.Job) int {
	if j.Approved && j.Op.Phase != state.Pending || j.Op.Reverts {
		return -1
	}
	return j.To
}

// run carries out the jobs until all are done or none can start.
func (s *simulation) run() {
	s.current, s.done, s.moved = s.initialFleet(), map[*draft.Job]bool{}, map[spec.Address][]*draft.Job{}
	s.secondLeg = map[*draft.Job]*draft.Job{}
	left := slices.Clone(s.draft.Jobs)
	slices.SortStableFunc(left, func(a, b *draft.Job) int { return urgency(a) - urgency(b) })
	for len(left) > 0 {
		var blocked []*draft.Job
		for _, j := range left {
			if !s.tryJob(j) {
				blocked = append(blocked, j)
			}
		}
		if len(blocked) == len(left) && !s.breakCycle(blocked) {
			s.dropBlocked(blocked)
			return
		}
		left = blocked
	}
}

// urgency sorts the jobs that free room before those that take it.
func urgency(j *draft.Job) int {
	switch {
	case j.Approved:
		return 0
	case j.Vacates():
		return 1
	case j.Op.Action == state.Migrate:
		return 2
	}
	return 3
}

// isReady reports whether all the jobs that j waits for are done.
func (s *simulation) isReady(j *draft.Job) bool {
	for _, before := range j.After {
		if !s.done[before] {
			return false
		}
	}
	return true
}

// tryJob carries out a job if it can start now, and reports whether it did.
func (s *simulation) tryJob(j *draft.Job) bool {
	if !s.isReady(j) || slices.Contains(s.unassigned, j) {
		return false
	}
	if at := arrivalHost(j); at >= 0 {
		if !draft.Fits(s.given, s.current, at, j) {
			return false
		}
		s.waitForDepartures(j, at)
		s.waitForSpace(j, at)
		if s.hasAffinity(j) {
			for _, m := range s.moved[j.Occupant.Group] {
				lostTogether := j.Op.Kind.FromDead() && m.From == j.From && m.To == j.To
				if !lostTogether && (m.Op.Unit == "" || m.Op.Unit != j.Op.Unit) {
					j.WaitFor(m)
				}
			}
		}
		j.Arrive(s.current)
	}
	if j.From >= 0 {
		if j.Vacates() {
			s.current.Terminate(j.From, j.Occupant)
		} else {
			s.current.Remove(j.From, j.Occupant)
			j.HoldSource(s.given, s.current)
			if j.Op.Keep > 0 {
				s.current.Discard(j.From, j.Occupant.Pool, j.Occupant.TrashMiB)
			}
		}
		s.moved[j.Occupant.Group] = append(s.moved[j.Occupant.Group], j)
		s.departed = append(s.departed, j)
		if t := s.tight[j.From]; t != nil {
			t.left = append(t.left, j)
		}
		if p := s.full[j.Occupant.Pool.Dir()]; p != nil && j.Vacates() {
			p.left = append(p.left, j)
		}
	}
	s.done[j] = true
	return true
}

// waitForDepartures makes an arrival at a tight host wait for the departures without which it would not fit.
func (s *simulation) waitForDepartures(j *draft.Job, at int) {
	t := s.tight[at]
	if t == nil {
		return
	}
	var back []*draft.Job
	for i := len(t.left) - 1; i >= 0 && draft.Fits(s.given, s.current, at, j); i-- {
		s.current.Put(at, t.left[i].Occupant)
		back = append(back, t.left[i])
	}
	needed := len(t.left) - len(back)
	if !draft.Fits(s.given, s.current, at, j) {
		needed++
	}
	for _, d := range back {
		s.current.Remove(at, d.Occupant)
	}
	for _, d := range t.left[:min(needed, len(t.left))] {
		j.WaitFor(d)
	}
	if t.mayDeadlock {
		for _, a := range t.arrived {
			j.WaitFor(a)
		}
	}
	t.arrived = append(t.arrived, j)
}
