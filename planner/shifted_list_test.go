package planner

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/novaplan/novaplan/internal/test/tooltest/property"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// namedList returns a fleet with one machine and one volume for each name, in the order of a list.
func namedList(names ...string) *spec.Spec {
	s := fleetSpec(2)
	for i, name := range names {
		in := inst("vm", "small")
		in.Address, in.Name = in.Address.Index(i), name
		v := spec.Volume{
			Address: spec.Address("volume.home").Index(i), Name: "home-" + name, Size: 1024, Pool: "pool.p",
		}
		in.Attach = []spec.Attach{{Volume: v.Address}}
		s.Instances, s.Volumes = append(s.Instances, in), append(s.Volumes, v)
	}
	return s
}

// paste adds the blocks that messages suggest to a spec, as a user would.
func paste(s *spec.Spec, messages []plan.Message) {
	var from, block string
	for _, m := range messages {
		for _, line := range m.Detail {
			switch field := strings.Fields(line); {
			case len(field) == 2 && field[1] == "{":
				block = field[0]
			case len(field) == 3 && field[0] == "from":
				from = field[2]
			case len(field) == 3 && field[0] == "to":
				s.Moved = append(s.Moved, spec.Moved{From: spec.Address(from), To: spec.Address(field[2])})
			case line == "}" && block == "removed":
				s.Removed = append(s.Removed, spec.Removed{From: spec.Address(from), Destroy: true})
			}
		}
	}
}

// identities maps each name to the permanent identifier of its instance or volume.
func (w *testFleet) identities() map[string]string {
	by := map[string]string{}
	for _, in := range w.st.Instances.All() {
		if want := w.st.Desired.Index.Instances[in.Address]; want != nil {
			by[want.Name] = in.UUID
		}
	}
	for _, v := range w.st.Volumes.All() {
		if want := w.st.Desired.Index.Volumes[v.Address]; want != nil {
			by[want.Name] = v.UUID
		}
	}
	return by
}

// accept approves a spec, adding the suggested blocks if the plan is refused.
func (w *testFleet) accept(t failer, s *spec.Spec) *plan.Plan {
	t.Helper()
	if p := w.plan(s, plan.Options{}); p.Blocked() != nil && len(p.Operations) > 0 {
		t.Fatalf("something is done beside what is refused: %+v", p.Operations)
	}
	return w.agree(t, s)
}

// agree approves a spec with the blocks that the plan prints, if any.
func (w *testFleet) agree(t failer, s *spec.Spec) *plan.Plan {
	t.Helper()
	if p := w.plan(s, plan.Options{}); p.Blocked() != nil {
		paste(s, p.Errors)
	}
	p := w.plan(s, plan.Options{})
	if m := p.Blocked(); m != nil {
		t.Fatalf("with its own blocks: %s %q\n%+v %+v", m.Summary, m.Detail, s.Moved, s.Removed)
	}
	w.approve(s, plan.Options{})
	w.run()
	return p
}

func TestElementLeavesTheMiddle(t *testing.T) {
	s := namedList("alice", "bob", "carol", "dave")
	w := newTestFleet(t, s)
	w.converge(s)
	was := w.identities()

	s = namedList("alice", "carol", "dave")
	p := w.plan(s, plan.Options{})
	m := p.Blocked()
	if m == nil || m.Code != plan.CodeListShifted || len(p.Operations) > 0 {
		t.Fatalf("%+v", p)
	}
	for _, want := range []string{
		"carol was instance.vm[2] and is instance.vm[1] now.",
		"bob was instance.vm[1] and isn't in the list any more: it is terminated.",
		"home-dave was volume.home[3] and is volume.home[2] now.",
	} {
		if !slices.Contains(m.Detail, want) {
			t.Errorf("%q isn't in %q", want, m.Detail)
		}
	}
	p = w.accept(t, s)
	if p.Summary.Terminate != 1 || p.Summary.Interrupt != 0 {
		t.Errorf("%+v", p.Summary)
	}
	w.checkIdentities(t, s, was)

	// The blocks stay in the folder. They move nothing again, whatever is edited next.
	next := namedList("alice", "carol", "dave", "erin")
	next.Moved, next.Removed = s.Moved, s.Removed
	w.accept(t, next)
	w.checkIdentities(t, next, was)
	was = w.identities()
	last := namedList("carol", "dave", "erin")
	last.Moved, last.Removed = next.Moved, next.Removed
	w.accept(t, last)
	w.checkIdentities(t, last, was)
}

// checkIdentities checks that every surviving name still denotes the same object, and that nothing is left to do.
func (w *testFleet) checkIdentities(t failer, s *spec.Spec, was map[string]string) {
	t.Helper()
	now := w.identities()
	for name, id := range was {
		if now[name] != "" && now[name] != id {
			t.Fatalf("%s is another one now", name)
		}
	}
	for i := range s.Instances {
		if name := s.Instances[i].Name; now[name] == "" || was[name] != "" && was[name] != now[name] {
			t.Fatalf("%s is gone", name)
		}
	}
	for i := range s.Volumes {
		if name := s.Volumes[i].Name; now[name] == "" || was[name] != "" && was[name] != now[name] {
			t.Fatalf("%s is gone", name)
		}
	}
	if p := w.plan(s, plan.Options{}); !p.Empty() || len(p.Errors) > 0 {
		t.Fatalf("something is left to do: %+v %+v", p.Changes, p.Errors)
	}
}

