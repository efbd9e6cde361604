package planner

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/novaplan/novaplan/internal/test/tooltest/property"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// desk holds the addresses of one person's blocks. Only the instance says whose they are.
type desk struct{ vm, home, helper, spare, snapshot spec.Address }

func deskIn(module string) desk {
	in := func(a spec.Address) spec.Address { return a.InModule(spec.Address(module)) }
	return desk{in("instance.vm"), in("volume.home"), in("instance.helper"), in("volume.spare"), in("snapshot.s")}
}

// deskLayouts are ways to write a desk for each name of a list.
var deskLayouts = map[string]func(i int, name string) desk{
	"module": func(i int, _ string) desk { return deskIn(fmt.Sprintf("module.desk[%d]", i)) },
	"outer module": func(i int, _ string) desk {
		d := deskIn(fmt.Sprintf("module.team[%d].module.desk", i))
		d.spare = spec.Address(fmt.Sprintf("module.team[%d].module.store.volume.spare", i))
		return d
	},
	"inner module": func(i int, _ string) desk { return deskIn(fmt.Sprintf(`module.team["a"].module.desk[%d]`, i)) },
	"lists in a module": func(i int, _ string) desk {
		d := deskIn(fmt.Sprintf("module.desk[%d]", i))
		return desk{d.vm.Index(0), d.home.Index(0), d.vm.Index(1), d.home.Index(1), d.snapshot}
	},
	"lists": func(i int, _ string) desk {
		d := deskIn("")
		return desk{vm: d.vm.Index(i), home: d.home.Index(i), snapshot: d.snapshot.Index(i)}
	},
	"volumes outside": func(i int, _ string) desk {
		return desk{vm: deskIn(fmt.Sprintf("module.desk[%d]", i)).vm, home: deskIn("").home.Index(i)}
	},
}

// desks returns a fleet with a desk for each name. sign marks an instance as that person's.
func desks(names []string, layout func(int, string) desk, sign func(*spec.Instance, string)) *spec.Spec {
	s := fleetSpec(2)
	s.Pools[0].Shared = true
	for i, name := range names {
		d := layout(i, name)
		for _, a := range []spec.Address{d.vm, d.helper} {
			in := inst("vm", "small")
			in.Address, in.Name = a, a.DefaultName()
			if a == d.vm {
				in.Attach = []spec.Attach{{Volume: d.home}}
				sign(&in, name)
			}
			if a != "" {
				s.Instances = append(s.Instances, in)
			}
		}
		for _, a := range []spec.Address{d.home, d.spare} {
			if a != "" {
				s.Volumes = append(s.Volumes,
					spec.Volume{Address: a, Name: a.DefaultName(), Size: 1024, Pool: "pool.p"})
			}
		}
		if a := d.snapshot; a != "" {
			s.Snapshots = append(s.Snapshots, spec.Snapshot{Address: a, Name: a.DefaultName(), Instance: d.vm})
		}
	}
	return s
}

// belongings identifies all that each person has.
func (w *testFleet) belongings(names []string, layout func(int, string) desk) map[string]string {
	by := map[string]string{}
	for i, name := range names {
		d := layout(i, name)
		for _, a := range []spec.Address{d.vm, d.helper, d.home, d.spare, d.snapshot} {
			if in, ok := w.st.Instances.Get(string(a)); ok {
				by[name] += " " + in.UUID
			} else if v, ok := w.st.Volumes.Get(string(a)); ok {
				by[name] += " " + v.UUID
			} else if s, ok := w.st.Snapshots.Get(string(a)); ok {
				by[name] += fmt.Sprint(" ", s.Disk.Path, " of its own instance: ", s.Instance == d.vm)
			}
		}
	}
	return by
}

func signByName(in *spec.Instance, name string) { in.Name = name }

func signByUserData(in *spec.Instance, name string) { in.UserData = spec.Secret{HMAC: []byte(name)} }

// However a list of desks is written and edited, everybody keeps all they have once the printed blocks are pasted.
// The blocks for the instances alone are not enough.
func TestEditedListsKeepWhatBelongsTogether(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	property.Check(t, func(r *rapid.T) {
		layout := deskLayouts[rapid.SampledFrom(slices.Sorted(maps.Keys(deskLayouts))).Draw(r, "layout")]
		all := []string{"ann", "bea", "cid", "dan"}
		sign := rapid.SampledFrom([]func(*spec.Instance, string){signByName, signByUserData}).Draw(r, "sign")
		names := all[:rapid.IntRange(2, 4).Draw(r, "length")]
		s := desks(names, layout, sign)
		w := newTestFleet(r, s)
		w.converge(s)
		for round := range 2 {
			was := w.belongings(names, layout)
			switch at := rapid.IntRange(0, len(names)-1).Draw(r, "at"); rapid.IntRange(0, 2).Draw(r, "edit") {
			case 0:
				names = slices.Insert(slices.Clone(names), at, fmt.Sprint("new", "ab"[round:round+1]))
			case 1:
				names = slices.Concat(names[at:], names[:at])
			case 2:
				if len(names) > 1 {
					names = slices.Delete(slices.Clone(names), at, at+1)
				}
			}
			s = desks(names, layout, sign)
			w.checkInstanceBlocksFallShort(r, s)
			w.accept(r, s)
			for name, has := range w.belongings(names, layout) {
				if was[name] != "" && was[name] != has {
					r.Fatalf("%s had%s\nand has%s\nafter %+v %+v", name, was[name], has, s.Moved, s.Removed)
				}
			}
			w.checkConverged()
		}
	})
}

