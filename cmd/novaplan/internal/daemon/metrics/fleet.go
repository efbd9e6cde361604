package metrics

import (
	"cmp"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// The metrics of hosts, pools and instances. Only the leader exports them, because only it observes hosts regularly.
var (
	descHostInfo  = gauge("host_info", "Always 1; a host's zone and mode.", "host", "zone", "mode")
	descReachable = gauge("host_reachable", "Whether a host answered when it was last looked at.", "host")
	descCapacity  = gauge("host_capacity", "A host's capacity, less its reservation.", "host", "resource")
	descLimit     = gauge("host_limit", "A host's allocation limit, with overcommit.", "host", "resource")
	descPromised  = gauge("host_promised", "What counts against a host's limit, foreign guests too.",
		"host", "resource")
	descRunning = gauge("host_running", "Resources allocated to the running guests of a host.", "host", "resource")

	descPoolCapacity = gauge("pool_capacity_bytes", "Size of a pool, less what is reserved.", "host", "pool")
	descPoolLimit    = gauge("pool_limit_bytes", "A pool's allocation limit.", "host", "pool")
	descPoolPromised = gauge("pool_promised_bytes", "Full size of the disks in a pool.", "host", "pool")
	descPoolUsed     = gauge("pool_used_bytes", "What is written in a pool's file system.", "host", "pool")
	descPoolUnusable = gauge("host_unusable_pools", "Pools that a host which answers can't use.", "host")
	descPoolFree     = gauge("pool_free_bytes", "What is free in a pool's file system.", "host", "pool")

	descStates    = gauge("instances_by_state", "Instances by actual and desired state.", "state", "wanted")
	descFlavors   = gauge("instances_by_flavor", "Instances that are on a host, by flavor.", "flavor")
	descDiffering = gauge("instances_differing", "Instances that are not in the state that the spec wants.")
	descDiffers   = gauge("instance_differs",
		"Always 1; names an instance that is not in the state that the spec wants.",
		"address", "host", "state", "wanted")
	descInstanceInfo = gauge("instance_info", "Always 1; an instance's host and state.",
		"address", "uuid", "host", "flavor", "state")
)

// maxDiffering bounds the instances that are named, so that a large outage doesn't flood Prometheus as well.
const maxDiffering = 1000

// collectFleet reports hosts and instances from the last observation. A scrape never contacts a host.
func (c *collector) collectFleet(st state.State, set setter) {
	leader := c.Leader()
	if leader == nil {
		return
	}
	seen := cmp.Or(leader.LastObservation(), &observed.Fleet{})
	census := api.NewCensus(st, seen)
	pools := map[[2]string]bool{}
	for h := range census.Hosts() {
		collectHost(&h, seen.Hosts[spec.Address(h.Address)], set)
		collectPools(&h, pools, set)
	}
	collectInstances(census, set)
	collectCapacity(c.capacity.get(st, seen), set)
	if in, ok := c.Attention(); ok {
		collectAttention(attention.Find(in), set)
		collectBackups(st, in.Now, set)
		collectReplicas(in, set)
	}
	collectRoll(st.Roll, set)
	collectFencing(st, set)
	if c.AllInstances {
		for in := range census.Instances() {
			set(descInstanceInfo, 1, in.Address, in.UUID, in.HostName, in.Flavor, in.State)
		}
	}
}

func bytesOfMiB(n int64) float64 { return float64(n) * (1 << 20) }

func collectHost(h *wire.Host, seen *observed.Host, set setter) {
	both := func(d *prometheus.Desc, vcpus, memoryMiB int64) {
		set(d, float64(vcpus), h.Name, "vcpus")
		set(d, bytesOfMiB(memoryMiB), h.Name, "memory_bytes")
	}
	set(descHostInfo, 1, h.Name, h.Zone, h.Mode)
	both(descCapacity, h.VCPUs.Total, h.Memory.Total)
	both(descLimit, h.VCPUs.Limit, h.Memory.Limit)
	both(descPromised, h.VCPUs.Used+h.VCPUs.Foreign, h.Memory.Used+h.Memory.Foreign)
	if seen == nil {
		return // A new leader has not observed the host yet; that does not make it unreachable.
	}
	set(descReachable, oneIf(seen.Reachable), h.Name)
	if !seen.Reachable {
		return
	}
	var vcpus, memoryMiB int64
	for i := range seen.Domains {
		switch d := &seen.Domains[i]; d.Power {
		case observed.PowerOff, observed.PowerSaved, observed.PowerCrashed:
		default:
			vcpus, memoryMiB = vcpus+int64(d.VCPUs), memoryMiB+d.MemoryMiB
		}
	}
	both(descRunning, vcpus, memoryMiB)
}

// collectPools reports the pools of a host that are not in done. A shared pool is reported once and without a host
// label, so that sums are right, and from a reachable host, so that its figures are fresh.
func collectPools(h *wire.Host, done map[[2]string]bool, set setter) {
	set(descPoolUnusable, float64(len(h.PoolProblems)), h.Name)
	for _, p := range h.Pools {
		if slices.ContainsFunc(h.PoolProblems, func(bad wire.PoolProblem) bool { return bad.Path == p.Path }) {
			continue // It would look full.
		}
		labels := [2]string{h.Name, p.Path}
		if p.Shared {
			labels[0] = ""
		}
		if done[labels] || p.Size == 0 || p.Shared && h.State == "unreachable" {
			continue
		}
		done[labels] = true
		set(descPoolCapacity, bytesOfMiB(p.Size), labels[:]...)
		set(descPoolLimit, bytesOfMiB(p.Limit), labels[:]...)
		set(descPoolPromised, bytesOfMiB(p.Promised), labels[:]...)
		set(descPoolUsed, bytesOfMiB(p.Written+p.Other), labels[:]...)
		set(descPoolFree, bytesOfMiB(p.Free), labels[:]...)
	}
}

func collectInstances(census api.Census, set setter) {
	states, flavors, differing := map[[2]string]int{}, map[string]int{}, 0
	for in := range census.Instances() {
		states[[2]string{in.State, in.Wanted}]++
		if in.HostName != "" {
			flavors[in.Flavor]++
		}
		if in.State == in.Wanted || in.State == "migrating" {
			continue
		}
		if differing++; differing <= maxDiffering {
			set(descDiffers, 1, in.Address, in.HostName, in.State, in.Wanted)
		}
	}
	set(descDiffering, float64(differing))
	for labels, n := range states {
		set(descStates, float64(n), labels[:]...)
	}
	for flavor, n := range flavors {
		set(descFlavors, float64(n), flavor)
	}
}
