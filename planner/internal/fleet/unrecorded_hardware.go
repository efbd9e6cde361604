package fleet

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// unrecordedHoldings returns, by host, the hardware of guests that are ahead of the record, as after a restore.
func unrecordedHoldings(st state.State, hosts *Hosts) map[*Host][]state.Holding {
	held := map[*Host][]state.Holding{}
	var byUUID map[string]*state.Instance // built on first use
	for _, h := range hosts.All {
		for i := 0; h.Observed != nil && i < len(h.Observed.Domains); i++ {
			d := &h.Observed.Domains[i]
			if d.Assignment == nil {
				continue
			}
			if byUUID == nil {
				byUUID = instancesByUUID(st)
			}
			switch in := byUUID[d.UUID]; {
			case in == nil:
				if h.Recorded != nil && !h.Recorded.Unread { // It was terminated, and is swept away.
					continue
				}
			case d.Generation <= in.Generation, st.Busy(in.Address) != nil,
				in.Host == h.Address() && hardware.Union(in.Assignments()).Equal(d.Assignment),
				!d.Power.Active() && LeftByAbandonedMigration(st, in, h.Address(), d.Generation):
				continue
			}
			// Under the instance's address, a planned move would release it.
			held[h] = append(held[h], state.Holding{Instance: spec.Address(d.UUID), Assignment: d.Assignment})
		}
	}
	return held
}

func instancesByUUID(st state.State) map[string]*state.Instance {
	all := make(map[string]*state.Instance, st.Instances.Len())
	for _, in := range st.Instances.All() {
		all[in.UUID] = in
	}
	return all
}