// The second edit needs a moved block that the first had too, from [2] to [1], behind a new one from [1] to [0].
func TestListShortenedTwiceRepeatsAMove(t *testing.T) {
	for name, layout := range deskLayouts {
		t.Run(name, func(t *testing.T) {
			for _, sign := range []func(*spec.Instance, string){signByName, signByUserData} {
				all, left := []string{"ann", "bea", "cid", "dan"}, []string{"cid", "dan"}
				s := desks(all, layout, sign)
				w := newTestFleet(t, s)
				w.converge(s)
				was := w.belongings(all, layout)
				w.accept(t, desks([]string{"ann", "cid", "dan"}, layout, sign))
				w.accept(t, desks(left, layout, sign))
				w.checkConverged()
				if has := w.belongings(left, layout); has["cid"] != was["cid"] || has["dan"] != was["dan"] {
					t.Errorf("they had %q and have %q", was, has)
				}
			}
		})
	}
}

// A block that was left in the files doesn't give a newcomer the disks of somebody who leaves.
func TestLeftoverMoveConfirmsNoGuess(t *testing.T) {
	layout := func(i int, _ string) desk { return desk{vm: deskIn(fmt.Sprintf("module.desk[%d]", i)).vm} }
	fleet := func(names ...string) *spec.Spec {
		s := desks(names, layout, signByName)
		for i := range s.Instances {
			s.Instances[i].Attach = nil
		}
		return s
	}
	s := fleet("ann", "bea", "cid", "dan")
	w := newTestFleet(t, s)
	w.converge(s)
	first := fleet("ann", "cid", "dan")
	w.accept(t, first)

	s = fleet("cid", "eve")
	s.Moved = append(first.Moved, spec.Moved{From: layout(1, "").vm, To: layout(0, "").vm})
	s.Removed = []spec.Removed{{From: layout(0, "").vm, Destroy: true}}
	if m := w.plan(s, plan.Options{}).Blocked(); m == nil || m.Code != plan.CodeLikelyRename {
		t.Errorf("dan becomes eve: %+v", m)
	}
}

// checkInstanceBlocksFallShort checks that a refused spec stays so if only the printed blocks for instances are added.
func (w *testFleet) checkInstanceBlocksFallShort(t failer, s *spec.Spec) {
	half := *s
	paste(&half, w.plan(s, plan.Options{}).Errors)
	half.Moved = slices.DeleteFunc(half.Moved, func(m spec.Moved) bool { return m.From.Kind() != "instance" })
	half.Removed = slices.DeleteFunc(half.Removed, func(r spec.Removed) bool { return r.From.Kind() != "instance" })
	if len(half.Moved) > 0 && w.plan(&half, plan.Options{}).Blocked() == nil {
		t.Fatalf("instances move without their volumes: %+v %+v", half.Moved, half.Removed)
	}
}

// Instances with keys stay where they are, while their volumes are numbered by the list.
func TestVolumesByPositionFollowInstancesByKey(t *testing.T) {
	layout := func(i int, name string) desk {
		return desk{vm: deskIn("").vm.Key(name), home: deskIn("").home.Index(i)}
	}
	for _, names := range [][]string{{"zed", "ann", "bea"}, {"bea"}} {
		before := []string{"ann", "bea"}
		s := desks(before, layout, signByName)
		w := newTestFleet(t, s)
		w.converge(s)
		was := w.belongings(before, layout)
		w.agree(t, desks(names, layout, signByName))
		if has := w.belongings(names, layout); has["bea"] != was["bea"] {
			t.Errorf("%s: bea had%s and has%s", names, was["bea"], has["bea"])
		}
	}
}

func TestRenamedKeyOfAModuleTakesAllAlong(t *testing.T) {
	layout := func(_ int, name string) desk { return deskIn(fmt.Sprintf("module.desk[%q]", name)) }
	before, after := []string{"ann", "bob"}, []string{"ann", "robert"}
	sign := func(in *spec.Instance, name string) { signByUserData(in, fmt.Sprint(name == "ann")) }
	s := desks(before, layout, sign)
	w := newTestFleet(t, s)
	w.converge(s)
	was := w.belongings(before, layout)["bob"]
	w.accept(t, desks(after, layout, sign))
	if has := w.belongings(after, layout)["robert"]; has != was {
		t.Errorf("had%s and has%s", was, has)
	}
}
