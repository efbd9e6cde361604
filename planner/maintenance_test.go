package planner

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/property"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// maintain approves a plan for the applied spec.
func (w *testFleet) maintain(o plan.Options) *plan.Plan {
	w.t.Helper()
	p := Compute(w.st, w.obs, w.now(), o)
	if len(p.Errors) > 0 {
		w.t.Fatal(messagesOf(p))
	}
	w.must(state.Command{Approve: &state.Approve{
		Stack: "default", Base: p.Base, Operations: p.Operations, Request: fmt.Sprint("r", w.st.Approvals),
	}})
	return p
}

func TestRebalance(t *testing.T) {
	skewed := [][]int{{2, 2, 2, 2, 2, 2}, nil, nil}
	soft := func(policy spec.Policy) func(*spec.Spec) {
		return func(s *spec.Spec) {
			s.Groups = []spec.ServerGroup{{Address: "server_group.g", Name: "g", Policy: policy}}
			for i := range 3 {
				s.Instances[i].Group = "server_group.g"
			}
		}
	}
	for name, test := range map[string]struct {
		hosts [][]int
		edit  func(*spec.Spec)
		want  spec.Rebalance
		moves int
		after []int
	}{
		"spread":         {hosts: skewed, moves: 4, after: []int{2, 2, 2}},
		"a stated gain":  {hosts: skewed, want: spec.Rebalance{Gain: 45}, moves: 2, after: []int{4, 1, 1}},
		"a limit":        {hosts: skewed, want: spec.Rebalance{MaxMoves: 1}, moves: 1, after: []int{5, 1, 0}},
		"one large move": {hosts: [][]int{{2, 2, 2, 6}, nil}, moves: 1, after: []int{3, 1}},
		"even enough":    {hosts: [][]int{{2, 2}, {2}}, after: []int{2, 1}},
		"locked and pinned": {hosts: [][]int{{2, 2}, nil}, after: []int{2, 0}, edit: func(s *spec.Spec) {
			s.Instances[0].Locked, s.Instances[1].Host = "yes", "host.h1"
		}},
		"pack": {hosts: [][]int{{2, 2, 2}, {4}, {2, 4}, nil}, want: spec.Rebalance{Strategy: spec.Pack}, moves: 3,
			after: []int{6, 0, 0, 0}},
		"soft affinity": {hosts: [][]int{{2, 2}, {2}}, edit: soft(spec.SoftAffinity), moves: 1, after: []int{3, 0}},
		"soft anti-affinity": {hosts: [][]int{{1, 1, 1}, {3}}, edit: soft(spec.SoftAntiAffinity), moves: 1,
			after: []int{2, 2}},
	} {
		w, s := filledFleet(t, test.hosts...)
		if test.edit != nil {
			w.converge(edit(s, test.edit))
		}
		p := w.maintain(plan.Options{Rebalance: &test.want})
		w.run()
		w.checkConverged()
		for i, h := range p.Balance.Hosts {
			if n := len(w.st.Residents(h.Host)); n != test.after[i] || n != h.After.Instances ||
				len(p.Operations) != test.moves {
				t.Errorf("%s: %s has %d after %d moves: %+v", name, h.Host, n, len(p.Operations), h)
			}
		}
	}
}

func TestAServerMovesNoGuestBackAndForth(t *testing.T) {
	w, _ := filledFleet(t, []int{2, 2}, []int{2})
	byLoad := func(busy ...string) *plan.Plan {
		o := plan.Options{Unasked: true, Rebalance: &spec.Rebalance{By: spec.ByLoad}, Loads: map[string]observed.Load{}}
		for _, name := range busy {
			in, _ := w.st.Instances.Get("instance." + name)
			o.Loads[in.UUID] = observed.Load{CPUs: 1}
		}
		defer w.run()
		return w.maintain(o)
	}
	wantSubjects(t, byLoad("h1-0", "h1-1"), "migrate instance.h1-0")
	w.passed += 48 * time.Hour
	wantSubjects(t, byLoad("h1-0", "h2-0"), "migrate instance.h2-0")
}

