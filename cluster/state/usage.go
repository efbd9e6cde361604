package state

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/spec"
)

// Plus returns the sum of u and v.
func (u Usage) Plus(v Usage) Usage {
	return Usage{
		VCPUs:     u.VCPUs + v.VCPUs,
		MemoryMiB: u.MemoryMiB + v.MemoryMiB,
		DiskMiB:   u.DiskMiB + v.DiskMiB,
		Instances: u.Instances + v.Instances,
		IOOps:     u.IOOps + v.IOOps,
	}
}

// Minus returns u minus v.
func (u Usage) Minus(v Usage) Usage {
	return u.Plus(Usage{-v.VCPUs, -v.MemoryMiB, -v.DiskMiB, -v.Instances, -v.IOOps})
}

// Usage returns the host usage of one instance of this size, without its dedicated CPUs and huge pages.
func (s Size) Usage() Usage {
	return Usage{VCPUs: s.SharedVCPUs(), MemoryMiB: s.OrdinaryMiB(), DiskMiB: s.TotalDiskMiB(), Instances: 1}
}

// UsageOf computes the usage of each host from scratch. It counts recorded instances, running migrations at their
// target, the growth of running resizes and rescues, and one I/O operation at each end of a running build or migration.
// Apply maintains the same values incrementally in Host.Used.
func UsageOf(st State) map[spec.Address]Usage {
	used := make(map[spec.Address]Usage, st.Hosts.Len())
	add := func(host spec.Address, u Usage) { used[host] = used[host].Plus(u) }
	for _, in := range st.Instances.All() {
		add(in.Host, in.Size.Usage())
		if source := in.KeptSource(); source != nil {
			add(source.Host, in.Kept.Size.Usage())
		}
	}
	for _, op := range st.Operations.All() {
		for _, u := range inFlightUsage(op) {
			if u.host != "" {
				add(u.host, u.Usage)
			}
		}
	}
	return used
}

// PoolKey identifies a pool's storage. A shared pool has the same key on every host.
func PoolKey(host spec.Address, pool Pool) string {
	if pool.Shared {
		return keySep + pool.Dir()
	}
	return string(host) + keySep + pool.Dir()
}

// PoolsInUse returns the distinct pools that hold instances or volumes, including pools that left the spec.
func (st State) PoolsInUse() []Pool {
	var all []Pool
	known := map[Pool]bool{}
	for key := range st.index.poolUsage.All() {
		host, dir, _ := strings.Cut(key, keySep)
		if p := (Pool{Path: dir, Shared: host == ""}); !known[p] {
			known[p] = true
			all = append(all, p)
		}
	}
	return all
}

// PoolUsageOf computes the allocated MiB of each pool from scratch, by PoolKey. It counts instances, volumes, replicas,
// the targets of running migrations that copy local disks, and the growth of running resizes and rescues. Apply
// maintains the same values incrementally for State.PoolUsed.
func PoolUsageOf(st State) map[string]int64 {
	used := make(map[string]int64, st.Hosts.Len())
	for _, in := range st.Instances.All() {
		used[PoolKey(in.Host, in.Pool)] += in.Size.TotalDiskMiB()
		if source := in.KeptSource(); source != nil && !in.Pool.Shared {
			used[PoolKey(source.Host, in.Pool)] += in.Kept.Size.TotalDiskMiB()
		}
		if r := st.ReplicaOf(in); r != nil {
			for _, room := range in.ReplicaRoom() {
				used[PoolKey(r.Host, room.Pool)] += room.MiB
			}
		}
	}
	for _, v := range st.Volumes.All() {
		used[PoolKey(v.Host, v.Pool)] += v.MiB()
	}
	for _, op := range st.Operations.All() {
		if op.Action == Migrate && (op.Phase == Running || op.Phase == Revoking) && !op.Pool.Shared {
			used[PoolKey(op.To, op.Pool)] += op.Size.TotalDiskMiB()
		}
		if more := op.growth().TotalDiskMiB(); more != 0 && (op.Phase == Running || op.Phase == Revoking) {
			used[PoolKey(op.From, op.Pool)] += more
		}
		for _, c := range op.Cargo {
			if c.MiB != 0 && (op.Phase == Running || op.Phase == Revoking) {
				used[PoolKey(op.reservationHost(), c.Pool)] += c.MiB
			}
		}
	}
	return used
}

