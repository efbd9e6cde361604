package state

import (
	"iter"
	"maps"

	"github.com/novaplan/novaplan/spec"
)

// The methods of this file use the lookup tables instead of scanning the whole record. A State whose tables were filled
// by hand has no valid lookup tables, and gets the walk.

// tableVersions identifies the versions of the tables from which the lookup tables are derived.
type tableVersions struct {
	hosts      *node
	instances  *node
	operations *node
	volumes    *node
	replicas   *node
}

func (st *State) versions() tableVersions {
	return tableVersions{
		st.Hosts.tree.root, st.Instances.tree.root, st.Operations.tree.root, st.Volumes.tree.root,
		st.Replicas.tree.root,
	}
}

// isIndexed reports whether the lookup tables describe st.
func (st *State) isIndexed() bool { return st.index.of == st.versions() }

// indexedLike returns st, which transitions have derived from before, with lookup tables as valid as those were.
func (st State) indexedLike(before *State) State {
	if before.isIndexed() {
		st.index.of = st.versions()
	}
	st.index.backups = st.indexedBackups()
	return st
}

// Open yields the operations that have not ended, in key order.
func (st State) Open() iter.Seq[*Operation] {
	return func(yield func(*Operation) bool) {
		left := st.index.open
		if !st.isIndexed() {
			left = st.Operations.Len()
		}
		if left == 0 {
			return
		}
		for _, op := range st.Operations.All() {
			if op.Phase.Final() {
				continue
			}
			if left--; !yield(op) || left == 0 {
				return
			}
		}
	}
}

// MayHaveFailures reports whether an operation may be in the phase Failed.
func (st State) MayHaveFailures() bool { return st.index.failed > 0 || !st.isIndexed() }

// Allocated returns the results of UsageOf and PoolUsageOf, except that an unused host or pool may have no entry.
func (st State) Allocated() (hosts map[spec.Address]Usage, pools map[string]int64) {
	if !st.isIndexed() {
		return UsageOf(st), PoolUsageOf(st)
	}
	hosts, pools = make(map[spec.Address]Usage, st.Hosts.Len()), make(map[string]int64, st.index.poolUsage.Len())
	for address, h := range st.Hosts.All() {
		hosts[spec.Address(address)] = h.Used
	}
	maps.Insert(pools, st.index.poolUsage.All())
	return hosts, pools
}