func TestRebalancingIsSafe(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	property.Check(t, func(r *rapid.T) {
		w, _ := crowdedFleet(r)
		strategy := rapid.SampledFrom([]spec.Strategy{spec.Spread, spec.Pack}).Draw(r, "strategy")
		o := plan.Options{Rebalance: &spec.Rebalance{Strategy: strategy}}
		b := w.maintain(o).Balance
		w.runAtRandom(r, forever)
		w.checkConverged()
		if again := Compute(w.st, w.obs, w.now(), o).Balance; again.Before != b.After ||
			strategy == spec.Spread && b.After > b.Before {
			r.Fatalf("%+v, and then %+v", b, again)
		}
	})
}

// setWave records a roll whose wave n, from 0, is at a stage.
func (w *testFleet) setWave(waves []plan.Wave, n int, stage state.RollStage, makeRoom bool) {
	c := &state.SetRoll{Roll: &state.Roll{MakeRoom: makeRoom}}
	if w.st.Roll != nil {
		c.Version = w.st.Roll.Version
	}
	for k, wave := range waves {
		for _, a := range wave.Hosts {
			c.Roll.Hosts = append(c.Roll.Hosts, state.RollHost{Host: state.RefTo(w.st.Desired.Index.Hosts[a]),
				Wave: k + 1, Stage: []state.RollStage{state.RollDone, stage, state.RollWaiting}[1+cmp.Compare(k, n)]})
		}
		for _, a := range wave.Stops {
			in, _ := w.st.Instances.Get(string(a))
			c.Roll.Stops = append(c.Roll.Stops, in.UUID)
		}
	}
	w.must(state.Command{SetRoll: c})
}

func TestWavesAreCarriedOutAsProven(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	property.Check(t, func(r *rapid.T) {
		w, s := crowdedFleet(r)
		o := plan.Options{MakeRoom: rapid.Bool().Draw(r, "room"),
			Roll: &plan.RollOptions{Max: rapid.IntRange(0, 2).Draw(r, "max"), StopUnmovable: true}}
		proof, next, hosts := Compute(w.st, w.obs, w.now(), o), plan.Options{Roll: &plan.RollOptions{Continue: true}}, 0
		for n, wave := range proof.Waves {
			w.setWave(proof.Waves, n, state.RollDraining, o.MakeRoom)
			if got := w.maintain(next).Summary; got.Live != wave.Moves || got.Interrupt != len(wave.Stops) {
				r.Fatalf("%+v for %+v", got, wave)
			}
			w.runAtRandom(r, forever)
			w.checkConverged() // Nothing starts the stopped guests meanwhile.
			for _, a := range wave.Hosts {
				if hosts++; slices.ContainsFunc(w.obs.Hosts[a].Domains, func(d observed.Domain) bool { return d.Power.Active() }) {
					r.Fatalf("%s isn't empty", a)
				}
			}
			w.setWave(proof.Waves, n, state.RollBack, o.MakeRoom)
			w.maintain(next)
			w.run()
			w.setWave(proof.Waves, n, state.RollDone, o.MakeRoom)
			w.checkConverged()
		}
		if hosts != len(s.Hosts) && proof.Blocked() == nil {
			r.Fatalf("%+v", proof.Waves)
		}
	})
}

