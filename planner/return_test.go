package planner

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// rivalries make two guests exclude each other from a host.
var rivalries = map[string]func(name string) spec.Instance{
	"memory": func(name string) spec.Instance { return inst(name, "big") },
	"anti-affinity": func(name string) spec.Instance {
		in := inst(name, "small")
		in.Group = "group.apart"
		return in
	},
}

// localSpec returns a spec whose guests have local disks and distinct blocks, and stay in the trash for a day.
func localSpec(hosts int, instances ...spec.Instance) *spec.Spec {
	s := fleetSpec(hosts, slices.Clone(instances)...)
	s.Pools[0].Shared = false
	s.Groups = []spec.ServerGroup{{Address: "group.apart", Name: "apart", Policy: spec.AntiAffinity}}
	for i := range s.Instances {
		in := &s.Instances[i]
		in.TrashRetention, in.Metadata = spec.DefaultTrashRetention, map[string]string{"n": in.Name}
	}
	return s
}

func pinnedTo(host spec.Address, in spec.Instance) spec.Instance {
	in.Host = host
	return in
}

// withDisks converges to s, and gives each guest a root disk.
func withDisks(t *testing.T, s *spec.Spec) *testFleet {
	w := newTestFleet(t, s)
	w.converge(s)
	for i := range s.Instances {
		w.alter(string(s.Instances[i].Address), func(in *state.Instance) {
			in.Disks = []state.Disk{{Role: "root", Path: "/p/" + in.UUID}}
		})
	}
	return w
}

func (w *testFleet) uuidOf(a string) string {
	if in, ok := w.st.Instances.Get(a); ok {
		return in.UUID
	}
	return ""
}

// A block that is back during its termination keeps its host from new guests, since its disks are only there.
func TestTerminationKeepsRoomForReturn(t *testing.T) {
	for name, guest := range rivalries {
		t.Run(name, func(t *testing.T) {
			other := pinnedTo("host.h2", inst("other", "three")) // It makes h1 the better host.
			w := withDisks(t, localSpec(2, pinnedTo("host.h1", guest("a")), other))
			was := w.uuidOf("instance.a")
			ending := w.approve(localSpec(2, other), plan.Options{}).Operations[0].ID
			if r := w.start(ending); r != nil {
				t.Fatal(r)
			}
			s := localSpec(2, guest("a"), guest("b"), other)
			w.approve(s, plan.Options{})
			w.finish(ending)
			w.run()
			if w.converge(s); w.uuidOf("instance.a") != was {
				t.Error("another guest has its address")
			}
		})
	}
}

// A guest whose host has been given away returns with -make-room, and the plan says so.
func TestRoomIsMadeForReturn(t *testing.T) {
	for name, guest := range rivalries {
		for _, hopeless := range []string{"none", "a new guest", "another that returns"} {
			t.Run(name+"/"+hopeless, func(t *testing.T) {
				var kept, more []spec.Instance
				first := []spec.Instance{pinnedTo("host.h1", guest("a"))}
				if hopeless != "none" {
					kept = []spec.Instance{pinnedTo("host.h3", guest("fixed"))}
					more = []spec.Instance{pinnedTo("host.h3", guest("c"))}
				}
				if hopeless == "another that returns" {
					first = append(first, more...)
				}
				w := withDisks(t, localSpec(3, first...))
				was := w.uuidOf("instance.a")
				w.converge(localSpec(3))
				w.converge(localSpec(3, append(kept, pinnedTo("host.h1", guest("b")))...))
				s := localSpec(3, slices.Concat(kept, more, []spec.Instance{guest("a"), guest("b")})...)
				p := w.plan(s, plan.Options{})
				advises := slices.ContainsFunc(p.Warnings, func(m plan.Message) bool { return m.Code == plan.CodeMakeRoom })
				if !advises || len(p.Operations) > 0 {
					t.Errorf("unasked: %+v, %+v", p.Changes, p.Warnings)
				}
				p = w.approve(s, plan.Options{MakeRoom: true, AllowPartial: true})
				if w.run(); w.uuidOf("instance.a") != was || len(p.Unplaced) != len(more) {
					t.Errorf("it is not back: %+v, %+v", p.Changes, p.Errors)
				}
			})
		}
	}
}