// inFlightUsage returns the host usage that a running operation adds to that of its recorded instance.
func inFlightUsage(op *Operation) (added [2]hostUsage) {
	if op.Phase != Running && op.Phase != Revoking {
		return added
	}
	switch op.Action {
	case Create:
		added[0] = hostUsage{op.To, Usage{IOOps: 1}}
	case Migrate:
		to := op.Size.Usage()
		if mutant.ForgetInFlight || op.Reverts {
			to = Usage{}
		}
		to.IOOps = 1
		added[0] = hostUsage{op.To, to}
		if op.From != op.To {
			added[1] = hostUsage{op.From, Usage{IOOps: 1}}
		}
	case Resize, Rescue:
		more := op.growth().Usage()
		more.Instances = 0
		added[0] = hostUsage{op.From, more}
	}
	return added
}

// hostUsage is a usage on one host. It is ignored if host is empty.
type hostUsage struct {
	host spec.Address
	Usage
}

// Shortfall is the first resource that a host lacks for a size, in Nova's filter order.
type Shortfall struct {
	Filter  string // ram, disk, core, num_instances
	Pool    string // for disk, the pool's directory
	Wants   int64
	Left    int64 // of Allowed; may be negative
	Total   int64 // physical minus reserved; for disk, Room.TotalMiB
	Allowed int64 // Total*Ratio, or less; see Room.AllowedMiB
	Other   int64 // for disk, Room.OtherMiB
	Ratio   float64

	room Room // for disk
}

// Error describes the shortfall, as in "ram: wants 4096 MiB, 2048 of 6144 left at ratio 1.5".
func (s *Shortfall) Error() string {
	unit, has, of := " MiB", "the host", ""
	switch s.Filter {
	case "core":
		unit = " vCPUs"
	case "disk":
		has, of = "pool "+s.Pool, " in pool "+s.Pool
	}
	other := OtherTakes(s.Other)
	switch {
	case s.Filter == "num_instances":
		return fmt.Sprintf("num_instances: has %d instances, the most it may have", s.Total-s.Left)
	case s.Wants > s.Total && !s.room.Existing:
		return fmt.Sprintf("%s: wants %d%s, %s has %d%s", s.Filter, s.Wants, unit, has, s.Total, other)
	}
	return fmt.Sprintf("%s: wants %d%s, %d of %d left at ratio %g%s%s",
		s.Filter, s.Wants, unit, s.Left, s.Allowed, s.Ratio, of, other+s.room.Advice())
}

// OtherTakes returns a message suffix about the MiB that other files take in a pool, or "" if mib is 0.
func OtherTakes(mib int64) string {
	if mib == 0 {
		return ""
	}
	return fmt.Sprintf("; trash, images and other files take %d MiB", mib)
}

// Fits checks Nova's ram and core filters and the number of instances. A size must exceed neither the physical total
// nor total*ratio - used, where used includes foreign domains. The result is nil if the size fits. A host that reports
// no cores passes the core check, as in Nova. FitsPool checks disk space.
func (e Effective) Fits(want Size, used Usage) *Shortfall {
	if want.HugeMiB == 0 || want.OrdinaryMiB() > 0 {
		if s := checkResource("ram", want.OrdinaryMiB(), e.MemoryMiB, used.MemoryMiB, e.Ratios.RAM); s != nil {
			return s
		}
	}
	if vcpus := int64(want.SharedVCPUs()); e.LimitsVCPUs() && (want.PinnedVCPUs == 0 || vcpus > 0) {
		if s := checkResource("core", vcpus, int64(e.VCPUs), int64(used.VCPUs), e.Ratios.CPU); s != nil {
			return s
		}
	}
	if e.MaxInstances > 0 && used.Instances >= e.MaxInstances {
		return &Shortfall{
			Filter: "num_instances", Wants: 1, Left: int64(e.MaxInstances - used.Instances),
			Total: int64(e.MaxInstances), Ratio: 1,
		}
	}
	return nil
}

// FitsPool checks Nova's disk filter against a pool. used is the pool's allocation, from State.PoolUsed. The result is
// nil if the size fits.
func (e Effective) FitsPool(want Size, pool Pool, room Room, used int64) *Shortfall {
	wants, most := want.TotalDiskMiB(), room.AllowedMiB(e.Ratios.Disk)
	if room.Existing && wants == 0 || (room.Existing || wants <= room.TotalMiB) && most-used >= wants {
		return nil
	}
	return &Shortfall{Filter: "disk", Pool: pool.Dir(), Wants: wants, Left: most - used, Total: room.TotalMiB,
		Allowed: most, Other: room.OtherMiB, Ratio: room.Ratio(e.Ratios.Disk), room: room}
}

func checkResource(filter string, wants, total, used int64, ratio float64) *Shortfall {
	left := applyRatio(total, ratio) - used
	if wants <= total && left >= wants {
		return nil
	}
	return &Shortfall{
		Filter: filter, Wants: wants, Left: left, Total: total, Allowed: applyRatio(total, ratio), Ratio: ratio,
	}
}
