package state

import (
	"slices"
	"testing"

	"github.com/novaplan/novaplan/spec"
)

// TestTablesFilledByHandAreWalked: answers from the lookup tables must not outlive the rows that they were made from.
func TestTablesFilledByHandAreWalked(t *testing.T) {
	size, pool := Size{VCPUs: 2, MemoryMiB: 512, DiskMiB: 1024}, Pool{Path: "/p"}
	add := func(st State, id string, phase Phase) State {
		a := spec.Address("instance." + id)
		st.Instances = st.Instances.With(string(a), &Instance{Address: a, Host: "host.h", Size: size, Pool: pool})
		st.Operations = st.Operations.With(id, &Operation{ID: id, Action: StartUp, Instance: a, Phase: phase})
		return st
	}
	indexed := add(add(add(State{}, "a", Done), "b", Pending), "c", Done).Reindex()
	byHand := add(indexed, "d", Pending)
	applied, _ := Apply(byHand, Entry{Index: 1})
	for name, c := range map[string]struct {
		st      State
		indexed bool
		open    []string
	}{
		"indexed":          {indexed, true, []string{"b"}},
		"proposed":         {indexed.Propose(&spec.Spec{}), true, []string{"b"}},
		"by hand":          {byHand, false, []string{"b", "d"}},
		"by hand, applied": {applied, false, []string{"b", "d"}},
		"indexed again":    {applied.Reindex(), true, []string{"b", "d"}},
	} {
		var open []string
		for op := range c.st.Open() {
			open = append(open, op.ID)
		}
		if c.st.isIndexed() != c.indexed || !slices.Equal(open, c.open) {
			t.Errorf("%s: indexed: %v, open: %v", name, c.st.isIndexed(), open)
		}
		hosts, pools := c.st.Allocated()
		n := c.st.Instances.Len()
		if hosts["host.h"].VCPUs != 2*n || pools[PoolKey("host.h", pool)] != int64(1024*n) {
			t.Errorf("%s: %d instances take %+v and %v", name, n, hosts, pools)
		}
	}
}