// Giving up the data is not the only advice for a guest whose host is taken.
func TestReturnWithoutHostLeadsToTheReason(t *testing.T) {
	guest := rivalries["anti-affinity"]
	w := withDisks(t, localSpec(1, guest("a")))
	w.converge(localSpec(1))
	w.converge(localSpec(1, guest("b")))
	for _, asks := range [][]plan.Ask{nil, {{Action: plan.AskUndelete, Instance: "instance.a"}}} {
		p := w.plan(localSpec(1, guest("a"), guest("b")), plan.Options{Asks: asks})
		if len(p.Errors) != 1 || !strings.Contains(fmt.Sprint(p.Errors[0].Detail), "novaplan explain instance.a") {
			t.Errorf("with %v: %+v", asks, p.Errors)
		}
	}
}

// A guest that could go elsewhere doesn't take the only host to which another can return.
func TestDrainLeavesRoomForReturn(t *testing.T) {
	for name, guest := range rivalries {
		t.Run(name, func(t *testing.T) {
			other, b := pinnedTo("host.h2", inst("other", "three")), pinnedTo("host.h3", guest("b"))
			w := withDisks(t, localSpec(3, pinnedTo("host.h1", guest("a")), b, other))
			was := w.uuidOf("instance.a")
			w.converge(localSpec(3, b, other))
			s := localSpec(3, guest("a"), guest("b"), other)
			s.Hosts[2].Mode = spec.ModeDrain
			if w.converge(s); w.uuidOf("instance.a") != was {
				t.Error("another guest has its address")
			}
		})
	}
}

// The drain leaves that room also if there is none for all new guests.
func TestDrainLeavesRoomForReturnBesideTooManyGuests(t *testing.T) {
	guest := rivalries["anti-affinity"]
	other, b := pinnedTo("host.h2", inst("other", "three")), pinnedTo("host.h3", guest("b"))
	w := withDisks(t, localSpec(3, pinnedTo("host.h1", guest("a")), b, other))
	was := w.uuidOf("instance.a")
	w.converge(localSpec(3, b, other))
	s := localSpec(3, guest("a"), guest("b"), guest("new"), other)
	s.Hosts[2].Mode = spec.ModeDrain
	p := w.approve(s, plan.Options{AllowPartial: true})
	if w.run(); w.uuidOf("instance.a") != was {
		t.Errorf("it is not back: %+v, %+v", p.Changes, p.Errors)
	}
}

// A guest can't boot with a local volume that has gone to another host. The plan names the command that brings it back
// without, and the next plan unites them.
func TestReturnAfterVolumeHasMoved(t *testing.T) {
	withVolume := func(guests ...spec.Instance) *spec.Spec {
		s := localSpec(2, guests...)
		s.Volumes = []spec.Volume{{Address: "volume.data", Name: "data", Size: 1024, Pool: "pool.p"}}
		return s
	}
	a := inst("a", "small")
	a.Attach = []spec.Attach{{Volume: "volume.data"}}
	w := withDisks(t, localSpec(2, pinnedTo("host.h1", inst("a", "small"))))
	was := w.uuidOf("instance.a")
	w.converge(localSpec(2))
	v := &state.Volume{Address: "volume.data", UUID: "v", Host: "host.h2", Path: "/p/v", Bytes: 1 << 30}
	v.Pool = state.NewPool(withVolume().Pools[0])
	w.st.Volumes = w.st.Volumes.With("volume.data", v)
	s := withVolume(a)
	if p := w.plan(s, plan.Options{}); len(p.Operations) > 0 || len(p.Errors) != 1 ||
		p.Errors[0].Remedy.Kind != plan.RemedyUndelete ||
		!strings.Contains(strings.Join(p.Errors[0].Detail, "\n"), advise.Command("undelete %s", a.Address)) {
		t.Errorf("%+v, %+v", p.Changes, p.Errors)
	}
	p := w.approve(s, plan.Options{Asks: []plan.Ask{{Action: plan.AskUndelete, Instance: a.Address}}})
	if w.run(); w.uuidOf("instance.a") != was {
		t.Fatalf("it is not back: %+v", p.Unplaced)
	}
	p = w.replan()
	attaches := slices.ContainsFunc(p.Operations, func(op state.Operation) bool { return op.Action == state.Attach })
	if !attaches || len(p.Errors)+len(p.Unplaced) > 0 {
		t.Errorf("%+v, %+v, %+v", p.Changes, p.Errors, p.Unplaced)
	}
}