// No list edit loses a remaining element's instance or volume once the suggested blocks are pasted. This holds for
// repeated edits, with earlier blocks still present.
func TestEditedListsKeepWhatTheyName(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	property.Check(t, func(r *rapid.T) {
		all := []string{"ann", "bea", "cid", "dan", "eve", "fay"}
		draw := func() []string {
			return rapid.Permutation(all).Draw(r, "list")[:rapid.IntRange(1, 5).Draw(r, "length")]
		}
		s := namedList(draw()...)
		w := newTestFleet(r, s)
		w.converge(s)
		for range 3 {
			was := w.identities()
			next := namedList(draw()...)
			if rapid.Bool().Draw(r, "blocks stay") {
				next.Moved, next.Removed = slices.Clone(s.Moved), slices.Clone(s.Removed)
			}
			s = next
			w.accept(r, s)
			w.checkIdentities(r, s, was)
		}
	})
}

// Instances are matched by any attribute that distinguishes them. Indistinguishable ones keep their index.
func TestWhichIsWhich(t *testing.T) {
	build := func(n int, set func(int, *spec.Instance)) []spec.Instance {
		all := many("web", "small", n)
		for i := range all {
			all[i].Name = fmt.Sprintf("web-%d", i+1)
			set(i, &all[i])
		}
		return all
	}
	ip := func(list ...string) []spec.Instance {
		return build(len(list), func(i int, in *spec.Instance) {
			in.NICs = []spec.NIC{{Network: "network.n", FixedIP: list[i]}}
		})
	}
	data := func(list ...string) []spec.Instance {
		return build(len(list), func(i int, in *spec.Instance) { in.UserData = spec.Secret{HMAC: []byte(list[i])} })
	}
	flavor := func(list ...string) []spec.Instance {
		return build(len(list), func(i int, in *spec.Instance) { in.Flavor = spec.NewAddress("flavor", list[i]) })
	}
	named := func(list ...string) []spec.Instance {
		return build(len(list), func(i int, in *spec.Instance) { in.Name = list[i] })
	}
	for name, c := range map[string]struct {
		before, after []spec.Instance
		moved         string
	}{
		"an address":                     {ip("10.0.0.5", "10.0.0.6", "10.0.0.7"), ip("10.0.0.5", "10.0.0.7"), "2>1"},
		"user data":                      {data("a", "b", "c"), data("b", "c"), "1>0 2>1"},
		"user data, some alike":          {data("a", "a", "b", "a"), data("a", "b", "a"), "2>1 3>2"},
		"only the size, one less":        {flavor("small", "two", "three"), flavor("two", "three"), "1>0 2>1"},
		"only the size, as many":         {flavor("small", "two"), flavor("two", "small"), ""},
		"one less of equal ones":         {flavor("small", "small", "small"), flavor("small", "small"), ""},
		"one more of equal ones":         {flavor("small", "small"), flavor("small", "small", "small"), ""},
		"names that are numbers":         {named("node1", "node2", "node3"), named("node1", "node3"), "2>1"},
		"the first of such names":        {named("node1", "node2", "node3"), named("node2", "node3"), "1>0 2>1"},
		"counted from another number":    {named("n0", "n1", "n2"), named("n1", "n2", "n3"), ""},
		"a number and a name":            {named("1-ann", "2-bob", "3-cid"), named("1-ann", "2-cid"), "2>1"},
		"another name in place":          {named("ann", "bob", "cid"), named("ann", "dan", "cid"), ""},
		"in front":                       {named("ann", "bob"), named("cid", "ann", "bob"), "0>1 1>2"},
		"sorted":                         {named("cid", "ann", "bob"), named("ann", "bob", "cid"), "1>0 2>1 0>2"},
		"two at once":                    {named("ann", "bob", "cid", "dan"), named("bob", "dan"), "1>0 3>1"},
		"names stay, user data changes":  {data("a", "b"), data("c", "d"), ""},
		"one gone and the others sorted": {named("cid", "ann", "bob"), named("bob", "cid"), "2>0 0>1"},
	} {
		t.Run(name, func(t *testing.T) {
			s := fleetSpec(2, c.before...)
			w := newTestFleet(t, s)
			w.converge(s)
			next := fleetSpec(2, c.after...)
			paste(next, w.plan(next, plan.Options{}).Errors)
			var moved []string
			for _, m := range next.Moved {
				moved = append(moved,
					strings.NewReplacer("instance.web[", "", "]", "").Replace(string(m.From+">"+m.To)))
			}
			if got := strings.Join(moved, " "); got != c.moved {
				t.Errorf("moved %q, want %q", got, c.moved)
			}
		})
	}
}

// Targeting one element of a shifted list selects the whole list, because the element alone would be mismatched.
func TestTargetInAnEditedList(t *testing.T) {
	s := namedList("ann", "bob", "cid")
	w := newTestFleet(t, s)
	w.converge(s)
	was := w.identities()
	next := namedList("ann", "cid")
	o := plan.Options{Target: []spec.Address{"instance.vm[1]"}}
	p := w.plan(next, o)
	if p.Blocked() == nil || len(p.Operations) > 0 {
		t.Fatalf("not refused: %+v", p.Changes)
	}
	paste(next, p.Errors)
	if p := w.plan(next, o); p.Blocked() != nil {
		t.Fatalf("%+v", p.Errors)
	}
	w.approve(next, o)
	w.run()
	w.checkIdentities(t, next, was)
}
