package planner

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/property"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// filledFleet returns a fleet whose hosts of 16 GiB have guests of these GiB. Those of h1 are instance.h1-0 and so on.
func filledFleet(t failer, hosts ...[]int) (*testFleet, *spec.Spec) {
	s := fleetSpec(len(hosts))
	for gib := 1; gib <= 16; gib++ {
		name := fmt.Sprint("g", gib)
		s.Flavors = append(s.Flavors,
			spec.Flavor{Address: spec.NewAddress("flavor", name), Name: name, VCPUs: 1, RAM: spec.MiB(gib << 10), Disk: 1024})
	}
	for i, guests := range hosts {
		for k, gib := range guests {
			in := inst(fmt.Sprintf("h%d-%d", i+1, k), fmt.Sprint("g", gib))
			in.Host = s.Hosts[i].Address
			s.Instances = append(s.Instances, in)
		}
	}
	w := newTestFleet(t, s)
	w.converge(s)
	s = edit(s, func(s *spec.Spec) {
		for i := range s.Instances {
			s.Instances[i].Host = ""
		}
	})
	w.converge(s)
	return w, s
}

func withNew(s *spec.Spec, gib ...int) *spec.Spec {
	return edit(s, func(s *spec.Spec) {
		for k, n := range gib {
			s.Instances = append(s.Instances, inst(fmt.Sprint("new", k), fmt.Sprint("g", n)))
		}
	})
}

func messagesOf(p *plan.Plan) (text string) {
	for _, m := range slices.Concat(p.Errors, p.Warnings) {
		text += m.Summary + "\n" + strings.Join(m.Detail, "\n") + "\n"
	}
	return text
}

func wantMessage(t *testing.T, p *plan.Plan, want string) {
	t.Helper()
	if !strings.Contains(messagesOf(p), want) {
		t.Errorf("the plan doesn't say %q:\n%s", want, messagesOf(p))
	}
}

func TestInstancesArePlacedAsAWhole(t *testing.T) {
	w, s := filledFleet(t, []int{2, 2, 4}, []int{12}, []int{12})
	w.converge(drain(s, "h1", spec.ModeDrain))

	w, s = filledFleet(t, []int{2, 2, 4}, []int{12}, []int{12})
	if p := w.converge(w.fenceHost(s, "h1")); p.Summary.Evacuate != 3 {
		t.Errorf("%+v", p.Summary)
	}
	w, s = filledFleet(t, []int{2, 2}, []int{4}, []int{12}, []int{12})
	w.converge(drain(drain(s, "h1", spec.ModeDrain), "h2", spec.ModeDrain))

	w, s = filledFleet(t, []int{2, 2}, []int{12}, []int{12})
	if p := w.plan(withNew(drain(s, "h1", spec.ModeDrain), 16, 4), plan.Options{}); p.Summary.Create != 1 {
		t.Errorf("the drain takes the room of a new instance: %+v", p.Unplaced)
	}
	w, s = filledFleet(t, []int{4}, []int{14, 2}, []int{12}, []int{14})
	w.converge(edit(drain(s, "h1", spec.ModeDrain), func(s *spec.Spec) {
		s.Hosts[1].Zone, s.Hosts[2].Zone, s.Hosts[3].Zone = "zone.az1", "zone.az2", "zone.az2"
		s.Instances[2].Zone = "zone.az2"
	}))

	w, s = filledFleet(t, []int{12}, []int{12})
	if p := w.plan(withNew(s, 2, 2, 16, 4), plan.Options{}); p.Summary.Create != 3 || len(p.Unplaced) != 1 {
		t.Errorf("one that fits nowhere spoils the rest: %+v", p.Unplaced)
	}
}

func TestPinsAndGroupsArePlacedAsAWhole(t *testing.T) {
	s := fleetSpec(3, inst("a", "small"), inst("b", "small"))
	s.Instances[1].Host, s.Instances[1].DifferentHost = "host.h1", []spec.Address{"instance.a"}
	newTestFleet(t, s).converge(s)

	s = fleetSpec(3, many("vm", "small", 9)...)
	for i := range s.Instances {
		for _, other := range s.Instances[:i/3*3] {
			s.Instances[i].DifferentHost = append(s.Instances[i].DifferentHost, other.Address)
		}
	}
	newTestFleet(t, s).converge(s)

	s.Hosts = s.Hosts[:2]
	p := newTestFleet(t, s).plan(s, plan.Options{})
	wantMessage(t, p, "3 instances (")
	wantMessage(t, p, "the rules in conflict: different_host\n")
}

func TestAnImpossibleDrainGivesFigures(t *testing.T) {
	w, s := filledFleet(t, []int{4, 4, 4}, []int{12}, []int{12})
	wantMessage(t, w.plan(drain(s, "h1", spec.ModeDrain), plan.Options{}),
		"need 12 GiB of memory, and the hosts that accept them have 8 GiB free.")
	w, s = filledFleet(t, []int{4, 4, 4}, []int{10}, []int{10})
	wantMessage(t, w.plan(drain(s, "h1", spec.ModeDrain), plan.Options{}), "12 GiB free, of which they can fill only 8 GiB")
}

// Fourteen guests that all avoid each other don't fit on thirteen hosts, but no bound shows that, and the hosts differ.
func TestASearchThatGivesUpDoesNotSayCannot(t *testing.T) {
	hosts := [][]int{slices.Repeat([]int{1}, 14)}
	for n := range 13 {
		hosts = append(hosts, []int{n + 3})
	}
	w, s := filledFleet(t, hosts...)
	p := w.plan(edit(drain(s, "h1", spec.ModeDrain), func(s *spec.Spec) {
		for i := range 14 {
			for _, other := range s.Instances[:i] {
				s.Instances[i].DifferentHost = append(s.Instances[i].DifferentHost, other.Address)
			}
		}
	}), plan.Options{Unasked: true})
	if wantMessage(t, p, "steps, but there may be one"); strings.Contains(messagesOf(p), "can't") {
		t.Error(messagesOf(p))
	}
}

