package fleet

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/spec"
)

// Lacks reports whether a host that answers has looked for a recorded file in vain.
func (hs *Hosts) Lacks(host spec.Address, file string) bool {
	h := hs.Get(host)
	return h != nil && h.Reachable && h.Observed.Lacks(file)
}

// LacksImages reports whether a file of a set is missing from its host.
func (hs *Hosts) LacksImages(set state.ImageSet) bool {
	return slices.ContainsFunc(set.Images,
		func(image state.DiskImage) bool { return hs.Lacks(set.Host, image.Disk.Path) })
}

// Readable returns s with the set of images that an operation should read as its first set. That is the replica if its
// host is more usable, or if the first set is missing. It returns nil if no host that has the images answers.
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
	case s.Replica != nil && !hs.LacksImages(*s.Replica) &&
		(rank(s.Replica.Host) > rank(s.Host) || rank(s.Replica.Host) > 0 && hs.LacksImages(s.Sets()[0])):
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
