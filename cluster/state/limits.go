package state

import (
	"math"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// Nova's defaults: cpu_allocation_ratio, ram_allocation_ratio and disk_allocation_ratio of the
// classic scheduler, max_io_ops_per_host, max_instances_per_host.
const (
	DefaultCPURatio     = 16.0
	DefaultRAMRatio     = 1.5
	DefaultDiskRatio    = 1.0
	DefaultMaxIOOps     = 8
	DefaultMaxInstances = 50

	DefaultParallelPerHost = 2
	DefaultParallelTotal   = 8
)

// Effective is a host's capacity and limits after the spec's overrides and reservations. The planner and Start both use
// it.
type Effective struct {
	VCPUs        int   // physical after reserved
	MemoryMiB    int64 // physical after reserved and huge pages
	DiskMiB      int64 // sum of the pools after reserved, for display only; placement uses Room
	Ratios       spec.Ratios
	MaxIOOps     int
	MaxInstances int
	// Partitioned is set if VCPUs counts only the host's shared CPUs. Then 0 means none, and otherwise unknown.
	Partitioned bool
}

// LimitsVCPUs reports whether the number of CPUs for unpinned vCPUs is known.
func (e Effective) LimitsVCPUs() bool { return e.VCPUs > 0 || e.Partitioned }

// Limits returns the effective capacity of a host, given its inventory, which may be nil. Each ratio or limit comes
// from the first of these that sets it: the host, its aggregates (the smallest value), the scheduler block, Nova's
// defaults.
func Limits(desired *Desired, host spec.Address, inv *Inventory) Effective {
	e := desired.policy(host)
	if inv != nil {
		e.VCPUs, e.MemoryMiB = inv.VCPUs, inv.MemoryMiB
		for _, p := range inv.Pools {
			e.DiskMiB += p.CapacityMiB
		}
	}
	h := desired.host(host)
	if h == nil {
		return e
	}
	if c := h.Capacity; c != nil {
		override(&e.VCPUs, c.VCPUs)
		override(&e.MemoryMiB, int64(c.RAM))
		override(&e.DiskMiB, int64(c.Disk))
	}
	if offer := OfferOf(desired, host, inv); offer != nil {
		e.MemoryMiB -= offer.HugeMiB
		if offer.Partitioned {
			e.VCPUs, e.Partitioned = len(offer.Shared), true
		}
	}
	e.VCPUs = max(0, e.VCPUs-h.ReservedCPUs)
	e.MemoryMiB = max(0, e.MemoryMiB-int64(h.ReservedMemory))
	e.DiskMiB = max(0, e.DiskMiB-int64(h.ReservedDisk))
	return e
}

// AllowedVCPUs is total*ratio, rounded down: the sum of vCPUs that may be placed.
func (e Effective) AllowedVCPUs() int64 { return applyRatio(int64(e.VCPUs), e.Ratios.CPU) }

// AllowedMemoryMiB is total*ratio, rounded down.
func (e Effective) AllowedMemoryMiB() int64 { return applyRatio(e.MemoryMiB, e.Ratios.RAM) }

// AllowedDiskMiB is total*ratio, rounded down.
func (e Effective) AllowedDiskMiB() int64 { return applyRatio(e.DiskMiB, e.Ratios.Disk) }

// applyRatio returns total*ratio, rounded down. The explicit conversion prevents fused multiply-add, so that every
// architecture gets the same result.
func applyRatio(total int64, ratio float64) int64 {
	product := float64(float64(total) * ratio)
	return int64(math.Floor(product))
}

// policy is the part of Effective that only the spec decides.
func (d *Desired) policy(host spec.Address) Effective {
	if d == nil || d.Spec == nil {
		return Effective{Ratios: defaultRatios, MaxIOOps: DefaultMaxIOOps, MaxInstances: DefaultMaxInstances}
	}
	if p, ok := d.policies[host]; ok {
		return p
	}
	return fleetPolicy(d.Spec.Scheduler)
}

// HasRAMRatio reports whether a ram_allocation_ratio is written for a host: in its block, in one of its aggregates, or
// in the scheduler block.
func (d *Desired) HasRAMRatio(host spec.Address) bool {
	h := d.host(host)
	return h != nil && (h.Ratios.RAM != 0 || d.Spec.Scheduler.Ratios.RAM != 0 ||
		slices.ContainsFunc(d.Spec.Aggregates, func(a spec.Aggregate) bool {
			return a.Ratios.RAM != 0 && slices.Contains(a.Hosts, host)
		}))
}

func (d *Desired) host(address spec.Address) *spec.Host {
	if d == nil || d.Index == nil {
		return nil
	}
	return d.Index.Hosts[address]
}

var defaultRatios = spec.Ratios{CPU: DefaultCPURatio, RAM: DefaultRAMRatio, Disk: DefaultDiskRatio}

func fleetPolicy(s spec.Scheduler) Effective {
	e := Effective{Ratios: defaultRatios, MaxIOOps: DefaultMaxIOOps, MaxInstances: DefaultMaxInstances}
	overrideRatios(&e.Ratios, s.Ratios)
	override(&e.MaxIOOps, s.MaxIOOps)
	override(&e.MaxInstances, s.MaxInstances)
	return e
}

// hostPolicies resolves the ratios and limits of the hosts that set their own or are in an aggregate. Other hosts use
// the fleet's.
func hostPolicies(s *spec.Spec) map[spec.Address]Effective {
	fleet := fleetPolicy(s.Scheduler)
	smallest := map[spec.Address]Effective{}
	for i := range s.Aggregates {
		a := &s.Aggregates[i]
		for _, h := range a.Hosts {
			e := smallest[h]
			keepSmallest(&e.Ratios.CPU, a.Ratios.CPU)
			keepSmallest(&e.Ratios.RAM, a.Ratios.RAM)
			keepSmallest(&e.Ratios.Disk, a.Ratios.Disk)
			keepSmallest(&e.MaxIOOps, a.MaxIOOps)
			keepSmallest(&e.MaxInstances, a.MaxInstances)
			smallest[h] = e
		}
	}
	policies := make(map[spec.Address]Effective, len(smallest))
	for i := range s.Hosts {
		h := &s.Hosts[i]
		own, aggregated := smallest[h.Address]
		if !aggregated && h.Ratios == (spec.Ratios{}) {
			continue
		}
		e := fleet
		overrideRatios(&e.Ratios, own.Ratios)
		overrideRatios(&e.Ratios, h.Ratios)
		override(&e.MaxIOOps, own.MaxIOOps)
		override(&e.MaxInstances, own.MaxInstances)
		policies[h.Address] = e
	}
	return policies
}

func overrideRatios(r *spec.Ratios, by spec.Ratios) {
	override(&r.CPU, by.CPU)
	override(&r.RAM, by.RAM)
	override(&r.Disk, by.Disk)
}

// override sets *v to by, unless by is zero.
func override[T int | int64 | float64](v *T, by T) {
	if by != 0 {
		*v = by
	}
}

// keepSmallest sets *v to the smaller of *v and by, treating zero as unset.
func keepSmallest[T int | float64](v *T, by T) {
	if by != 0 && (*v == 0 || by < *v) {
		*v = by
	}
}
