package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
)

// checkFailover says for each host which guests would come back if it died now. That is a warning only in a fleet that
// counts on it, and not for guests whose blocks make them wait, or that wait only for planned work.
func (c *checker) checkFailover() (checks []planner.Check) {
	if c.State.Desired == nil || c.Observed == nil {
		return nil
	}
	o := plan.FailoverOptions{Served: c.Served, Problems: c.deviceProblems, Servers: c.Servers}
	for _, f := range planner.FailoverOf(c.State, c.Observed, c.Observed.At, o) {
		check := planner.Check{Host: f.Host, Name: "failover", Status: planner.CheckOK, Detail: describeFailover(f)}
		if c.Spec.Fencing.Enabled && slices.ContainsFunc(f.Guests, func(g plan.GuestFailover) bool {
			return f.Strands(g) && !g.Passing
		}) {
			check.Status, check.Fix = statusOf(attention.Failover),
				advise.Command("capacity -host %s", c.hosts.Name(c.State, f.Host))+" lists each guest"
		}
		checks = append(checks, check)
	}
	return checks
}

// noteReading keeps a device's failure for checkFailover. A success changes nothing, because a server trusts only the
// devices that it has checked itself.
func (c *checker) noteReading(d state.FenceDevice, check planner.Check) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if check.Status == planner.CheckFailed {
		c.deviceProblems[d.ID] = check.Detail
	}
}

func describeFailover(f plan.Failover) string {
	const maxNamed = 3
	var waiting []string
	for _, g := range f.Guests {
		if g.To == "" {
			waiting = append(waiting, fmt.Sprintf("%s (%s)", g.Address, g.Outcome))
		}
	}
	back := fmt.Sprintf("%d of %d", len(f.Guests)-len(waiting), len(f.Guests))
	text := back + " guests would come back by themselves"
	if len(f.Obstacles) > 0 {
		text = fmt.Sprintf("none of its guests would come back by itself: %s; once it is fenced, %s would",
			strings.Join(f.Obstacles, "; "), back)
	}
	if len(waiting) > 0 {
		text += "; not " + strings.Join(phrase.Abridge(waiting, maxNamed, "%d more"), ", ")
	}
	return text
}
