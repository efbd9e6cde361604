package fleet

import (
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Current returns a new picture of the fleet as it is now. Every instance is on its recorded host, running migrations
// count at both ends, and foreign domains take their share.
func Current(given *input.Given, hosts *Hosts) *placement.Fleet {
	aggregates := map[spec.Address][]*spec.Aggregate{}
	all := given.State.Aggregates()
	for i := range all {
		a := &all[i]
		for _, h := range a.Hosts {
			aggregates[h] = append(aggregates[h], a)
		}
	}
	used, space := given.State.Allocated()
	candidates := make([]*placement.Host, len(hosts.All))
	taken := make([]state.Usage, len(hosts.All))
	unrecorded := unrecordedHoldings(given.State, hosts)
	for i, h := range hosts.All {
		candidates[i] = newCandidate(given, h, aggregates[h.Address()], space)
		if offer := state.OfferOf(given.Desired, h.Address(), h.Inventory()); offer != nil {
			candidates[i].SetHardware(offer, append(given.State.HoldingsOn(h.Address()), unrecorded[h]...))
		}
		taken[i] = used[h.Address()].Plus(h.Inventory().Foreign)
	}
	f := placement.NewFleet(candidates, taken)
	f.Heed(given.Spec.Instances)
	f.Settle(given.Spec.Instances, func(a spec.Address) int {
		if in, ok := given.State.Instances.Get(string(a)); ok {
			return hosts.Ordinal(in.Host)
		}
		return -1
	})
	for op := range given.State.Open() {
		if op.Action != state.Migrate || op.Phase != state.Running && op.Phase != state.Revoking {
			continue
		}
		if in, ok := given.State.Instances.Get(string(op.Instance)); ok && hosts.Get(op.To) != nil {
			f.Join(hosts.Get(op.To).Ordinal, given.Occupant(in))
		}
	}
	return f
}

// newCandidate describes a host to placement.
func newCandidate(given *input.Given, h *Host, aggregates []*spec.Aggregate, used map[string]int64) *placement.Host {
	inv := h.Inventory()
	p := &placement.Host{
		Address: h.Address(), Name: h.Name(), Zone: h.Zone, Refusal: h.Refusal,
		Arch: inv.Arch, VirtTypes: inv.VirtTypes, Machine: inv.Machine, Capabilities: mergeCapabilities(h),
		CPU: inv.CPU, Bridges: inv.Bridges, Networks: inv.Networks, Aggregates: aggregates,
		Limits: state.Limits(given.Desired, h.Address(), inv),
	}
	for i := range inv.Pools {
		p.Pools = append(p.Pools, newCandidatePool(given, h, inv.Pools[i].Path, p.Limits.Ratios.Disk, used))
	}
	if h.Spec != nil {
		p.Mappings, p.Labels, p.Traits = h.Spec.BridgeMappings, h.Spec.Labels, h.Spec.Traits
	} else {
		p.Refusal = "left the spec"
	}
	gaps := h.Gaps()
	p.UnlistedBridges, p.NoNetworks, p.NoFilters = gaps.UnlistedBridges, gaps.NoNetworks, gaps.NoFilters
	if a := p.Capabilities["arch"]; a != "" {
		p.Arch = a
	}
	if h.Observed != nil {
		p.LacksCPU, p.Barred = h.Observed.LacksCPU, unusablePools(given, h.Observed)
		p.Devices, p.Bypasses = h.Observed.Devices, h.Observed.Safeguards.Bypasses
	}
	if h.Recorded != nil {
		p.FailedBuilds = h.Recorded.FailedBuilds
	}
	return p
}

// newCandidatePool describes a pool of a host to placement. used is indexed by state.PoolKey.
func newCandidatePool(given *input.Given, h *Host, path string, ratio float64, used map[string]int64) placement.Pool {
	pool := state.Pool{Path: path, Shared: given.SharedPools[path]}
	room := state.RoomOf(given.Desired, h.Address(), h.Inventory(), pool)
	return placement.Pool{
		Path: pool.Dir(), Shared: pool.Shared, Room: room, AllowedMiB: room.AllowedMiB(ratio),
		UsedMiB: used[state.PoolKey(h.Address(), pool)],
	}
}

// mergeCapabilities returns the capabilities that a host reports, with the additions and overrides of the spec.
func mergeCapabilities(h *Host) map[string]string {
	inv := h.Inventory()
	if h.Spec == nil || len(h.Spec.Capabilities) == 0 && inv.Capabilities["arch"] != "" {
		return inv.Capabilities
	}
	merged := maps.Clone(inv.Capabilities)
	if merged == nil {
		merged = map[string]string{}
	}
	if merged["arch"] == "" {
		merged["arch"] = inv.Arch
	}
	maps.Copy(merged, h.Spec.Capabilities)
	return merged
}

// unusablePools describes the problem of each pool that takes no disks, by state.Pool.Dir.
func unusablePools(given *input.Given, seen *observed.Host) map[string]string {
	var problems map[string]string
	bar := func(path, clause string) {
		if problems == nil {
			problems = map[string]string{}
		}
		problems[state.Pool{Path: path}.Dir()] = clause
	}
	for _, p := range seen.Inventory.Pools {
		if seen.LooksUnmounted(p.Path) && !isGivenUp(given, p.Path) {
			bar(p.Path, observed.UnmountedClause)
		}
	}
	for i := range seen.Idle {
		if p := &seen.Idle[i]; p.Why != "" {
			bar(p.Path, p.Clause())
		}
	}
	return problems
}

// isGivenUp reports whether a command replaces a guest's disks in a shared pool, and so declares them lost. The new
// disks may be made on another host.
func isGivenUp(given *input.Given, dir string) bool {
	return given.SharedPools[dir] && slices.ContainsFunc(given.Options.Asks, func(ask plan.Ask) bool {
		in, ok := given.State.Instances.Get(string(ask.Instance))
		return ok && (ask.Action == plan.AskRestore || ask.Action == plan.AskRebuild) &&
			slices.ContainsFunc(in.Disks, func(d state.Disk) bool { return in.PoolOf(d).Dir() == dir })
	})
}
