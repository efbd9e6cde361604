package planner

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// withHosts returns st with the hosts of lists called as a proposal calls them, unless that isn't about hosts.
func withHosts(st state.State, proposed *spec.Spec, o Options) state.State {
	if o.Destroy || rebuilds(o.Asks) {
		return st
	}
	return st.HostsAs(proposed)
}

// hostsWait says why hosts of a list aren't followed yet to where the proposal has them.
func (c *computation) hostsWait() {
	if c.desired.Base == nil {
		return
	}
	before := c.st
	before.Desired = c.desired.Base
	if at := before.HostAtWork(c.spec); at != "" {
		c.fail(Message{Code: CodeListShifted, Address: at.Block(), Blocks: true,
			Summary: fmt.Sprintf("%s can't be another list yet: something is being done on %s",
				at.Block(), before.Desired.Index.Hosts[at].Name),
			Detail: []string{"Apply again when that has ended; `novaplan status` shows it."}})
	}
}
