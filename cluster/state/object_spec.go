package state

import (
	"cmp"
	"slices"
	"time"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/stack"
)

// specOfObjects returns the spec of a stack that the API owns.
func (st State) specOfObjects(tenant string) *spec.Spec {
	_, part := st.withObjects(&spec.Spec{}, tenant)
	return part
}

// desiredWithObjects returns the applied spec with a stack's blocks taken from its objects.
func (st State) desiredWithObjects(tenant string) *Desired {
	whole, _ := st.withObjects(st.Whole(), tenant)
	return NewDesired(whole)
}

// withObjects returns before with a stack's blocks taken from its objects, and that stack's part of the result. Every
// edit by a client comes here, so the two share their instances, which are most of a spec.
func (st State) withObjects(before *spec.Spec, tenant string) (whole, part *spec.Spec) {
	part = &spec.Spec{Stack: tenant, Tenant: true}
	blocks := st.liveBlocks(tenant)
	instances := make([]*spec.Instance, 0, len(blocks))
	for _, live := range blocks {
		block := *live.block
		if block.Instance != nil {
			instances, block.Instance = append(instances, block.Instance), nil
		}
		block.addTo(part)
	}
	whole, part = stack.ReplaceWithInstances(before, part, instances)
	isGone := func(a spec.Address) bool {
		o, ok := st.Objects.Get(string(a))
		return !ok || o.Dormant
	}
	for i := range part.Instances { // Clients may delete a server that the hints of others name.
		if in := &part.Instances[i]; len(in.SameHost)+len(in.DifferentHost) > 0 {
			in.SameHost = slices.DeleteFunc(slices.Clone(in.SameHost), isGone)
			in.DifferentHost = slices.DeleteFunc(slices.Clone(in.DifferentHost), isGone)
		}
	}
	return whole, part
}

// liveBlock is the block of an object. It has its own keys for sorting, because objects lie far apart in memory.
type liveBlock struct {
	block   *Block
	created time.Time
	rank    int // in the order of addresses
}

// liveBlocks returns the blocks of a stack's objects that are not dormant. The oldest come first, so that they get the
// room.
func (st State) liveBlocks(tenant string) []liveBlock {
	var live []liveBlock
	for o := range st.ObjectsOf(tenant, "") {
		if o.Dormant {
			continue
		}
		if len(live) == cap(live) { // append would grow a long list by quarters, and copy it five times over
			live = slices.Grow(live, len(live))
		}
		live = append(live, liveBlock{&o.Block, o.Created, len(live)})
	}
	slices.SortFunc(live, func(a, b liveBlock) int { return cmp.Or(a.created.Compare(b.created), a.rank-b.rank) })
	return live
}
