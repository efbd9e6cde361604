package portability

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// sightTimeout is short, because a guest's agent may never answer.
const sightTimeout = 2 * time.Second

// sightAddresses returns the IP addresses that guests are seen to use without the record's knowledge, by host. Guests
// are asked only for a plan that gives out addresses.
func sightAddresses(
	ctx context.Context, connect Connect, st state.State, seen *observed.Fleet, plan *plan.Plan,
) map[spec.Address][]observed.Sighting {
	if !slices.ContainsFunc(plan.Operations, givesAddress) {
		return nil
	}
	strangers := findStrangers(st, seen)
	if len(strangers) == 0 {
		return nil
	}
	j, all := newJudge(connect, st, seen), map[spec.Address][]observed.Sighting{}
	byHost(slices.Collect(maps.Keys(strangers)), func(a spec.Address) spec.Address { return a }, func(a spec.Address) {
		j.onHost(ctx, a, func(ctx context.Context, on *Destination) error {
			ctx, cancel := context.WithTimeout(ctx, sightTimeout)
			defer cancel()
			found, err := on.Host.GuestAddresses(ctx, strangers[a])
			j.mu.Lock()
			defer j.mu.Unlock()
			for _, id := range strangers[a] {
				for _, one := range found[id] {
					all[a] = append(all[a], observed.Sighting{UUID: id, MAC: one.MAC, IP: one.IP.String()})
				}
			}
			return err
		})
	})
	return all
}

func givesAddress(op state.Operation) bool {
	return (op.Action == state.Create || op.Action == state.Rewire) && op.Build != nil &&
		slices.ContainsFunc(op.Build.NICs, func(n state.NIC) bool { return n.IP != "" || n.IPv6 != "" })
}

// findStrangers returns, by host, the UUIDs of the running domains whose addresses the record lacks. Tenants' guests
// are left out, because their agents could claim any address.
func findStrangers(st state.State, seen *observed.Fleet) map[spec.Address][]string {
	networks, known := st.Wanted().Index.Networks, map[string]bool{}
	isUnknown := func(n state.NIC) bool {
		return n.IP == "" && networks[n.Network] != nil && networks[n.Network].CIDR != ""
	}
	for _, in := range st.Instances.All() {
		known[in.UUID] = in.Address.Tenant() != "" || !slices.ContainsFunc(in.NICs, isUnknown)
	}
	strangers := map[spec.Address][]string{}
	for a, h := range seen.Hosts {
		for i := range h.Domains {
			if d := &h.Domains[i]; d.Power == observed.PowerRunning && len(d.MACs) > 0 && !known[d.UUID] {
				strangers[a] = append(strangers[a], d.UUID)
			}
		}
	}
	return strangers
}