func TestMakingRoom(t *testing.T) {
	w, s := filledFleet(t, []int{8}, []int{8, 4}, []int{12})
	drained := drain(s, "h1", spec.ModeDrain)
	wantMessage(t, w.plan(drained, plan.Options{}), "-make-room would help, with 1 live move")
	for name, protect := range map[string]func(*spec.Instance){
		"locked":  func(in *spec.Instance) { in.Locked = "yes" },
		"pinned":  func(in *spec.Instance) { in.Host = "host.h2" },
		"stopped": func(in *spec.Instance) { in.State = spec.Stopped },
	} {
		p := w.plan(edit(drained, func(s *spec.Spec) { protect(&s.Instances[2]) }), plan.Options{MakeRoom: true})
		if p.Summary.Live+p.Summary.Cold > 0 {
			t.Errorf("a %s guest makes room: %+v", name, p.Operations)
		}
	}
	p := w.approve(drained, plan.Options{MakeRoom: true})
	if wantSubjects(t, p, "migrate instance.h2-1", "migrate instance.h1-0"); !Judge(p, Policy{}).Auto ||
		p.Operations[0].Reason.Message != "makes room on h2 for instance.h1-0" {
		t.Errorf("%+v", p.Operations)
	}
	if p := w.approve(s, plan.Options{}); len(p.Cancel) != 2 {
		t.Errorf("a drain that is called off withdraws %q", p.Cancel)
	}
	larger := withNew(s, 12)
	wantMessage(t, w.plan(larger, plan.Options{}), "-make-room would help")
	larger.Scheduler.MakeRoom = true
	w.converge(larger)
}

func TestATenantMovesOnlyItsOwnGuestsAside(t *testing.T) {
	w, _ := filledFleet(t, []int{6}, []int{6})
	shop := tenantSpec("shop", inst("db", "big"))
	if p := w.plan(shop, plan.Options{MakeRoom: true}); len(p.Operations) > 0 || len(p.Unplaced) != 1 {
		t.Errorf("%+v", p.Operations)
	}
	w, s := filledFleet(t, nil, nil)
	w.converge(tenantSpec("shop", many("web", "two", 2)...))
	if p := w.plan(withNew(s, 16), plan.Options{MakeRoom: true}); p.Summary.Live != 1 || p.Summary.Create != 1 ||
		strings.Contains(p.Operations[0].Reason.Message, "instance.new") {
		t.Errorf("%+v", p.Operations)
	}
}

// crowdedFleet draws hosts that are up to full, with some guests in an anti-affinity group.
func crowdedFleet(r *rapid.T) (*testFleet, *spec.Spec) {
	hosts := make([][]int, rapid.IntRange(3, 6).Draw(r, "hosts"))
	for i := range hosts {
		for left := 14 - rapid.IntRange(0, 12).Draw(r, "free"); left > 0; {
			gib := min(left, rapid.SampledFrom([]int{4, 2, 6, 3, 8}).Draw(r, "size"))
			hosts[i], left = append(hosts[i], gib), left-gib
		}
	}
	w, s := filledFleet(r, hosts...)
	s = edit(s, func(s *spec.Spec) {
		s.Groups = []spec.ServerGroup{{Address: "server_group.apart", Name: "apart", Policy: spec.AntiAffinity}}
		for i := range s.Instances {
			if in := &s.Instances[i]; strings.HasSuffix(in.Name, "-0") && rapid.Bool().Draw(r, "apart") {
				in.Group = "server_group.apart"
			}
		}
	})
	w.converge(s)
	return w, s
}

// The record checks I5 at each step, in any order that the plan allows.
func TestSearchedPlansAreSafe(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	property.Check(t, func(r *rapid.T) {
		w, s := crowdedFleet(r)
		s = withNew(drain(s, "h1", spec.ModeDrain), rapid.SliceOfN(rapid.IntRange(2, 8), 0, 2).Draw(r, "new")...)
		o := plan.Options{MakeRoom: true, AllowPartial: rapid.Bool().Draw(r, "partial")}
		checkDeterminism(r, w, s, o)
		p := w.approve(s, o)
		if slices.ContainsFunc(p.Errors, func(m plan.Message) bool { return m.Code == plan.CodeNoOrder }) {
			r.Fatal(messagesOf(p))
		}
		if w.runAtRandom(r, forever); len(p.Unplaced) == 0 {
			w.checkConverged()
		}
	})
}

func TestADecisionOutlivesItsOperationAndItsFleet(t *testing.T) {
	w, s := filledFleet(t, []int{4}, nil, []int{15})
	s = withNew(s, 8)
	plain := w.plan(s, plan.Options{})
	if p := w.approve(s, plan.Options{Decisions: true}); p.Digest != plain.Digest {
		t.Error("decisions change the digest")
	}
	w.run()
	w.passed += 48 * time.Hour
	w.converge(edit(s, func(s *spec.Spec) { s.Instances = s.Instances[2:] }))
	in, _ := w.st.Instances.Get("instance.new0")
	p, _ := w.st.Placements.Get(in.UUID)
	if d := p.Decision; p.Action != state.Create || d.Host != "h2" || d.Best[0].Host != "h2" ||
		d.Best[1].Parts[0].Raw != 12<<10 || d.Rejections[0].Filter != "ram" || w.st.Placements.Len() != 1 {
		t.Errorf("%+v of %d", d, w.st.Placements.Len())
	}
}
