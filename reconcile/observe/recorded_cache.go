package observe

import (
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// DiskCache remembers the results of RecordedDisks for as long as the record doesn't change, as is usual between the
// plans of somebody who edits a spec. It holds no version of the record in memory. The zero value is ready to use, also
// by several goroutines.
type DiskCache struct {
	mu    sync.Mutex
	index uint64 // of the state that names describes
	names fileNames
}

// RecordedDisks is like the function of that name. st must be a version of the record, not a proposal, because its
// index identifies it.
func (c *DiskCache) RecordedDisks(st state.State) func(spec.Address, spec.Pool) map[string]bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.names == nil || c.index != st.Index {
		c.index, c.names = st.Index, fileNames{}
	}
	known, find := c.names, RecordedDisks(st)
	return func(host spec.Address, pool spec.Pool) map[string]bool {
		key := state.PoolKey(host, state.Pool{Path: pool.Path, Shared: pool.Shared})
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
