package planner

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// owners maps the UUID of each instance and volume to its current address.
func (w *testFleet) owners() map[string]spec.Address {
	by := map[string]spec.Address{}
	for _, in := range w.st.Instances.All() {
		by[in.UUID] = in.Address
	}
	for _, v := range w.st.Volumes.All() {
		by[v.UUID] = v.Address
	}
	return by
}

// became compares two moments: "vm[2]>vm[1]" has another address, "-vm[1]" is gone and "+vm[1]" is new.
func became(before, after map[string]spec.Address) string {
	var all []string
	for id, was := range before {
		if now, there := after[id]; !there {
			all = append(all, "-"+was.Short())
		} else if now != was {
			all = append(all, was.Short()+">"+now.Short())
		}
	}
	for id, now := range after {
		if _, there := before[id]; !there {
			all = append(all, "+"+now.Short())
		}
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

// withoutVolumes is namedList without the volumes.
func withoutVolumes(names ...string) *spec.Spec {
	s := namedList(names...)
	s.Volumes = nil
	for i := range s.Instances {
		s.Instances[i].Attach = nil
	}
	return s
}

// unnamed returns a list whose volumes are named by index.
func unnamed(names ...string) *spec.Spec {
	s := namedList(names...)
	for i := range s.Volumes {
		s.Volumes[i].Name = refs.DefaultName(s.Volumes[i].Address)
	}
	return s
}

func renameBlock(s *spec.Spec, from, to string) *spec.Spec {
	return edit(s, func(s *spec.Spec) {
		for i := range s.Instances {
			s.Instances[i].Address = spec.Address(
				strings.Replace(string(s.Instances[i].Address), "instance."+from, "instance."+to, 1))
		}
	})
}

// with adds standalone instance blocks to s.
func with(s *spec.Spec, more ...spec.Instance) *spec.Spec {
	return edit(s, func(s *spec.Spec) { s.Instances = append(s.Instances, more...) })
}

// withUserData is an instance with user data of its own.
func withUserData(name, data string) spec.Instance {
	in := inst(name, "small")
	in.UserData = spec.Secret{HMAC: []byte(data)}
	return in
}

// disks returns a spec of one instance with volumes, each given as name and size in MiB: "a 1024".
func disks(volumes ...string) *spec.Spec {
	s := fleetSpec(2, inst("db", "small"))
	for _, v := range volumes {
		label, size, _ := strings.Cut(v, " ")
		mib, _ := strconv.Atoi(size)
		a := spec.NewAddress("volume", label)
		s.Volumes = append(s.Volumes, spec.Volume{Address: a, Name: label, Size: spec.MiB(mib), Pool: "pool.p"})
		s.Instances[0].Attach = append(s.Instances[0].Attach, spec.Attach{Volume: a})
	}
	return s
}

// The plan refuses any edit that would accidentally swap or lose an instance or volume, and the blocks it suggests
// preserve all of them in one step.
func TestEverythingStaysWhatItIs(t *testing.T) {
	for name, c := range map[string]struct {
		before  *spec.Spec
		destroy spec.Address // with -target, before the edit
		after   *spec.Spec
		became  string
	}{
		"destroyed, then taken out of the list": {before: withoutVolumes("ann", "bob", "cid"),
			destroy: "instance.vm[1]", after: withoutVolumes("ann", "cid"),
			became: "vm[2]>vm[1]"},
		"destroyed, then one less of equal ones": {before: fleetSpec(2, many("web", "small", 3)...),
			destroy: "instance.web[0]", after: fleetSpec(2, many("web", "small", 2)...),
			became: "web[2]>web[0]"},
		"renamed, and one left the middle": {before: namedList("ann", "bob", "cid"),
			after:  renameBlock(namedList("ann", "cid"), "vm", "pc"),
			became: "-home[1] -vm[1] home[2]>home[1] vm[0]>pc[0] vm[2]>pc[1]"},
		"volumes called by their places": {before: unnamed("ann", "bob", "cid"), after: unnamed("ann", "cid"),
			became: "-home[1] -vm[1] home[2]>home[1] vm[2]>vm[1]"},
		"such volumes, one more in front": {before: unnamed("ann", "bob"), after: unnamed("cid", "ann", "bob"),
			became: "+home[0] +vm[0] home[0]>home[1] home[1]>home[2] vm[0]>vm[1] vm[1]>vm[2]"},
		"such volumes, as many of others": {before: unnamed("ann", "bob", "cid"), after: unnamed("bob", "cid", "dan"),
			became: "+home[2] +vm[2] -home[0] -vm[0] home[1]>home[0] home[2]>home[1] vm[1]>vm[0] vm[2]>vm[1]"},
		"some left, and one came at the end": {before: namedList("ann", "bob", "cid"), after: namedList("cid", "eve"),
			became: "+home[1] +vm[1] -home[0] -home[1] -vm[0] -vm[1] home[2]>home[0] vm[2]>vm[0]"},
		"one left and another has its place": {before: namedList("ann", "bob", "cid"), after: namedList("ann", "eve"),
			became: "+home[1] +vm[1] -home[1] -home[2] -vm[1] -vm[2]"},
		"out of a list, to a block of its own": {before: withoutVolumes("ann", "bob", "cid"),
			after:  with(withoutVolumes("ann", "cid"), inst("bob", "small")),
			became: "vm[1]>bob vm[2]>vm[1]"},
		"from a block of its own into a list": {before: with(withoutVolumes("ann", "cid"), inst("bob", "small")),
			after:  withoutVolumes("ann", "bob", "cid"),
			became: "bob>vm[1] vm[1]>vm[2]"},
		"a volume is gone and another one renamed": {before: disks("a 1024", "b 2048"), after: disks("c 2048"),
			became: "-a b>c"},
		"a volume is renamed and grows": {before: disks("a 1024", "b 2048"),
			after: disks("a 1024", "c 4096"), became: "b>c"},
		"promoted": {before: fleetSpec(2, withUserData("db", "a"), withUserData("new", "b")),
			after:  fleetSpec(2, withUserData("old", "a"), withUserData("db", "b")),
			became: "db>old new>db"},
		"each has the next one's name": {before: fleetSpec(2, withUserData("a", "a"), withUserData("b", "b"),
			withUserData("c", "c")),
			after:  fleetSpec(2, withUserData("b", "a"), withUserData("c", "b"), withUserData("d", "c")),
			became: "a>b b>c c>d"},
		"kept under another name, with a new one from another image": {before: fleetSpec(2, withUserData("db", "a")),
			after: edit(fleetSpec(2, withUserData("old", "a"), withUserData("db", "b")), func(s *spec.Spec) {
				s.Images = append(slices.Clone(s.Images), spec.Image{Address: "image.j", Name: "j", Location: "/j"})
				s.Instances[1].Image = "image.j"
			}), became: "+db db>old"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newTestFleet(t, c.before)
			w.converge(c.before)
			if c.destroy != "" {
				w.approve(nil, plan.Options{Destroy: true, Target: []spec.Address{c.destroy}})
				w.run()
			}
			before := w.owners()
			if w.plan(c.after, plan.Options{}).Blocked() == nil {
				t.Fatal("nobody is asked")
			}
			w.agree(t, c.after)
			if got := became(before, w.owners()); got != c.became {
				t.Errorf("%s, want %s", got, c.became)
			}
			if p := w.plan(c.after, plan.Options{}); !p.Empty() || len(p.Errors) > 0 {
				t.Errorf("something is left to do: %+v %+v", p.Changes, p.Errors)
			}
		})
	}
}

// If the match is ambiguous, the plan says so, suggests nothing and does nothing.
func TestDoubtsAreNoGuesses(t *testing.T) {
	for name, c := range map[string]struct{ before, after *spec.Spec }{
		"one of two volumes is gone, the other renamed": {disks("a 1024", "b 1024"), disks("c 1024")},
		"both volumes renamed":                          {disks("a 1024", "b 1024"), disks("c 1024", "d 1024")},
		"one gone, the other renamed and grown":         {disks("a 1024", "b 1024"), disks("c 4096")},
		"promoted, or only renamed": {fleetSpec(2, inst("db", "small"), inst("new", "small")),
			fleetSpec(2, inst("old", "small"), inst("db", "small"))},
		"promoted, in another order": {fleetSpec(2, inst("db", "small"), inst("db_new", "small")),
			fleetSpec(2, inst("db", "small"), inst("db_old", "small"))},
		"whole lists": {fleetSpec(2,
			slices.Concat(many("web", "small", 2), many("new", "small", 2))...),
			fleetSpec(2, slices.Concat(many("old", "small", 2), many("web", "small", 2))...)},
		"replaced by another one, or rewritten": {fleetSpec(2, withUserData("a", "a"), withUserData("b", "b")),
			fleetSpec(2, withUserData("b", "a"))},
	} {
		t.Run(name, func(t *testing.T) {
			w := newTestFleet(t, c.before)
			w.converge(c.before)
			p := w.plan(c.after, plan.Options{})
			if len(p.Errors) != 1 || !p.Errors[0].Blocks ||
				!strings.Contains(p.Errors[0].Summary, "nothing tells which one is which") || len(p.Operations) > 0 {
				t.Fatalf("%+v %+v", p.Errors, p.Changes)
			}
			if paste(c.after, p.Errors); len(c.after.Moved)+len(c.after.Removed) > 0 {
				t.Errorf("it guesses: %+v %+v", c.after.Moved, c.after.Removed)
			}
		})
	}
}

// Explicit moved blocks resolve even ambiguous cases. Instances and volumes swap names in one step, and only once.
func TestNamesAreHandedOn(t *testing.T) {
	moves := func(pairs ...string) (all []spec.Moved) {
		for _, p := range pairs {
			from, to, _ := strings.Cut(p, ">")
			all = append(all, spec.Moved{From: spec.Address("instance." + from), To: spec.Address("instance." + to)})
		}
		return all
	}
	keyed := func(keys ...string) *spec.Spec {
		s := fleetSpec(2)
		for _, k := range keys {
			in := inst("web", "small")
			in.Address = in.Address.Key(k)
			in.Name = refs.DefaultName(in.Address)
			s.Instances = append(s.Instances, in)
		}
		return s
	}
	lists := func(labels ...string) *spec.Spec {
		s := fleetSpec(2)
		for _, l := range labels {
			s.Instances = append(s.Instances, many(l, "small", 2)...)
		}
		return s
	}
	for name, c := range map[string]struct {
		before, after *spec.Spec
		moved         []spec.Moved
		removed       spec.Address
		became        string
	}{
		"promoted": {fleetSpec(2, inst("db", "small"), inst("new", "small")),
			fleetSpec(2, inst("old", "small"), inst("db", "small")),
			moves("new>db", "db>old"), "", "db>old new>db"},
		"told first": {fleetSpec(2, inst("db", "small"), inst("new", "small")),
			fleetSpec(2, inst("old", "small"), inst("db", "small")),
			moves("db>old", "new>db"), "", "db>old new>db"},
		"kept beside a new one": {fleetSpec(2, inst("db", "small")),
			fleetSpec(2, inst("old", "small"), inst("db", "small")),
			moves("db>old"), "", "+db db>old"},
		"replaced": {fleetSpec(2, inst("db", "small"), inst("new", "small")), fleetSpec(2, inst("db", "small")),
			moves("new>db"), "instance.db", "-db new>db"},
		"exchanged": {fleetSpec(2, inst("a", "small"), inst("b", "small")),
			fleetSpec(2, inst("a", "small"), inst("b", "small")),
			moves("a>b", "b>a"), "", "a>b b>a"},
		"keys": {keyed("db", "new"), keyed("old", "db"), moves(`web["new"]>web["db"]`, `web["db"]>web["old"]`),
			"", `web["db"]>web["old"] web["new"]>web["db"]`},
		"whole lists": {lists("web", "new"), lists("old", "web"), moves("new>web", "web>old"),
			"", "new[0]>web[0] new[1]>web[1] web[0]>old[0] web[1]>old[1]"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newTestFleet(t, c.before)
			w.converge(c.before)
			before := w.owners()
			next := edit(c.after, func(s *spec.Spec) {
				s.Moved = c.moved
				if c.removed != "" {
					s.Removed = []spec.Removed{{From: c.removed, Destroy: true}}
				}
			})
			w.converge(next)
			after := w.owners()
			if got := became(before, after); got != c.became {
				t.Errorf("%s, want %s", got, c.became)
			}
			// The blocks stay in the folder, whatever is applied then.
			more := with(next, inst("other", "big"))
			w.approve(more, plan.Options{Target: []spec.Address{"instance.other"}})
			w.run()
			w.approve(nil, plan.Options{Destroy: true, Target: []spec.Address{"instance.old"}})
			w.run()
			w.converge(more)
			for id, was := range after {
				if now := w.owners()[id]; now != "" && now != was {
					t.Errorf("%s is %s now", was, now)
				}
			}
		})
	}
}
