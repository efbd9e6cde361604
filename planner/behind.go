package planner

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Behind returns the hosts, by address and in no order, on which an epoch has worked that is later than any of which
// the record knows: the record is an old copy. A claim is only ever set after its epoch is in the record
// (state.TakeUp), so one that is whole knows every epoch that its hosts have seen.
func Behind(st state.State, obs *Observed) (hosts []spec.Address, epoch uint64) {
	known := st.WorkedIn()
	for address, h := range obs.Hosts {
		if h.ahead(known) {
			hosts, epoch = append(hosts, address), max(epoch, h.ClaimEpoch)
		}
	}
	return hosts, epoch
}

// ahead reports whether an epoch later than a known one has claimed the host for us.
func (h *HostObservation) ahead(known uint64) bool {
	return h.Reachable && h.Claimed && h.ClaimEpoch > known
}

// refuseOldCopy lets nothing be approved from a record that its hosts have left behind.
func (c *computation) refuseOldCopy() {
	ahead, epoch := Behind(c.st, c.obs)
	if len(ahead) == 0 {
		return
	}
	var names []string
	for _, h := range c.hosts { // in spec order
		if h.seen != nil && h.seen.ahead(c.st.WorkedIn()) {
			names = append(names, h.name())
		}
	}
	c.fail(Message{Code: CodeBehind, Blocks: true,
		Summary: fmt.Sprintf("this record stopped in epoch %d, but epoch %d has worked on %s: it is an old copy",
			c.st.WorkedIn(), epoch, joinNames(names, 4)),
		Detail: []string{"Use the copy that was used last; two that work on the same hosts would undo each other.",
			"If it is lost, `novaplan takeover` rebuilds this one from what is on the hosts."}})
}
