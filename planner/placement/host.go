package placement

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/compat"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// Host is a candidate for placement. Only its usage changes during the life of a Fleet.
type Host struct {
	Address spec.Address
	Name    string
	Zone    string // name; never empty, see DefaultZone
	// Refusal says why the host takes nothing ("is draining", "doesn't answer", ...), "" if it does.
	Refusal string

	Arch         string
	VirtTypes    []string
	Machine      string            // the machine type of new guests
	CPU          string            // its processor, as the inventory has it
	LacksCPU     map[string]string // an instance's CPU -> the features that the host lacks for it
	Capabilities map[string]string
	Traits       []string // those of its block
	Labels       map[string]string
	Pools        []Pool
	Barred       map[string]string // state.Pool.Dir -> why that pool takes no disks now
	Bridges      []string
	Networks     []string          // active libvirt networks
	Devices      []string          // network devices; nil if they are unknown
	Mappings     map[string]string // physical network -> bridge
	Aggregates   []*spec.Aggregate // in spec order

	UnlistedBridges bool // it may have any bridge, whatever Bridges says
	NoNetworks      bool // it lacks libvirt's network driver
	NoFilters       bool // it lacks libvirt's nwfilter driver

	Bypasses []observed.Bypass

	Limits       state.Effective // its capacity and allocation ratios
	FailedBuilds int

	used   state.Usage // foreign domains included
	closed int         // see Fleet.Close
	stock  *stock      // nil if its topology is unknown
}

// DefaultZone is the zone of a host that is in none, as in Nova.
const DefaultZone = compat.DefaultZone

// Used returns the resources in use on the host.
func (h *Host) Used() state.Usage { return h.used }

// metadata returns the values that the host's aggregates give key, in spec order.
func (h *Host) metadata(key string) []string {
	var values []string
	for _, a := range h.Aggregates {
		if v, ok := a.Metadata[key]; ok {
			values = append(values, splitList(v)...)
		}
	}
	return values
}

// Pool is a storage pool as one host sees it.
type Pool struct {
	Path       string // see state.Pool.Dir
	Shared     bool   // its space is the same on every host
	Room       state.Room
	AllowedMiB int64 // see state.Room.AllowedMiB
	UsedMiB    int64 // the initial reservation; for a shared pool, that of all hosts together

	used  *int64 // MiB reserved for instances and volumes
	trash *int64 // MiB that the disks going to the trash will still take

	copied int64 // MiB of data that arrives, less the data that leaves or goes to the trash
}

// Pool returns the host's pool at p's directory, or one without any space.
func (h *Host) Pool(p state.Pool) *Pool {
	dir := p.Dir()
	for i := range h.Pools {
		if h.Pools[i].Path == dir {
			return &h.Pools[i]
		}
	}
	return &Pool{Path: dir, used: new(int64), trash: new(int64)}
}

// Used returns the MiB of the pool that are reserved, or taken by disks going to the trash.
func (p *Pool) Used() int64 { return *p.used + *p.trash }

// UnwrittenMiB returns the space that holds no data once the moves so far are done.
func (p *Pool) UnwrittenMiB() int64 {
	return max(0, p.Room.TotalMiB-p.Room.WrittenMiB-p.copied-*p.trash)
}

// free returns the unreserved MiB, without the ratio. Foreign files and the trash are left out: they vary between
// observations, and would change placements between a plan and its approval.
func (p *Pool) free() int64 { return p.Room.SizeMiB - *p.used }

// initPoolCounters creates the usage counters of the pools. All hosts of a shared pool get the same ones.
func initPoolCounters(hosts []*Host) {
	shared := map[string]*Pool{}
	for _, h := range hosts {
		for i := range h.Pools {
			p := &h.Pools[i]
			p.used, p.trash = new(int64), new(int64)
			*p.used = p.UsedMiB
			if !p.Shared {
				continue
			}
			if all := shared[p.Path]; all != nil {
				p.used, p.trash = all.used, all.trash
			} else {
				shared[p.Path] = p
			}
		}
	}
}

// poolWatch watches a shared pool for a class. Every placement on any host changes the pool's usage, but no host's
// answer changes while it stays within these bounds.
type poolWatch struct {
	pool  *Pool // nil if the class uses local pools
	above int64 // the lower bound, exclusive
	most  int64 // the upper bound, inclusive
}

// reset finds the bounds within which every host answers as it does now.
func (s *poolWatch) reset(f *Fleet, r *Request, hosts []int32) {
	const infinity = int64(1) << 62
	s.pool, s.above, s.most = nil, -infinity, infinity
	wanted := r.Size.TotalDiskMiB()
	for _, i := range hosts {
		p := f.Hosts[i].Pool(r.Pool)
		if !p.Shared || r.InPlace {
			continue
		}
		s.pool = p
		if last := r.allowedMiB(f.Hosts[i], p) - wanted; last < p.Used() {
			s.above = max(s.above, last)
		} else {
			s.most = min(s.most, last)
		}
	}
}

// inBounds reports whether the usage is still within the bounds.
func (s *poolWatch) inBounds() bool {
	return s.pool == nil || s.pool.Used() > s.above && s.pool.Used() <= s.most
}
