package doctor

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
)

// checkServers says which hosts carry servers, and whether a majority would outlive a host and return after an outage.
func (c *checker) checkServers() (checks []planner.Check) {
	healthy := slices.Clone(c.Servers)
	for i, s := range c.Servers {
		healthy[i].Healthy = true
		if s.Problem != "" && len(c.Spec.Hosts) > 0 {
			checks = append(checks, newCheck(&c.Spec.Hosts[0], "servers", planner.CheckWarning,
				fmt.Sprintf("it is unknown whether it carries server %s: %s", s.Name, s.Problem),
				"correct runs_on in that server's server.hcl, and restart it"))
		}
	}
	stranded := healthy.Where(func(s plan.Server) bool { return s.Guest != "" && !c.hasAutostart(s) })
	for i := range c.Spec.Hosts {
		h := &c.Spec.Hosts[i]
		own := c.Servers.On(h.Address)
		switch loss, inGuests := c.Servers.DescribeLoss(own), stranded.On(h.Address); {
		case len(inGuests) > 0 && healthy.DescribeLoss(stranded) != "":
			checks = append(checks, newCheck(h, "servers", planner.CheckWarning,
				fmt.Sprintf("server %s runs in %s and won't come back after a loss of power, nor will any guest: "+
					"only a leader starts guests, and %s",
					inGuests[0].Name, inGuests[0].Guest, healthy.DescribeLoss(stranded)),
				fmt.Sprintf("run at least %d of the servers on the hosts themselves, or on machines that novaplan "+
					"doesn't manage; once a replacement has joined, %s takes this one out",
					len(healthy)/2+1, advise.Command("operator raft delete %s", inGuests[0].Name))))
		case loss != "" && len(c.Servers) > 1:
			checks = append(checks, newCheck(h, "servers", planner.CheckWarning, "if it died now, then "+loss,
				"keep three healthy servers on different hosts; `novaplan operator raft list` shows them"))
		case len(own) > 0:
			checks = append(checks, newCheck(h, "servers", planner.CheckOK, "it carries "+own.String(), ""))
		}
	}
	return checks
}

// hasAutostart reports whether libvirt starts a server's guest with its host, as it may for an adopted one.
func (c *checker) hasAutostart(s plan.Server) bool {
	in, ok := c.State.Instances.Get(string(s.Guest))
	return ok && c.Observed != nil && c.Observed.Hosts[s.Host] != nil &&
		slices.ContainsFunc(c.Observed.Hosts[s.Host].Domains, func(d observed.Domain) bool {
			return d.UUID == in.UUID && d.Autostart
		})
}