func TestWaves(t *testing.T) {
	w, s := filledFleet(t, []int{8}, []int{8}, []int{8}, []int{8})
	waves := func(o plan.RollOptions) *plan.Plan { return Compute(w.st, w.obs, w.now(), plan.Options{Roll: &o}) }
	if most, one := waves(plan.RollOptions{}), waves(plan.RollOptions{Max: 1}); len(most.Waves) != 2 || len(one.Waves) != 4 {
		t.Errorf("%+v, %+v", most.Waves, one.Waves)
	}
	w.converge(edit(s, func(s *spec.Spec) {
		s.Groups = []spec.ServerGroup{{Address: "server_group.g", Name: "g", Policy: spec.AntiAffinity}}
		for i := range s.Instances {
			s.Instances[i].Group = "server_group.g"
		}
		s.Instances[3].State = spec.Stopped
	}))
	wantMessage(t, waves(plan.RollOptions{}), "3 running guests can't move\ninstance.h1-0 on h1: fits on no other host")
	if p := waves(plan.RollOptions{StopUnmovable: true}); len(p.Waves) != 3 || p.Blocked() != nil {
		t.Errorf("members of a group are down together: %+v", p.Waves)
	}
	w.obs.Hosts["host.h4"].Domains = append(w.obs.Hosts["host.h4"].Domains, observed.Domain{Name: "theirs", Power: observed.PowerRunning})
	if m := waves(plan.RollOptions{StopUnmovable: true}).Blocked(); m == nil || m.Code != plan.CodeForeignGuests {
		t.Errorf("%+v", m)
	}
}

func TestAnEarlierWaveMakesNoGuestUnmovable(t *testing.T) {
	w, s := filledFleet(t, []int{2}, []int{12}, []int{4})
	w.converge(drain(s, "h1", spec.ModeCordon))
	p := Compute(w.st, w.obs, w.now(), plan.Options{Roll: &plan.RollOptions{Hosts: []spec.Address{"h1", "h2"}, Max: 1}})
	if len(p.Waves) != 2 || len(p.Errors) > 0 {
		t.Errorf("%+v %s", p.Waves, messagesOf(p))
	}
}

// mixedFleet has twenty guests of six sizes on each host, a third of them in anti-affinity groups of three. spare
// returns the free MiB of a host, and is told the MiB of the guests of the first.
func mixedFleet(b *testing.B, hosts int, spare func(host int, first []spec.MiB) spec.MiB) (*testFleet, *spec.Spec) {
	s, random := benchSpec(20*hosts, hosts), rand.New(rand.NewPCG(1, 1))
	s.Scheduler.Ratios.RAM, s.Flavors = 1, nil
	for _, gib := range []spec.MiB{2, 4, 6, 8, 12, 16} {
		name := fmt.Sprint("g", int(gib))
		s.Flavors = append(s.Flavors,
			spec.Flavor{Address: spec.NewAddress("flavor", name), Name: name, VCPUs: 2, RAM: gib << 10, Disk: 1024})
	}
	guests := make([][]spec.MiB, hosts)
	for i := range s.Instances {
		in, f := &s.Instances[i], s.Flavors[random.IntN(len(s.Flavors))]
		in.Flavor, in.Zone, in.Host, guests[i%hosts] = f.Address, "", s.Hosts[i%hosts].Address, append(guests[i%hosts], f.RAM)
		if i%9 == 0 {
			s.Groups = append(s.Groups,
				spec.ServerGroup{Address: spec.NewAddress("server_group", in.Name), Policy: spec.AntiAffinity})
		}
		if i%9 < 3 {
			in.Group = s.Groups[len(s.Groups)-1].Address
		}
	}
	for i := range s.Hosts {
		s.Hosts[i].Capacity = &spec.Capacity{RAM: spare(i, guests[0])}
		for _, mib := range guests[i] {
			s.Hosts[i].Capacity.RAM += mib
		}
	}
	w := existingFleet(b, s)
	s = edit(s, func(s *spec.Spec) {
		for i := range s.Instances {
			s.Instances[i].Host = ""
		}
	})
	w.st.Desired = state.NewDesired(s)
	return w, s
}

func benchmarkPlan(b *testing.B, name string, plan func() *plan.Plan, ok func(*plan.Plan) bool) {
	b.Run(name, func(b *testing.B) {
		for b.Loop() {
			if p := plan(); !ok(p) {
				b.Fatalf("%+v %s", p.Summary, messagesOf(p))
			}
		}
	})
}

