package order

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
)

// fullPool is a shared pool whose new disks do not all fit before others are gone, on whichever hosts.
type fullPool struct {
	left []*draft.Job // terminations carried out, in order
}

// findFullPools finds the shared pools where order matters.
func (s *simulation) findFullPools() {
	wanted, leaves := map[string]int64{}, map[string]bool{}
	for _, j := range s.draft.Jobs {
		dir := j.Occupant.Pool.Dir()
		switch {
		case !s.given.SharedPools[dir]:
		case j.Vacates():
			leaves[dir] = true
		case createsDisks(j):
			wanted[dir] += j.Occupant.Size.TotalDiskMiB()
		}
	}
	if len(leaves) == 0 || len(wanted) == 0 {
		return
	}
	s.full = map[string]*fullPool{}
	now := s.initialFleet()
	for _, j := range s.draft.Jobs {
		dir := j.Occupant.Pool.Dir()
		if !createsDisks(j) || !leaves[dir] || s.full[dir] != nil {
			continue
		}
		if p := now.Hosts[j.To].Pool(j.Occupant.Pool); p.Used()+wanted[dir] > p.AllowedMiB {
			s.full[dir] = &fullPool{}
		}
	}
}

// createsDisks reports whether a job takes pool space that is not yet reserved.
func createsDisks(j *draft.Job) bool { return j.Op.Action == state.Create && arrivalHost(j) >= 0 }

// waitForSpace makes a create in a full pool wait for the terminations without which it would not fit.
func (s *simulation) waitForSpace(j *draft.Job, at int) {
	full := s.full[j.Occupant.Pool.Dir()]
	if full == nil || !createsDisks(j) {
		return
	}
	p := s.current.Hosts[at].Pool(j.Occupant.Pool)
	spare := p.AllowedMiB - p.Used() - j.Occupant.Size.TotalDiskMiB()
	needed := len(full.left)
	for ; needed > 0; needed-- {
		leaver := full.left[needed-1].Occupant
		if spare -= leaver.Size.TotalDiskMiB() - leaver.TrashMiB; spare < 0 {
			break
		}
	}
	for _, d := range full.left[:needed] {
		j.WaitFor(d)
	}
}
