package fleet

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/spec"
)

// Readable returns a shelved instance as an operation reads it, or nil if no host that has its images answers. Its
// replica is promoted if that is on the better host.
func (hs *Hosts) Readable(s *state.Shelved) *state.Shelved {
	rank := func(a spec.Address) int {
		h := hs.Get(a)
		switch {
		case h == nil || !h.Reachable:
			return 0
		case h.Spec == nil || h.IsOutOfReach():
			return 1
		}
		return 2
	}
	switch {
	case s.Replica != nil && rank(s.Replica.Host) > rank(s.Host):
		return s.Promoted()
	case s.IsLocal() && rank(s.Host) == 0:
		return nil
	}
	return s
}

// DescribeHolders names the hosts that have the images of a shelved instance.
func DescribeHolders(given *input.Given, s *state.Shelved) string {
	if s.Replica == nil {
		return given.HostName(s.Host)
	}
	return given.HostName(s.Host) + " and " + given.HostName(s.Replica.Host)
}
