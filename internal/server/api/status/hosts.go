package status

import (
	"math"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

func (v *fleetView) describeHost(h *spec.Host) wire.Host {
	wanted := string(v.st.ModeOf(h))
	out := wire.Host{
		Address: string(h.Address), Name: h.Name, Zone: v.zones[h.Zone], Mode: wanted, Wanted: wanted,
		URI: h.URI, State: "unknown", Labels: withoutLogins(h.Labels),
	}
	if mode := v.st.HostMode(h.Address); mode != "" {
		out.Mode = string(mode)
	}
	out.Disabled = convert.FromOverride(v.st.Disabled(h.Address))
	out.Roll = string(v.st.Roll.StageOf(h))
	out.Fencing, out.FenceDevices = describeFencing(v.st.FencingOf(h)), describeFenceDevices(v.st, h.Address)
	inventory := state.Inventory{}
	used := state.Usage{}
	recorded, ok := v.st.Hosts.Get(string(h.Address))
	if ok {
		inventory, used = recorded.Inventory, recorded.Used
	}
	out.Unread = planner.Unread(v.st, h.Address, v.observed.Hosts[h.Address])
	if out.Mode == string(spec.ModeDrain) || out.Wanted == string(spec.ModeDrain) {
		out.OtherGuests = planner.ForeignDomains(v.st, v.observed.Hosts[h.Address])
	}
	if o := v.observed.Hosts[h.Address]; o != nil {
		out.LastSeen, out.Error, out.FailedDriver = o.LastSeen, o.Error, o.FailedDriver
		out.Spoke, out.TimedOut = string(o.Spoke), o.TimedOut
		out.State = hostState(o, v.st.ClusterID)
		if o.Reachable {
			inventory, out.PoolProblems = o.Inventory, describePoolProblems(o)
		}
	}
	limits := state.Limits(v.desired, h.Address, &inventory)
	out.Instances = used.Instances
	out.VCPUs = wire.Use{
		Used: int64(used.VCPUs), Foreign: int64(inventory.Foreign.VCPUs),
		Total: int64(limits.VCPUs), Limit: limits.AllowedVCPUs(), Ratio: limits.Ratios.CPU,
	}
	out.Memory = wire.Use{
		Used: used.MemoryMiB, Foreign: inventory.Foreign.MemoryMiB,
		Total: limits.MemoryMiB, Limit: limits.AllowedMemoryMiB(), Ratio: limits.Ratios.RAM,
	}
	out.VCPUs.Load, out.Memory.Load = describeLoad(v.observed.Hosts[h.Address])
	out.DedicatedCPUs, out.HugePages = v.describeOffer(h.Address, &inventory)
	out.Pools = v.describePools(h, &inventory, limits.Ratios.Disk)
	out.Disk = wire.Use{Used: used.DiskMiB + v.replicaMiB(h.Address), Total: limits.DiskMiB, Ratio: limits.Ratios.Disk}
	out.VCPUs.Reserved, out.Memory.Reserved = int64(h.ReservedCPUs), int64(h.ReservedMemory)
	out.Disk.Reserved = int64(h.ReservedDisk)
	distinct, size := out.DistinctPools(), int64(0)
	for _, p := range distinct {
		out.Disk.Foreign += p.Other
		out.Disk.Limit += p.Limit
		size += p.Size
	}
	if len(distinct) < len(out.Pools) {
		out.Disk.Total = min(out.Disk.Total, size)
	}
	out.Disk.Limit += out.Disk.Foreign
	if len(out.Pools) == 0 { // the host was never observed
		out.Disk.Limit = limits.AllowedDiskMiB()
	}
	return out
}

// describeOffer returns the use of a host's dedicated CPUs and huge pages. Each is nil if the host offers none.
func (v *fleetView) describeOffer(host spec.Address, inventory *state.Inventory) (cpus, pages *wire.Use) {
	offer := state.OfferOf(v.desired, host, inventory)
	if offer == nil || len(offer.Dedicated) == 0 && offer.HugeMiB == 0 {
		return nil, nil
	}
	var pinned, pagedMiB int64
	for _, held := range v.st.HoldingsOn(host) {
		pinned, pagedMiB = pinned+int64(len(held.Assignment.HeldCPUs())), pagedMiB+held.Assignment.HugeMiB()
	}
	use := func(used, total int64) *wire.Use {
		if total == 0 {
			return nil
		}
		return &wire.Use{Used: used, Total: total, Limit: total, Ratio: 1}
	}
	return use(pinned, int64(len(offer.Dedicated))), use(pagedMiB, offer.HugeMiB)
}

// describeLoad returns the busy CPUs, to two decimals, and the used MiB of a host. Each is nil if it is unknown.
func describeLoad(o *observed.Host) (cpus, memory *float64) {
	if o == nil || !o.Reachable {
		return nil, nil
	}
	if o.Load.HasCPUs {
		busy := math.Round(o.Load.CPUs*100) / 100
		cpus = &busy
	}
	if o.Load.MemoryMiB > 0 {
		used := float64(o.Load.MemoryMiB)
		memory = &used
	}
	return cpus, memory
}

// describePools returns the size of each pool of a host and how much of it is allocated.
func (v *fleetView) describePools(h *spec.Host, inventory *state.Inventory, ratio float64) []wire.Pool {
	var pools []wire.Pool
	for i := range inventory.Pools {
		seen := &inventory.Pools[i]
		pool := state.Pool{Path: seen.Path, Shared: v.shared[seen.Path]}
		room := state.RoomOf(v.desired, h.Address, inventory, pool)
		pools = append(pools, wire.Pool{
			Path: pool.Dir(), Shared: pool.Shared, Size: room.SizeMiB, Free: seen.AvailableMiB,
			Promised: v.st.PoolUsed(h.Address, pool), Written: seen.WrittenMiB, Other: seen.OtherMiB,
			Limit: room.AllowedMiB(ratio), Name: v.poolName(pool.Dir()),
		})
		if space, ok := v.observed.CephSpace[seen.Path]; ok {
			pools[i].Free = min(pools[i].Free, space.FreeMiB)
		}
	}
	return pools
}

// poolName returns the name of the first pool block with a path, or "".
func (v *fleetView) poolName(path string) string {
	for i := range v.desired.Spec.Pools {
		if p := &v.desired.Spec.Pools[i]; p.Path == path {
			return p.Name
		}
	}
	return ""
}

func describePoolProblems(o *observed.Host) (all []wire.PoolProblem) {
	for _, p := range o.Idle {
		if p.Why != "" {
			all = append(all, wire.PoolProblem{Path: p.Path, Problem: p.Why})
		}
	}
	return all
}

func hostState(o *observed.Host, cluster string) string {
	switch {
	case !o.Reachable:
		return "unreachable"
	case o.Inventory.Owner != "" && o.Inventory.Owner != cluster:
		return "foreign"
	case !o.Claimed:
		return "unclaimed"
	}
	return "up"
}
