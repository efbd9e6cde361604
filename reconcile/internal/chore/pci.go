package chore

import (
	"context"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
)

// NotePCI records the addresses of the devices of guests that no operation has read yet, such as those of an earlier
// release. An evacuation can't ask their host.
func (k *Keeper) NotePCI(ctx context.Context, seen *observed.Fleet) error {
	st := k.Fleet.Record.State()
	if seen == nil {
		return nil
	}
	var commands []state.Command
	for _, host := range slices.Sorted(maps.Keys(seen.Hosts)) {
		for i := range seen.Hosts[host].Domains {
			d := &seen.Hosts[host].Domains[i]
			if len(d.PCI) == 0 || d.Cluster != st.ClusterID {
				continue
			}
			if in, ok := st.Instances.Get(string(d.Address)); ok && in.PCI == nil && in.UUID == d.UUID && in.Host == host {
				commands = append(commands, state.Command{NotePCI: &state.NotePCI{
					Instance: in.Address, UUID: in.UUID, Addresses: d.PCI, IfUnknown: true,
				}})
			}
		}
	}
	return commit.All(ctx, k.Fleet.Record, commands)
}
