package reconcile

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// found says what a look at a host showed that somebody has to mend there, or decide.
func (d *doctor) found(s *spec.Host) []planner.Check {
	seen := d.seen.Hosts[s.Address]
	if seen == nil || !seen.Reachable {
		return nil
	}
	var checks []planner.Check
	for i := range seen.Idle {
		p := &seen.Idle[i]
		status, fix := planner.CheckFailed, p.Fix(s.URI)
		if p.Why == "" {
			status, fix = planner.CheckOK, ""
		}
		checks = append(checks, check(s, "pool "+p.Path, status, p.Clause(), fix))
	}
	if names := planner.Strangers(d.st, seen); len(names) > 0 && s.Mode == spec.ModeDrain {
		checks = append(checks, check(s, "drain", planner.CheckWarning,
			"guests that aren't novaplan's stay: "+strings.Join(names, ", "), "virsh -c "+s.URI+" list --all"))
	}
	return append(checks, d.moved(s, seen)...)
}

// moved finds guests that run here and are recorded on another host.
func (d *doctor) moved(s *spec.Host, seen *planner.HostObservation) []planner.Check {
	var checks []planner.Check
	for i := range seen.Domains {
		dom := &seen.Domains[i]
		in, ok := d.st.Instances.Get(string(dom.Address))
		if !ok || in.UUID != dom.UUID || in.Host == s.Address ||
			dom.Power != planner.PowerRunning && dom.Power != planner.PowerPaused || d.st.Busy(in.Address) != nil {
			continue
		}
		checks = append(checks,
			check(s, "guests", planner.CheckFailed, fmt.Sprintf("%s is %s here and recorded on %s",
				in.Address, dom.Power, d.c.hostName(d.st, in.Host)), "novaplan takeover"))
	}
	return checks
}

// idle returns what was seen of a pool that isn't usable as it is, nil when it is.
func (d *doctor) idle(s *spec.Host, path string) *planner.IdlePool {
	seen := d.seen.Hosts[s.Address]
	if seen == nil {
		return nil
	}
	if i := slices.IndexFunc(seen.Idle, func(p planner.IdlePool) bool { return p.Path == path }); i >= 0 {
		return &seen.Idle[i]
	}
	return nil
}
