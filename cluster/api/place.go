package api

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// place says where an instance really is, when somebody has moved it behind the record's back. What an operation moves
// is where the record has it until that is over.
func (v *fleetView) place(out *wire.Instance, have *state.Instance) {
	seen, ok := v.domains[have.UUID]
	if !ok || v.st.Busy(have.Address) != nil {
		return
	}
	if hosts := v.twice[have.UUID]; len(hosts) > 0 {
		var names []string
		for _, h := range hosts {
			names = append(names, v.hostName(h))
		}
		slices.Sort(names)
		out.Note = fmt.Sprintf("it runs on %s at once: stop all but one of them, then `novaplan takeover`",
			strings.Join(names, " and on "))
		return
	}
	if seen.host != have.Host && standsFor(seen.domain) == 2 && !v.sameMachine(seen.host, have.Host) {
		out.Host, out.HostName = string(seen.host), v.hostName(seen.host)
		out.Note = fmt.Sprintf("recorded on %s: `novaplan takeover` records where it is", v.hostName(have.Host))
	}
}

// sameMachine reports whether two hosts were seen to be one: its block may have another name in the files than in the
// record.
func (v *fleetView) sameMachine(a, b spec.Address) bool {
	one, other := v.seen.Hosts[a], v.seen.Hosts[b]
	return one != nil && other != nil && one.Inventory.UUID != "" && one.Inventory.UUID == other.Inventory.UUID
}
