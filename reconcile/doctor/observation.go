package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// checkObservation reports the problems in a host's observation that need an operator: unusable pools, unmanaged guests
// on a draining host, and misplaced guests.
func (c *checker) checkObservation(s *spec.Host) []planner.Check {
	seen := c.Observed.Hosts[s.Address]
	if seen == nil || !seen.Reachable {
		return nil
	}
	var checks []planner.Check
	for i := range seen.Idle {
		p := &seen.Idle[i]
		status, fix := statusOf(attention.StorageMissing), p.Fix(s.URI)
		if p.Why == "" {
			status, fix = planner.CheckOK, ""
		}
		checks = append(checks, newCheck(s, "pool "+p.Path, status, p.Clause(), fix))
	}
	for _, p := range seen.Inventory.Pools {
		if seen.LooksUnmounted(p.Path) {
			checks = append(checks, newCheck(s, "pool "+p.Path, statusOf(attention.DiskLost),
				"none of its disks is there",
				"mount "+p.Path+"; if its data is lost, `novaplan plan` says how to restore it"))
		}
	}
	for _, lapse := range seen.LapsingPools {
		checks = append(checks, checkLapse(s, "pool "+lapse.Path, lapse))
	}
	checks = append(checks, c.checkGuestFiles(s, seen)...)
	if names := planner.ForeignDomains(c.State, seen); len(names) > 0 && c.State.ModeOf(s) == spec.ModeDrain {
		checks = append(checks, newCheck(s, "drain", statusOf(attention.Unreached),
			"guests that aren't novaplan's stay: "+strings.Join(names, ", "),
			"virsh -c "+advise.Quote(s.URI)+" list --all"))
	}
	return append(checks, c.checkMisplacedGuests(s, seen)...)
}

// checkGuestFiles reports the guests that couldn't start, because a file of theirs or its backing file is gone.
func (c *checker) checkGuestFiles(s *spec.Host, seen *observed.Host) (checks []planner.Check) {
	for _, a := range c.State.Residents(s.Address) {
		in, ok := c.State.Instances.Get(string(a))
		if !ok || in.Host != s.Address || c.State.Busy(a) != nil {
			continue
		}
		if gone := c.Observed.GoneFiles(seen, in); len(gone) > 0 {
			checks = append(checks, newCheck(s, "guests", statusOf(attention.DiskLost),
				fmt.Sprintf("%s can't start without %s", a, strings.Join(gone, " and ")), "novaplan plan"))
		}
	}
	return checks
}

// checkMisplacedGuests reports guests that are active on this host but recorded on another.
func (c *checker) checkMisplacedGuests(s *spec.Host, seen *observed.Host) []planner.Check {
	var checks []planner.Check
	for i := range seen.Domains {
		dom := &seen.Domains[i]
		in, ok := c.State.Instances.Get(string(dom.Address))
		if !ok || in.UUID != dom.UUID || in.Host == s.Address ||
			dom.Power != observed.PowerRunning && dom.Power != observed.PowerPaused || c.State.Busy(in.Address) != nil {
			continue
		}
		checks = append(checks,
			newCheck(s, "guests", statusOf(attention.Frozen), fmt.Sprintf("%s is %s here and recorded on %s",
				in.Address, dom.Power, c.hosts.Name(c.State, in.Host)),
				"novaplan resolve "+advise.Quote(string(in.Address))))
	}
	return checks
}

// idlePool returns the observation of a pool that is not ready for use, or nil.
func (c *checker) idlePool(s *spec.Host, path string) *observed.IdlePool {
	seen := c.Observed.Hosts[s.Address]
	if seen == nil {
		return nil
	}
	if i := slices.IndexFunc(seen.Idle, func(p observed.IdlePool) bool { return p.Path == path }); i >= 0 {
		return &seen.Idle[i]
	}
	return nil
}