// A guest can't do without its boot volume, so the plan advises a new guest on that volume.
func TestReturnAfterBootVolumeHasMoved(t *testing.T) {
	a := inst("a", "small")
	a.Image, a.Attach = "", []spec.Attach{{Volume: "volume.sys", Boot: true}}
	withVolume := func(guests ...spec.Instance) *spec.Spec {
		s := localSpec(2, guests...)
		s.Volumes = []spec.Volume{{Address: "volume.sys", Name: "sys", Size: 1024, Pool: "pool.p", Image: "image.i"}}
		return s
	}
	w := newTestFleet(t, withVolume())
	w.converge(withVolume(pinnedTo("host.h1", a)))
	w.converge(withVolume())
	v, _ := w.st.Volumes.Get("volume.sys")
	moved := *v
	moved.Host = "host.h2"
	w.st.Volumes = w.st.Volumes.With("volume.sys", &moved)
	if p := w.plan(withVolume(a), plan.Options{}); len(p.Errors) != 1 || p.Errors[0].Remedy.Kind != plan.RemedyFresh {
		t.Errorf("%+v, %+v", p.Changes, p.Errors)
	}
	w.approve(withVolume(a), plan.Options{Fresh: []spec.Address{a.Address}})
	w.run()
	if v, _ = w.st.Volumes.Get("volume.sys"); v.UUID != moved.UUID || v.Instance != a.Address {
		t.Errorf("the new guest doesn't have the volume: %+v", v)
	}
}

// No guest moves aside for one that no host could bring back.
func TestNoRoomIsMadeForRefusedReturn(t *testing.T) {
	for name, refuse := range map[string]func(s *spec.Spec, a *spec.Instance){
		"its network is gone": func(s *spec.Spec, a *spec.Instance) { s.Networks, a.NICs = nil, nil },
		"its filters are too large": func(s *spec.Spec, a *spec.Instance) {
			rules := make([]spec.SecurityRule, spec.MaxFilterEntries)
			s.SecurityGroups = []spec.SecurityGroup{{Address: "security_group.g", Name: "g", Rules: rules}}
			a.SecurityGroups = []spec.Address{"security_group.g"}
		},
		"its volume can't be attached": func(s *spec.Spec, a *spec.Instance) {
			s.Volumes = []spec.Volume{{Address: "volume.data", Name: "data", Size: 1024, Pool: "pool.p"}}
			a.Attach = []spec.Attach{{Volume: "volume.data", ReadOnly: true}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			a, b := inst("a", "big"), inst("b", "big")
			b.NICs = nil
			w := withDisks(t, localSpec(2, pinnedTo("host.h1", a)))
			w.converge(localSpec(2))
			w.converge(localSpec(2, pinnedTo("host.h1", b)))
			s := localSpec(2, a, b)
			refuse(s, &s.Instances[0])
			p := w.plan(s, plan.Options{MakeRoom: true, AllowPartial: true})
			if len(p.Errors) != 2 || len(p.Unplaced) > 0 || p.Summary.Live > 0 {
				t.Errorf("%v, %+v, %+v", subjects(p), p.Errors, p.Unplaced)
			}
		})
	}
}

// named returns n guests with blocks of their own on a host.
func named(prefix, flavor string, n int, host spec.Address) (all []spec.Instance) {
	for i := range n {
		all = append(all, pinnedTo(host, inst(fmt.Sprint(prefix, i), flavor)))
	}
	return all
}

// Guests that fit anyway, or whose host is closed, don't use up the searches for single guests.
func TestRoomIsMadeForReturnAfterManyOthers(t *testing.T) {
	for _, mode := range []spec.Mode{spec.ModeActive, spec.ModeDrain} {
		guest := rivalries["anti-affinity"]
		others := append(named("x", "small", 8, "host.h3"), named("y", "small", 8, "host.h4")...)
		c, d := pinnedTo("host.h5", inst("c", "big")), pinnedTo("host.h5", inst("d", "big")) // Only one of them fits.
		w := withDisks(t, localSpec(5, append(others, c, pinnedTo("host.h1", guest("z")))...))
		was := w.uuidOf("instance.z")
		w.converge(localSpec(5))
		w.converge(localSpec(5, d))
		w.alter("instance.d", func(in *state.Instance) { in.Disks = []state.Disk{{Role: "root", Path: "/p/d"}} })
		w.converge(localSpec(5, pinnedTo("host.h1", guest("b"))))
		s := localSpec(5, append(others, c, d, guest("z"), guest("b"))...)
		s.Hosts[2].Mode, s.Hosts[3].Mode = mode, mode
		p := w.approve(s, plan.Options{MakeRoom: true, AllowPartial: true})
		if w.run(); w.uuidOf("instance.z") != was {
			t.Errorf("%s: it is not back: %s", mode, messagesOf(p))
		}
	}
}

