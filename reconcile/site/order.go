package site

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// node is a guest in the order of a shutdown, or a set of guests that others depend on. Sets keep the graph linear in
// size when one large block depends on another.
type node struct {
	in            *state.Instance // nil for a set
	before, after []*node         // those that go off before and after it
	isServer      bool
	copies        int // the hosts on which it was seen active
	// share is the part of the whole time after which its power is cut. A chain of dependencies divides it evenly.
	share float64
}

// newOrder returns the nodes of all guests by UUID.
func newOrder(st state.State, servers plan.Servers) map[string]*node {
	guests, sets, last := map[string]*node{}, map[spec.Address][]*node{}, &node{}
	link := func(first, then *node) {
		first.after, then.before = append(first.after, then), append(then.before, first)
	}
	for _, in := range st.Instances.All() {
		n := &node{in: in}
		n.isServer = slices.ContainsFunc(servers, func(s plan.Server) bool { return s.Guest == in.Address })
		guests[in.UUID] = n
		if n.isServer {
			link(last, n)
			continue
		}
		link(n, last)
	}
	for _, d := range st.Wanted().Spec.Dependencies() {
		dependents := &node{}
		for _, want := range d.By {
			if in, ok := st.Instances.Get(string(want.Address)); ok && !guests[in.UUID].isServer {
				link(guests[in.UUID], dependents)
			}
		}
		for _, name := range d.On {
			sets[name] = append(sets[name], dependents)
		}
	}
	for _, n := range guests {
		for _, name := range []spec.Address{n.in.Address, n.in.Address.Block()} {
			for _, dependents := range sets[name] {
				link(dependents, n)
			}
		}
	}
	runs := func(n *node) bool { return !n.in.Stopped }
	earlier, later := newChains((*node).earlier, runs), newChains((*node).later, runs)
	for _, n := range guests {
		place := earlier.longest(n) + 1
		n.share = float64(place) / float64(place+later.longest(n))
	}
	return guests
}

func (n *node) earlier() []*node { return n.before }
func (n *node) later() []*node   { return n.after }

// chains measures the paths of the graph in one direction.
type chains struct {
	next   func(*node) []*node
	counts func(*node) bool
	known  map[*node]int
}

func newChains(next func(*node) []*node, counts func(*node) bool) chains {
	return chains{next, counts, map[*node]int{}}
}

// longest returns the most guests that count on a path from n, without n itself.
func (c chains) longest(n *node) int {
	most, ok := c.known[n]
	if ok {
		return most
	}
	c.known[n] = 0 // A cycle ends here.
	for _, other := range c.next(n) {
		length := c.longest(other)
		if other.in != nil && c.counts(other) {
			length++
		}
		most = max(most, length)
	}
	c.known[n] = most
	return most
}
