package observe

import (
	"maps"
	"slices"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// RecordCache remembers the results of RecordedDisks and RecordedCPUs, and forgets only those that a change of the
// record concerns. For the comparison it holds one version of the instances and volumes, which shares most of its
// memory with the record. The zero value is ready to use, also by several goroutines.
type RecordCache struct {
	mu        sync.Mutex
	instances state.Map[*state.Instance]
	volumes   state.Map[*state.Volume]
	arrivals  []spec.Address // the destinations of running migrations

	names map[poolOn]map[string]bool
	cpus  map[string]int // the number of instances, by CPU model
}

// poolOn identifies a pool. A shared one has no host.
type poolOn struct {
	host spec.Address
	dir  string
}

func storageOf(host spec.Address, pool state.Pool) poolOn {
	if pool.Shared {
		host = ""
	}
	return poolOn{host, pool.Dir()}
}

// RecordedDisks is like the function of that name.
func (c *RecordCache) RecordedDisks(st state.State) func(spec.Address, spec.Pool) map[string]bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.follow(st)
	known, find := c.names, RecordedDisks(st)
	return func(host spec.Address, pool spec.Pool) map[string]bool {
		key := storageOf(host, state.NewPool(pool))
		c.mu.Lock()
		names, ok := known[key]
		c.mu.Unlock()
		if !ok {
			names = find(host, pool)
			c.mu.Lock()
			known[key] = names
			c.mu.Unlock()
		}
		return names
	}
}

// RecordedCPUs is like the function of that name.
func (c *RecordCache) RecordedCPUs(st state.State) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.follow(st)
	known := maps.Clone(c.cpus)
	for _, s := range st.Shelved.All() {
		known[s.Instance.CPU]++
	}
	delete(known, "")
	return slices.Sorted(maps.Keys(known))
}

// follow makes the cache describe st.
func (c *RecordCache) follow(st state.State) {
	if c.names == nil { // Nothing is known, so nothing is stale.
		c.names, c.cpus, c.instances = map[poolOn]map[string]bool{}, map[string]int{}, st.Instances
		for _, in := range st.Instances.All() {
			c.cpus[in.CPU]++
		}
	}
	stale := map[spec.Address]bool{}
	count := func(in *state.Instance, n int) {
		stale[storageOf(in.Host, in.Pool).host] = true
		if c.cpus[in.CPU] += n; c.cpus[in.CPU] == 0 {
			delete(c.cpus, in.CPU)
		}
	}
	eachDifference(c.instances, st.Instances, count)
	eachDifference(c.volumes, st.Volumes, func(v *state.Volume, _ int) { stale[storageOf(v.Host, v.Pool).host] = true })
	var arrivals []spec.Address
	for _, op := range st.Running() {
		if op.Action == state.Migrate {
			arrivals = append(arrivals, op.To)
		}
	}
	for _, host := range slices.Concat(c.arrivals, arrivals) {
		stale[host] = true
	}
	c.instances, c.volumes, c.arrivals = st.Instances, st.Volumes, arrivals
	if len(stale) > 0 { // Observations that began earlier go on filling the old map.
		c.names = maps.Clone(c.names)
		maps.DeleteFunc(c.names, func(p poolOn, names map[string]bool) bool {
			return stale[p.host] || len(names) == 0 // Empty ones go too, or hosts that left would stay for ever.
		})
	}
}

// eachDifference calls f with -1 for each row that only before has, and with 1 for each that only now has.
func eachDifference[V comparable](before, now state.Map[V], f func(row V, n int)) {
	for _, row := range state.Changed(now, before) {
		f(row, -1)
	}
	for _, row := range state.Changed(before, now) {
		f(row, 1)
	}
}
