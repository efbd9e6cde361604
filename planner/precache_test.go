package planner

import (
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

func cached(ops []state.Operation) string {
	var all []string
	for i := range ops {
		if op := &ops[i]; op.Action == state.CacheImage {
			all = append(all, op.To.Short()+op.Pool.Path)
		}
	}
	return strings.Join(all, " ")
}

// addPool gives every host one more pool.
func (w *testFleet) addPool(path string) {
	for a, o := range w.obs.Hosts {
		o.Inventory.Pools = append(o.Inventory.Pools, state.PoolInventory{Path: path, CapacityMiB: 1 << 30})
		w.recordHost(a)
	}
}

// TestPrecachePlaces: an image is copied to the hosts and pools that its block names, once per shared pool, and not to
// hosts that accept no instances.
func TestPrecachePlaces(t *testing.T) {
	second := func(s *spec.Spec) {
		s.Pools = append(s.Pools, spec.Pool{Address: "pool.q", Name: "q", Path: "/q"})
	}
	for name, c := range map[string]struct {
		change  func(s *spec.Spec)
		options plan.Options
		want    string
	}{
		"everywhere":    {func(*spec.Spec) {}, plan.Options{}, "h1/p h2/p h3/p"},
		"not asked for": {func(s *spec.Spec) { s.Images[0].Precache = nil }, plan.Options{}, ""},
		"a host": {func(s *spec.Spec) {
			s.Images[0].Precache.Hosts = []spec.Address{"host.h2"}
		}, plan.Options{}, "h2/p"},
		"no host":        {func(s *spec.Spec) { s.Images[0].Precache.Hosts = []spec.Address{} }, plan.Options{}, ""},
		"a drained host": {func(s *spec.Spec) { s.Hosts[0].Mode = spec.ModeDrain }, plan.Options{}, "h2/p h3/p"},
		"shared":         {func(s *spec.Spec) { s.Pools[0].Shared = true }, plan.Options{}, "h1/p"},
		"two pools":      {second, plan.Options{}, "h1/p h1/q h2/p h2/q h3/p h3/q"},
		"one of the two": {func(s *spec.Spec) {
			second(s)
			s.Images[0].Precache.Pools = []spec.Address{"pool.q"}
		}, plan.Options{}, "h1/q h2/q h3/q"},
		"no pool":         {func(s *spec.Spec) { s.Pools = nil }, plan.Options{}, "h1 h2 h3"},
		"a few at a time": {second, plan.Options{Unasked: true}, "h1/p h1/q h2/p h2/q"},
	} {
		t.Run(name, func(t *testing.T) {
			s := imageFleet(3, false)
			s.Pools[0].Path = "/p"
			s.Images[0].Precache = &spec.Precache{}
			c.change(s)
			w := newTestFleet(t, s)
			w.addPool("/q")
			p := w.plan(s, c.options)
			if got := cached(p.Operations); got != c.want {
				t.Errorf("%q, want %q", got, c.want)
			}
			if without := w.plan(s, plan.Options{Leave: []string{plan.ReasonPrecache}}); p.Summary.Change !=
				without.Summary.Change || p.Digest != without.Digest {
				t.Error("it makes the plan another one")
			}
		})
	}
}

// TestPrecacheNeedsThePool: an image isn't sent to a host that lacks the pool, even if the pool is shared.
func TestPrecacheNeedsThePool(t *testing.T) {
	for _, shared := range []bool{true, false} {
		s := imageFleet(2, shared)
		s.Images[0].Precache = &spec.Precache{}
		w := newTestFleet(t, s)
		w.obs.Hosts["host.h1"].Inventory.Pools = nil
		w.recordHost("host.h1")
		if got := cached(w.plan(s, plan.Options{}).Operations); got != "h2/p" {
			t.Errorf("shared %v: it goes to %q, want h2/p", shared, got)
		}
	}
}

// TestPrecacheIsWithdrawn removes the block before the image has been copied.
func TestPrecacheIsWithdrawn(t *testing.T) {
	s := imageFleet(2, false)
	w := newTestFleet(t, s)
	w.converge(s)
	ready := edit(s, func(s *spec.Spec) {
		s.Images = slices.Clone(s.Images)
		s.Images[0].Precache = &spec.Precache{}
	})
	approved := w.approve(ready, plan.Options{})
	if p := w.replan(); cached(p.Operations) != "" || len(p.Cancel) > 0 {
		t.Errorf("approved twice: %+v", p)
	}
	p := w.plan(s, plan.Options{})
	if len(approved.Operations) != 2 ||
		!slices.Equal(p.Cancel, []string{approved.Operations[0].ID, approved.Operations[1].ID}) {
		t.Errorf("of %d operations %v are withdrawn", len(approved.Operations), p.Cancel)
	}
}

// TestPrecacheCountsHosts: a host gets the image into its own pool whether or not it brings it to the shared one too.
func TestPrecacheCountsHosts(t *testing.T) {
	s := imageFleet(3, true)
	s.Pools = append(s.Pools, spec.Pool{Address: "pool.q", Name: "q", Path: "/q"})
	s.Images[0].Precache = &spec.Precache{}
	w := newTestFleet(t, s)
	w.addPool("/q")
	p := w.plan(s, plan.Options{})
	i := slices.IndexFunc(p.Changes, func(ch plan.Change) bool { return ch.Action == plan.ActPrecache })
	if i < 0 || p.Changes[i].Details[0] != "to 3 hosts and a shared pool" {
		t.Errorf("%+v", p.Changes)
	}
}