// BenchmarkTightDrain drains one of 100 hosts: into ten gaps that fit exactly, and into gaps that are all too small.
func BenchmarkTightDrain(b *testing.B) {
	w, s := mixedFleet(b, 100, func(host int, first []spec.MiB) spec.MiB {
		if host%10 != 5 {
			return 1024
		}
		return first[host/10] + first[10+host/10]
	})
	s = drain(s, "h1", spec.ModeDrain)
	if p, _ := runPhases(input.New(Propose(w.st, s, plan.Options{}), w.obs, testTime, plan.Options{})); len(p.Unplaced) == 0 {
		b.Fatal("this drain needs no search")
	}
	isDone := func(p *plan.Plan) bool { return len(p.Errors) == 0 && p.Summary.Live >= 20 }
	benchmarkPlan(b, "search", func() *plan.Plan { return w.plan(s, plan.Options{}) }, isDone)
	w, s = mixedFleet(b, 100, func(int, []spec.MiB) spec.MiB { return 10 << 10 })
	s = drain(s, "h1", spec.ModeDrain)
	benchmarkPlan(b, "make-room", func() *plan.Plan { return w.plan(s, plan.Options{MakeRoom: true}) }, isDone)
}

func BenchmarkMaintenance(b *testing.B) {
	for _, hosts := range []int{50, 500} {
		w, s := mixedFleet(b, hosts, func(host int, _ []spec.MiB) spec.MiB { return spec.MiB(host%8) << 14 })
		s = edit(s, func(s *spec.Spec) { s.Scheduler.Survive = &spec.Survive{} })
		benchmarkPlan(b, fmt.Sprint("survive/", hosts), func() *plan.Plan { return w.plan(s, plan.Options{}) },
			func(p *plan.Plan) bool { return p.Survival.Checked == hosts && len(p.Survival.Failing) == 0 })
		b.Run(fmt.Sprint("capacity/", hosts), func(b *testing.B) {
			for b.Loop() {
				CapacityOf(w.st, w.obs, "")
			}
		})
		b.Run(fmt.Sprint("failover/", hosts), func(b *testing.B) {
			for b.Loop() {
				FailoverOf(w.st, w.obs, testTime, plan.FailoverOptions{})
			}
		})
		run := func(name string, o plan.Options) {
			benchmarkPlan(b, fmt.Sprint(name, "/", hosts), func() *plan.Plan { return Compute(w.st, w.obs, testTime, o) },
				func(p *plan.Plan) bool { return len(p.Errors) == 0 && len(p.Operations)+len(p.Waves) > 0 })
		}
		run("spread", plan.Options{Rebalance: &spec.Rebalance{}})
		run("pack", plan.Options{Rebalance: &spec.Rebalance{Strategy: spec.Pack}})
		run("roll-max10", plan.Options{Roll: &plan.RollOptions{Max: 10}})
		run("roll-max0", plan.Options{Roll: &plan.RollOptions{}})
	}
}

// Every host has 1 GiB free and all guests have 3, so no move helps, but there are too many to try.
func TestMakeRoomSaysThatItGaveUp(t *testing.T) {
	w, s := filledFleet(t, append([][]int{{3}}, slices.Repeat([][]int{{3, 3, 3, 3, 3}}, 12)...)...)
	p := w.plan(drain(s, "h1", spec.ModeDrain), plan.Options{MakeRoom: true})
	wantMessage(t, p, "h1 is not emptied: no way to make room was found, but there may be one")

	w, s = filledFleet(t, []int{3}, []int{14}, []int{14})
	wantMessage(t, w.plan(drain(s, "h1", spec.ModeDrain), plan.Options{MakeRoom: true}), "h1 can't be emptied")
}

// Only one host can be emptied, although the total room would allow more.
func TestPackSaysThatItGaveUp(t *testing.T) {
	for hosts, want := range map[int]bool{5: false, 30: true} {
		w, _ := filledFleet(t, append(slices.Repeat([][]int{{10}}, hosts), []int{1, 1})...)
		p := w.maintain(plan.Options{Rebalance: &spec.Rebalance{Strategy: spec.Pack}})
		if slices.ContainsFunc(p.Warnings, func(m plan.Message) bool { return m.Code == plan.CodeSearchLimit }) != want {
			t.Errorf("%d hosts: %s", hosts, messagesOf(p))
		}
	}
}
