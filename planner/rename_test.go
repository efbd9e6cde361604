package planner

import (
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// keyed returns the instances of a list, keyed by name instead of index.
func keyed(names ...string) *spec.Spec {
	s := namedList(names...)
	for i, name := range names {
		s.Volumes[i].Address = spec.Address("volume.home").Key(name)
		s.Instances[i].Address = spec.Address("instance.vm").Key(name)
		s.Instances[i].Attach = []spec.Attach{{Volume: s.Volumes[i].Address}}
	}
	return s
}

// The plan detects every kind of rename, and the blocks it suggests preserve each object.
func TestRenamedThingsKeepTheirData(t *testing.T) {
	volumeCalled := func(label string) *spec.Spec {
		s := namedList("ann")
		s.Volumes[0].Address, s.Volumes[0].Name = spec.NewAddress("volume", label), label
		s.Instances[0].Attach[0].Volume = s.Volumes[0].Address
		return s
	}
	for name, c := range map[string]struct{ before, after *spec.Spec }{
		"a volume": {volumeCalled("pgdata"), volumeCalled("pg_data")},
		"a volume that grows too": {volumeCalled("pgdata"), edit(volumeCalled("pg_data"), func(s *spec.Spec) {
			s.Volumes[0].Size *= 2
		})},
		"count to for_each, in another order": {namedList("cid", "ann", "bob"), keyed("ann", "bob", "cid")},
		"for_each to count":                   {keyed("ann", "bob", "cid"), namedList("cid", "ann", "bob")},
		"a key": {keyed("ann", "bob"), edit(keyed("ann", "bob"), func(s *spec.Spec) {
			s.Instances[0].Address, s.Volumes[0].Address = `instance.vm["anna"]`, `volume.home["anna"]`
			s.Instances[0].Attach = []spec.Attach{{Volume: s.Volumes[0].Address}}
		})},
	} {
		t.Run(name, func(t *testing.T) {
			w := newTestFleet(t, c.before)
			w.converge(c.before)
			before := w.files()
			if p := w.plan(c.after, plan.Options{}); p.Blocked() == nil || len(p.Operations) > 0 {
				t.Fatalf("not refused: %+v %+v", p.Changes, p.Errors)
			}
			w.accept(t, c.after)
			if after := w.files(); !slices.Equal(before, after) {
				t.Errorf("there were %q and are %q", before, after)
			}
			if p := w.plan(c.after, plan.Options{}); !p.Empty() || len(p.Errors) > 0 {
				t.Errorf("something is left to do: %+v %+v", p.Changes, p.Errors)
			}
		})
	}
}

// files returns the permanent identifiers of all instances and volumes.
func (w *testFleet) files() []string {
	var all []string
	for _, in := range w.st.Instances.All() {
		all = append(all, in.UUID)
	}
	for _, v := range w.st.Volumes.All() {
		all = append(all, v.UUID)
	}
	slices.Sort(all)
	return all
}

// If a rename is ambiguous, the plan suggests nothing and does nothing.
func TestNoGuessAtRenames(t *testing.T) {
	s := fleetSpec(2, many("web", "small", 2)...)
	for i := range s.Instances {
		s.Instances[i].Name = "web-" + string(rune('0'+i))
	}
	w := newTestFleet(t, s)
	w.converge(s)
	next := edit(s, func(s *spec.Spec) {
		for i, key := range []string{"a", "b"} {
			s.Instances[i].Address, s.Instances[i].Name = spec.Address("instance.web").Key(key), "web-"+key
		}
	})
	p := w.plan(next, plan.Options{})
	if m := p.Blocked(); m == nil || len(p.Operations) > 0 || strings.Contains(strings.Join(m.Detail, "\n"), "from =") {
		t.Errorf("%+v", p)
	}
	next.Moved = []spec.Moved{{From: "instance.web[0]", To: `instance.web["b"]`}}
	next.Removed = []spec.Removed{{From: "instance.web[1]", Destroy: true}}
	if p := w.plan(next, plan.Options{}); p.Blocked() != nil || p.Summary.Terminate != 1 || p.Summary.Create != 1 {
		t.Errorf("what was written isn't followed: %+v", p)
	}
}

// A removed block that has taken effect doesn't apply to a later object at the same address.
func TestOldRemovedBlockLetsNothingElseGo(t *testing.T) {
	s := namedList("ann", "bob", "cid")
	w := newTestFleet(t, s)
	w.converge(s)
	s = namedList("ann", "cid")
	w.accept(t, s) // its removed blocks name vm[1], which is cid's from now on
	next := keyed("ann", "cid")
	next.Removed = s.Removed
	p := w.plan(next, plan.Options{})
	if len(p.Operations) > 0 || len(p.Errors) != 4 {
		t.Errorf("%+v", p.Errors)
	}
}

// A new machine doesn't get the MAC of one that had its address before.
func TestMACStaysWithItsMachine(t *testing.T) {
	s := namedList("ann", "bob")
	w := newTestFleet(t, s)
	w.converge(s)
	s = namedList("cid", "ann", "bob")
	w.accept(t, s)
	macs := map[string]bool{}
	for _, in := range w.st.Instances.All() {
		macs[in.NICs[0].MAC] = true
	}
	if len(macs) != 3 {
		t.Errorf("three machines have %v", macs)
	}
}

// Objects without data are renamed implicitly, and a block that becomes a list is matched to its element.
func TestMovesWithoutBlocks(t *testing.T) {
	base := namedList("ann")
	base.Instances[0].Address = "instance.vm"
	base.Instances[0].Attach = []spec.Attach{{Volume: "volume.home"}}
	base.Volumes[0].Address = "volume.home"
	for name, next := range map[string]*spec.Spec{
		"a network": edit(base, func(s *spec.Spec) {
			s.Networks = slices.Clone(s.Networks)
			s.Networks[0].Address, s.Instances[0].NICs = "network.lan", []spec.NIC{{Network: "network.lan"}}
		}),
		"a flavor": edit(base, func(s *spec.Spec) {
			s.Flavors = slices.Clone(s.Flavors)
			s.Flavors[0].Address, s.Instances[0].Flavor = "flavor.tiny", "flavor.tiny"
		}),
		"a pool": edit(base, func(s *spec.Spec) {
			s.Pools = slices.Clone(s.Pools)
			s.Pools[0].Address, s.Volumes = "pool.q", slices.Clone(s.Volumes)
			s.Volumes[0].Pool = "pool.q"
		}),
		"a list of one":        namedList("ann"),
		"the second of a list": namedList("bob", "ann"),
	} {
		t.Run(name, func(t *testing.T) {
			w := newTestFleet(t, base)
			w.converge(base)
			was := w.identities()
			if p := w.plan(next, plan.Options{}); len(p.Errors) > 0 || p.Summary.Terminate > 0 {
				t.Fatalf("%+v %+v", p.Changes, p.Errors)
			}
			w.approve(next, plan.Options{})
			w.run()
			w.checkIdentities(t, next, was)
		})
	}
}
