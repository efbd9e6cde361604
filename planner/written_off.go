package planner

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// WrittenOff reports whether work may go on without a host that doesn't answer: it is fenced, `takeover -host-gone`
// named it, or the record released it.
func WrittenOff(st state.State, address spec.Address) bool {
	recorded, known := st.Hosts.Get(string(address))
	if known && recorded.Gone {
		return true
	}
	if st.Desired != nil {
		if h := st.Desired.Index.Hosts[address]; h != nil {
			return h.Mode == spec.ModeFenced
		}
	}
	// an unread host may be ours, though the record has no claim of it
	return !known || !recorded.Claimed && !recorded.Unread
}
