package planner

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/spec"
)

// staleResize reports whether a pending resize gives another size than is wanted now.
func (c *computation) staleResize(op *state.Operation, want *spec.Instance) bool {
	have, ok := c.st.Instances.Get(string(op.Instance))
	if !ok || want == nil || want.Flavor != op.Flavor || want.KeepsOld() != (op.Kind == state.Keeping) ||
		c.index.Flavors[want.Flavor] == nil {
		return true
	}
	return c.flavorSize(&record{have: have, want: want}) != op.Size.Minus(op.Spare)
}

// grown changes a fleet to what it is with a resize, and reports whether there was room for it.
func (c *computation) grown(f *placement.Fleet, op *state.Operation) bool {
	have, ok := c.st.Instances.Get(string(op.Instance))
	at := f.Places(op.Instance)
	if !ok || len(at) == 0 {
		return true
	}
	r := &record{have: have, resize: &resizing{size: op.Size}}
	here, o := at[len(at)-1], c.occupant(have)
	fits := lacksRoom(f, r, here) == nil
	f.Remove(here, o)
	f.Put(here, r.resize.occupant(o))
	return fits
}

// resizeLast has a resize come after the moves to and from its host when any guest leaves that host: their order may
// depend on the room that the resize takes.
func (c *computation) resizeLast() {
	moves := map[int][]*job{}
	leaves := map[int]bool{}
	for _, j := range c.jobs {
		if j.op.Action != state.Migrate && !j.vacates() {
			continue
		}
		leaves[j.from] = true
		for _, at := range []int{j.from, j.to} {
			if at >= 0 {
				moves[at] = append(moves[at], j)
			}
		}
	}
	for _, j := range c.jobs {
		if j.existing || j.op.Action != state.Resize {
			continue
		}
		if at := c.ordinal(j.change.From); leaves[at] {
			waitForAll(j, moves[at])
		}
		if dir := j.occupant.Pool.Dir(); c.shared[dir] { // what frees space there may be on any host
			waitForAll(j, slices.DeleteFunc(slices.Clone(c.jobs), func(m *job) bool {
				return !m.vacates() || m.occupant.Pool.Dir() != dir
			}))
		}
	}
}

// waitForAll has j come after these, but for what is left out or waits for j itself.
func waitForAll(j *job, before []*job) {
	for _, m := range before {
		if !m.dropped && !slices.Contains(j.after, m) && !comesAfter(m, j, map[*job]bool{}) {
			j.after = append(j.after, m)
		}
	}
}

// comesAfter reports whether j waits for before, directly or not.
func comesAfter(j, before *job, seen map[*job]bool) bool {
	if j == before {
		return true
	}
	seen[j] = true
	return slices.ContainsFunc(j.after, func(k *job) bool { return !seen[k] && comesAfter(k, before, seen) })
}