// If the search for all gives up, each guest is still tried alone, and the plan says only once that it gave up.
func TestRoomIsMadeForReturnAfterSearchGaveUp(t *testing.T) {
	const hosts = 13
	guest := rivalries["anti-affinity"]
	x := pinnedTo("host.h1", inst("x", "three")) // Each host will have 1 GiB free, so no move helps this one.
	w := withDisks(t, localSpec(hosts, x, pinnedTo("host.h2", guest("a"))))
	was := w.uuidOf("instance.a")
	w.converge(localSpec(hosts))
	fill := []spec.Instance{pinnedTo("host.h2", guest("b"))}
	for _, h := range localSpec(hosts).Hosts {
		fill = append(fill, named(h.Name+"-", "three", 5, h.Address)...)
	}
	w.converge(localSpec(hosts, fill...))
	for i := range fill {
		fill[i].Host = ""
	}
	p := w.approve(localSpec(hosts, append(fill, x, guest("a"))...), plan.Options{MakeRoom: true, AllowPartial: true})
	if w.run(); w.uuidOf("instance.a") != was || strings.Count(messagesOf(p), "gave up") != 1 {
		t.Errorf("%v: %s", subjects(p), messagesOf(p))
	}
}

// The advice to make room is given once, and doesn't call a returning guest new.
func TestRoomForReturnsIsAdvisedOnce(t *testing.T) {
	on := func(name string, host spec.Address) spec.Instance { return pinnedTo(host, inst(name, "big")) }
	back := []spec.Instance{on("a", "host.h1"), on("b", "host.h2")}
	w := withDisks(t, localSpec(3, back...))
	w.converge(localSpec(3))
	w.converge(localSpec(3, on("c", "host.h1"), on("d", "host.h2")))
	p := w.plan(localSpec(3, append(back, inst("c", "big"), inst("d", "big"))...), plan.Options{})
	if all := messagesOf(p); strings.Count(all, "-make-room") != 1 || strings.Contains(all, "new instance") {
		t.Error(all)
	}
}

// A termination keeps its room only for a guest that will return, and that has no other host to return to.
func TestTerminationKeepsRoomOnlyForReturn(t *testing.T) {
	const a = "shop/instance.a"
	type setup struct {
		*testFleet
		back        *spec.Spec
		ends, plans plan.Options
	}
	for name, c := range map[string]struct {
		before, after func(*setup) // the start of the termination
		keeps         bool
	}{
		"it returns":   {keeps: true},
		"destroy":      {before: func(c *setup) { c.ends = plan.Options{Destroy: true, Tenant: "shop"} }},
		"no retention": {after: func(c *setup) { c.back.Instances[0].TrashRetention = 0 }},
		"shared pool":  {after: func(c *setup) { c.alter(a, func(in *state.Instance) { in.Pool.Shared = true }) }},
		"fresh":        {after: func(c *setup) { c.plans.Fresh = []spec.Address{a} }},
		"other image":  {after: func(c *setup) { c.back.Instances[0].Image = "image.other" }},
		"API": {after: func(c *setup) {
			c.st = Propose(c.st, c.back, plan.Options{})
			c.st.Desired.Base, c.back, c.plans.Tenant = nil, nil, "shop"
			for _, rev := range c.st.Revisions.All() {
				rev.API = rev.Stack == "shop"
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			base, guests := localSpec(1), localSpec(1, inst("a", "big"), inst("b", "big")).Instances
			base.Images = append(base.Images,
				spec.Image{Address: "image.other", Name: "other", Location: "/other", Format: "qcow2"})
			w := &setup{testFleet: newTestFleet(t, base), back: tenantSpec("shop", guests...)}
			w.converge(base)
			w.converge(tenantSpec("shop", guests[0]))
			w.alter(a, func(in *state.Instance) { in.Disks = []state.Disk{{Role: "root", Path: "/p/a"}} })
			if c.before != nil {
				c.before(w)
			}
			if r := w.start(w.approve(tenantSpec("shop"), w.ends).Operations[0].ID); r != nil {
				t.Fatal(r)
			}
			if c.after != nil {
				c.after(w)
			}
			if w.back != nil {
				w.st = Propose(w.st, w.back, w.plans)
			}
			p := Compute(w.st, w.obs, w.now(), w.plans)
			if slices.Contains(subjects(p), "create shop/instance.b") == c.keeps {
				t.Errorf("%v: %s", subjects(p), messagesOf(p))
			}
		})
	}
}
