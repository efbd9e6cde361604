package placement

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// TestHintsHoldFromBothSides places instances that other instances' hints refer to.
func TestHintsHoldFromBothSides(t *testing.T) {
	wrote := func(same, different []spec.Address) []spec.Instance {
		return []spec.Instance{{Address: "instance.old", SameHost: same, DifferentHost: different}}
	}
	about := []spec.Address{"instance.new", "instance.other"}
	for name, c := range map[string]struct {
		wrote []spec.Instance
		put   map[spec.Address]int
		r     Request
		want  spec.Address
	}{
		"nobody wrote anything": {nil, map[spec.Address]int{"instance.old": 0}, Request{}, "host.h0"},
		"shunned": {wrote(nil, about), map[spec.Address]int{"instance.old": 0},
			Request{}, "host.h1"},
		"shunned, and moves": {wrote(nil, about), map[spec.Address]int{"instance.old": 0},
			Request{Moves: true}, "host.h1"},
		"shunned by who isn't there": {wrote(nil, about), nil, Request{}, "host.h0"},
		"sought": {wrote(about, nil), map[spec.Address]int{"instance.old": 2},
			Request{}, "host.h2"},
		"sought by who has another": {wrote(about, nil),
			map[spec.Address]int{"instance.old": 2, "instance.other": 2}, Request{}, "host.h0"},
		"sought by who comes after it": {wrote(about, nil), map[spec.Address]int{"instance.old": 2},
			Request{Moves: true}, "host.h0"},
		"one of several will do": {nil, map[spec.Address]int{"instance.other": 1},
			Request{SameHost: []spec.Address{"instance.gone", "instance.other"}}, "host.h1"},
		"with itself in the list": {wrote(nil, []spec.Address{"instance.old"}),
			map[spec.Address]int{"instance.old": 1}, Request{}, "host.h0"},
	} {
		f := fleetWith(state.Usage{}, state.Usage{MemoryMiB: 10}, state.Usage{MemoryMiB: 20})
		f.Heed(c.wrote)
		for a, i := range c.put {
			f.Join(i, Occupant{Instance: a})
		}
		c.r.Instance = "instance.new"
		s := New(spec.Scheduler{Filters: []string{"ram"}}) // hints apply regardless of the chosen filters
		if p := s.Best(f, &c.r); p.Host != c.want || f.Find(c.want) != NewIndex(s, f).Pick(&c.r) {
			t.Errorf("%s: %s, want %s (%+v)", name, p.Host, c.want, p.Rejections)
		}
	}
}

// TestChosenFilters: an instance's own constraints apply regardless of the chosen filters.
func TestChosenFilters(t *testing.T) {
	group := &spec.ServerGroup{Address: "server_group.g", Name: "g", Policy: spec.AntiAffinity}
	for name, r := range map[string]Request{
		"zone":           {Zone: "az2"},
		"host":           {Host: "host.h2"},
		"pool":           {Pool: state.Pool{Path: "/only-there"}},
		"network":        {Networks: []*spec.Network{{Name: "n", Bridge: "only-there"}}},
		"group":          {Group: group},
		"same_host":      {SameHost: []spec.Address{"instance.there"}},
		"different_host": {DifferentHost: []spec.Address{"instance.a", "instance.b"}},
	} {
		for _, filters := range [][]string{nil, {}, {"ram"}, {"num_instances", "core"}} {
			f := fleetWith(state.Usage{}, state.Usage{}, state.Usage{MemoryMiB: 1000})
			only := f.Hosts[2]
			only.Zone, only.Bridges = "az2", []string{"only-there"}
			only.Pools = append(only.Pools, Pool{Path: "/only-there", used: new(int64), trash: new(int64)})
			f.Join(0, Occupant{Instance: "instance.a", Group: group.Address})
			f.Join(1, Occupant{Instance: "instance.b", Group: group.Address})
			f.Join(2, Occupant{Instance: "instance.there"})
			if p := New(spec.Scheduler{Filters: filters}).Best(f, &r); p.Host != "host.h2" {
				t.Errorf("%s with filters %q: %q", name, filters, p.Host)
			}
		}
	}
}
