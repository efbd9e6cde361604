package planner

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/property"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// TestPlansAreSafeAndConverge changes a small, crowded fleet at random, again and again. Every plan is
// carried out through the record in a random legal order, several operations at a time, and after
// every step no host is overcommitted and no group's policy broken. At the end nothing is left over, and
// the second plan does nothing.
func TestPlansAreSafeAndConverge(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	property.Check(t, func(r *rapid.T) {
		s := randomFleet(r)
		w := newTestFleet(r, s)
		w.resize(rapid.SampledFrom([]int64{1 << 20, 12 << 10, 6 << 10}).Draw(r, "pool"))
		for round := range rapid.IntRange(1, 5).Draw(r, "rounds") {
			s = mutate(r, s, round)
			w.passed += time.Duration(rapid.IntRange(0, 30).Draw(r, "hours")) * time.Hour // some backups are due
			o := plan.Options{AllowPartial: rapid.Bool().Draw(r, "partial")}
			checkDeterminism(r, w, s, o)
			kept := w.wellPlaced(s)
			p := w.approve(s, o)
			for _, op := range p.Operations {
				if op.Action == state.Migrate && kept[op.Instance] && op.Reason.Code != plan.ReasonHop &&
					op.Reason.Code != plan.ReasonResize {
					r.Fatalf("%s moves without need: %+v", op.Instance, op)
				}
			}
			w.convergeAtRandom(r, s, o)
			if slices.ContainsFunc(p.Unplaced, func(u plan.Unplaced) bool {
				return strings.HasPrefix(u.Reason.Message, "keeps its size")
			}) {
				w.approve(s, o) // another instance took the room first, so a further move may be needed
				w.convergeAtRandom(r, s, o)
			}
			if again := Compute(w.st, w.obs, w.now(), o); !again.Empty() {
				r.Fatalf("second plan: %+v %+v\nfirst: %+v", again.Changes, again.Operations, p.Operations)
			}
		}
	})
}

// convergeAtRandom runs the operations approved for s. Some changes need a second apply: further edits of an instance
// that is resumed, unshelved or ending a resize, and shelving an evacuated one.
func (w *testFleet) convergeAtRandom(r *rapid.T, s *spec.Spec, o plan.Options) {
	later := slices.ContainsFunc(s.Instances, func(in spec.Instance) bool {
		have, placed := w.st.Instances.Get(string(in.Address))
		_, shelved := w.st.Shelved.Get(string(in.Address))
		d := (*observed.Domain)(nil)
		if placed {
			d = w.domain(have)
		}
		wakes := shelved || d != nil && d.Power == observed.PowerPaused
		return placed && have.Kept != nil || in.State == spec.Running && wakes ||
			in.State == spec.Shelved && placed && !w.obs.Hosts[have.Host].Reachable
	})
	w.runAtRandom(r, forever)
	if later {
		w.approve(s, o)
		w.runAtRandom(r, forever)
	}
}

// forever lets runAtRandom go on until nothing is left.
const forever = -1

// TestReplanningInTheMiddleConverges approves new specs while operations are pending and running, and fails some. No
// operation is duplicated, and the fleet converges.
func TestReplanningInTheMiddleConverges(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	property.Check(t, func(r *rapid.T) {
		s := randomFleet(r)
		w := newTestFleet(r, s)
		w.resize(rapid.SampledFrom([]int64{1 << 20, 12 << 10, 6 << 10}).Draw(r, "pool"))
		for round := range rapid.IntRange(1, 5).Draw(r, "rounds") {
			s = mutate(r, s, round)
			w.passed += time.Duration(rapid.IntRange(0, 30).Draw(r, "hours")) * time.Hour
			checkDeterminism(r, w, s, plan.Options{})
			p := w.approve(s, plan.Options{})
			checkOneAtATime(r, w, p)
			w.failures = rapid.Bool().Draw(r, "failures")
			w.runAtRandom(r, rapid.IntRange(0, 12).Draw(r, "steps"))
		}
		w.failures = false
		w.runAtRandom(r, forever)
		for tries := 0; ; tries++ {
			p := w.approve(s, plan.Options{})
			if p.Empty() {
				break
			}
			if tries == 3 {
				r.Fatalf("doesn't converge: %+v", p.Changes)
			}
			w.runAtRandom(r, forever)
		}
	})
}

// checkOneAtATime checks that an instance with an unfinished operation gets no second one.
func checkOneAtATime(r *rapid.T, w *testFleet, p *plan.Plan) {
	planned := map[string]bool{}
	for _, op := range p.Operations {
		planned[op.ID] = true
	}
	open := map[spec.Address]bool{}
	for id, op := range w.st.Operations.All() {
		if !op.Phase.Final() && !planned[id] {
			open[op.Subject()] = true
		}
	}
	for _, op := range p.Operations {
		if open[op.Subject()] {
			r.Fatalf("%s has an operation under way and gets %+v", op.Subject(), op)
		}
	}
}

func randomFleet(r *rapid.T) *spec.Spec {
	s := fleetSpec(rapid.IntRange(2, 5).Draw(r, "hosts"))
	s.Flavors = append(s.Flavors, spec.Flavor{Address: "flavor.mid", Name: "mid", VCPUs: 2, RAM: 6144, Disk: 2048})
	s.Pools[0].Shared = rapid.Bool().Draw(r, "shared")
	for i := range s.Hosts {
		s.Hosts[i].Zone = rapid.SampledFrom([]spec.Address{"zone.az1", "zone.az2"}).Draw(r, "zone")
	}
	s.Groups = []spec.ServerGroup{
		{Address: "server_group.apart", Name: "apart", Policy: spec.AntiAffinity,
			MaxServerPerHost: rapid.IntRange(0, 2).Draw(r, "max")},
		{Address: "server_group.together", Name: "together", Policy: spec.Affinity,
			SplitWhileMoving: rapid.Bool().Draw(r, "split")},
		{Address: "server_group.soft", Name: "soft", Policy: spec.SoftAntiAffinity},
	}
	s.Migration = spec.Migration{ParallelPerHost: rapid.IntRange(1, 3).Draw(r, "parallel")}
	return s
}

// mutate returns the next version of a spec.
func mutate(r *rapid.T, s *spec.Spec, round int) *spec.Spec {
	return edit(s, func(s *spec.Spec) {
		s.Instances = slices.DeleteFunc(s.Instances, func(spec.Instance) bool {
			return rapid.IntRange(0, 4).Draw(r, "remove") == 0
		})
		for n := range rapid.IntRange(0, 5).Draw(r, "add") {
			in := inst(fmt.Sprintf("i%d-%d", round, n),
				rapid.SampledFrom([]string{"small", "mid", "big"}).Draw(r, "flavor"))
			in.Group = rapid.SampledFrom([]spec.Address{"", "", "server_group.apart", "server_group.together",
				"server_group.soft"}).Draw(r, "group")
			in.Zone = rapid.SampledFrom([]spec.Address{"", "", "zone.az1"}).Draw(r, "wants zone")
			in.State = rapid.SampledFrom([]spec.Power{spec.Running, spec.Running, spec.Stopped, spec.Paused}).Draw(r,
				"state")
			if rapid.Bool().Draw(r, "backed up") {
				in.Backup = &spec.Backup{Interval: 24 * time.Hour, Keep: 2}
			}
			// A keypair of its own keeps it from looking like a renamed one.
			in.Keypair = spec.NewAddress("keypair", in.Name)
			s.Instances = append(s.Instances, in)
		}
		for i := range s.Instances {
			switch in := &s.Instances[i]; rapid.IntRange(0, 9).Draw(r, "change") {
			case 0:
				in.Host = s.Hosts[rapid.IntRange(0, len(s.Hosts)-1).Draw(r, "pin")].Address
			case 1:
				in.Host, in.Zone = "", "zone.az2"
			case 3, 4:
				if in.Flavor == "flavor.small" {
					in.Flavor = rapid.SampledFrom([]spec.Address{"flavor.three", "flavor.mid", "flavor.big"}).Draw(r,
						"resize")
					in.Resize = rapid.SampledFrom([]*spec.Resize{nil, nil, manualResize(spec.ConfirmResize),
						manualResize(spec.RevertResize)}).Draw(r, "confirm")
				}
			case 5:
				in.State = rapid.SampledFrom([]spec.Power{spec.Running, spec.Shelved}).Draw(r, "shelve")
			case 2:
				in.Group = rapid.SampledFrom([]spec.Address{"", "server_group.apart", "server_group.together"}).Draw(r,
					"regroup")
			}
		}
		for i := range s.Hosts {
			s.Hosts[i].Mode = rapid.SampledFrom([]spec.Mode{spec.ModeActive, spec.ModeActive, spec.ModeActive,
				spec.ModeDrain, spec.ModeCordon}).Draw(r, "mode")
		}
	})
}

func manualResize(end spec.ResizeEnd) *spec.Resize {
	return &spec.Resize{Confirm: spec.ConfirmManual, Window: 24 * time.Hour, OnExpiry: end}
}

// checkDeterminism computes the same plan again from inputs in another order.
func checkDeterminism(r *rapid.T, w *testFleet, s *spec.Spec, o plan.Options) {
	want := w.plan(s, o)
	for _, h := range w.obs.Hosts {
		slices.Reverse(h.Domains)
	}
	if diff := cmp.Diff(want, w.plan(s, o)); diff != "" {
		r.Fatalf("the order of domains changes the plan: %s", diff)
	}
}

// wellPlaced returns the instances whose hosts are right for them under s: they must not move.
func (w *testFleet) wellPlaced(s *spec.Spec) map[spec.Address]bool {
	d := state.NewDesired(s)
	kept := map[spec.Address]bool{}
	for _, in := range w.st.Instances.All() {
		want, h := d.Index.Instances[in.Address], d.Index.Hosts[in.Host]
		if want == nil || h.Mode == spec.ModeDrain || want.Host != "" && want.Host != in.Host ||
			want.Zone != "" && want.Zone != h.Zone {
			continue
		}
		kept[in.Address] = want.Group == "" || want.Group == "server_group.soft"
	}
	return kept
}

// runAtRandom starts and finishes operations in any order that the record allows.
func (w *testFleet) runAtRandom(r *rapid.T, steps int) {
	breaches := w.breaches()
	for n := 0; n != steps; n++ {
		pending, running := w.pending(), w.inPhase(state.Running)
		if len(pending) == 0 && len(running) == 0 {
			return
		}
		var startable []string
		for _, id := range pending {
			before := w.st
			refused := w.start(id)
			w.st = before
			if refused == nil {
				startable = append(startable, id)
			} else if !w.failures && w.newest(id) && w.next(id) &&
				(refused.Code == state.NoCapacity || refused.Code == state.GroupPolicy) {
				r.Fatalf("the graph lets %s start and the record doesn't: %s", id, refused.Message)
			}
		}
		if len(startable) == 0 && len(running) == 0 {
			op, _ := w.st.Operations.Get(pending[0])
			r.Fatalf("stuck with %d pending; %+v: %v", len(pending), op, w.start(op.ID))
		}
		k := rapid.IntRange(0, len(startable)+len(running)-1).Draw(r, "next")
		if k < len(startable) {
			w.must(state.Command{Start: &state.Start{Operation: startable[k], Epoch: 1}})
		} else {
			w.end(r, running[k-len(startable)])
		}
		w.checkSafe(r)
		if now := w.breaches(); now > breaches {
			r.Fatalf("group policies: %d breaches, %d before", now, breaches)
		} else {
			breaches = now
		}
	}
}

// newest reports whether an operation belongs to the last approval. Earlier operations can't depend on later ones, so
// they may be held back.
func (w *testFleet) newest(id string) bool {
	return strings.HasPrefix(id, fmt.Sprintf("%d-", w.st.Approvals))
}

// next reports whether everything that an operation waits for is done.
func (w *testFleet) next(id string) bool {
	op, _ := w.st.Operations.Get(id)
	return !slices.ContainsFunc(op.After, func(before string) bool {
		b, ok := w.st.Operations.Get(before)
		return ok && b.Phase != state.Done
	})
}

// end finishes a running operation, or, where failures happen, lets one fail that left no trace.
func (w *testFleet) end(r *rapid.T, id string) {
	op, _ := w.st.Operations.Get(id)
	if w.failures && (op.Action == state.Create || op.Action == state.Migrate) &&
		rapid.IntRange(0, 2).Draw(r, "fails") == 0 {
		w.must(state.Command{Finish: &state.Finish{Operation: id, Epoch: 1, Error: "no space left"}})
		return
	}
	w.finish(id)
}

// checkSafe checks that no host is overcommitted and no hard group policy is broken, except by the spec change itself.
func (w *testFleet) checkSafe(r *rapid.T) {
	w.checkHardware()
	for a, used := range state.UsageOf(w.st) {
		h, _ := w.st.Hosts.Get(string(a))
		limits := state.Limits(w.st.Desired, a, &h.Inventory)
		if used.MemoryMiB > limits.AllowedMemoryMiB() || int64(used.VCPUs) > limits.AllowedVCPUs() {
			r.Fatalf("%s is overcommitted: %+v of %+v", a, used, limits)
		}
		seen := map[string]bool{}
		for _, d := range w.obs.Hosts[a].Domains {
			if seen[d.UUID] {
				r.Fatalf("%s has %s twice", a, d.UUID)
			}
			seen[d.UUID] = true
		}
	}
	for key, used := range state.PoolUsageOf(w.st) {
		for _, h := range w.obs.Hosts {
			if most := h.Inventory.Pools[0].CapacityMiB; used > most {
				r.Fatalf("pool %q is overcommitted: %d of %d MiB", key, used, most)
			}
		}
	}
}

// breaches counts violations of hard group policies. A spec change may cause one, but an operation may not. The
// exception is an unfinished group move, during which the group may span its source and destination. Instances on
// fenced hosts don't count.
func (w *testFleet) breaches() int {
	type seat struct{ group, host spec.Address }
	members, hosts := map[seat]int{}, map[spec.Address]map[spec.Address]bool{}
	n := 0
	off := func(a spec.Address) bool { return w.st.Desired.Index.Hosts[a].Mode == spec.ModeFenced }
	for a := range w.obs.Hosts {
		if off(a) {
			continue
		}
		for _, in := range w.st.Residents(a) {
			if g := w.st.Desired.Group(in); g != nil {
				members[seat{g.Address, a}]++
			}
		}
	}
	for _, in := range w.st.Instances.All() {
		if g := w.st.Desired.Group(in.Address); g != nil && g.Policy == spec.Affinity && !off(in.Host) {
			if hosts[g.Address] == nil {
				hosts[g.Address] = map[spec.Address]bool{}
			}
			hosts[g.Address][in.Host] = true
		}
	}
	for s, count := range members {
		if g := w.st.Desired.Index.Groups[s.group]; g != nil && g.Policy == spec.AntiAffinity {
			n += max(0, count-max(1, g.MaxServerPerHost))
		}
	}
	for g, on := range hosts {
		if !w.isGroupMoving(g, on) {
			n += len(on) - 1
		}
	}
	return n
}

// isGroupMoving reports whether a group is legitimately split over the two hosts of its own unfinished move. The move
// is finished when none of its instances has yet to leave the source, by migration or by shelving.
func (w *testFleet) isGroupMoving(g spec.Address, on map[spec.Address]bool) bool {
	if len(on) != 2 {
		return false
	}
	off := true
	for _, a := range w.st.Desired.Members(g) {
		if in, ok := w.st.Instances.Get(string(a)); ok {
			off = off && in.Stopped
		}
	}
	if !off && !w.st.Desired.Index.Groups[g].SplitWhileMoving {
		return false
	}
	moves, left := false, false
	for _, op := range w.st.Operations.All() {
		if !on[op.From] {
			continue
		}
		moves = moves || op.Unit == g && on[op.To]
		of := w.st.Desired.Group(op.Instance)
		leaves := op.Unit == g || op.Action == state.Shelve && of != nil && of.Address == g
		left = left || leaves && op.Phase != state.Done
	}
	return moves && left
}

func TestInputOrderOfInstancesDecidesTiesOnly(t *testing.T) {
	s := fleetSpec(4, many("web", "small", 8)...)
	w := newTestFleet(t, s)
	p := w.plan(s, plan.Options{})
	count := map[spec.Address]int{}
	for _, op := range p.Operations {
		if op.Action == state.Create {
			count[op.To]++
		}
	}
	for h, n := range count {
		if n != 2 {
			t.Errorf("%s gets %d", h, n)
		}
	}
	if p.Operations[4].To != "host.h1" || p.Operations[5].To != "host.h2" {
		t.Errorf("ties don't go to the first host: %+v", p.Operations[4:6])
	}
}

func TestSwapOfFullHosts(t *testing.T) {
	s := fleetSpec(3, inst("a", "big"), inst("b", "big"))
	s.Instances[0].Host, s.Instances[1].Host = "host.h1", "host.h2"
	w := newTestFleet(t, s)
	w.converge(s)
	swapped := edit(s, func(s *spec.Spec) { s.Instances[0].Host, s.Instances[1].Host = "host.h2", "host.h1" })
	p := w.plan(swapped, plan.Options{})
	if len(p.Operations) != 3 {
		t.Fatalf("%+v %+v", p.Operations, p.Errors)
	}
	w.converge(swapped)
	if w.at("instance.a") != "host.h2" || w.at("instance.b") != "host.h1" {
		t.Error("not swapped")
	}
	// Without a third host there is no first step.
	tight := edit(s, func(s *spec.Spec) { s.Hosts[2].Mode = spec.ModeCordon })
	p = w.plan(tight, plan.Options{})
	if len(p.Operations) != 0 || len(p.Errors) != 2 || p.Errors[0].Code != plan.CodeNoOrder || p.Summary.Unplaced != 2 ||
		len(effectsOf(p).Changes) != 1 {
		t.Errorf("%+v %+v %+v", p.Operations, p.Errors, p.Changes)
	}
}

func TestRoomIsFreedBeforeItIsUsed(t *testing.T) {
	s := fleetSpec(1, inst("a", "big"))
	w := newTestFleet(t, s)
	w.converge(s)
	p := w.converge(edit(s, func(s *spec.Spec) {
		s.Instances = []spec.Instance{inst("b", "big")}
		s.Removed = []spec.Removed{{From: "instance.a", Destroy: true}}
	}))
	if len(p.Operations) != 2 || p.Operations[0].Action != state.Terminate ||
		!slices.Equal(p.Operations[1].After, []string{p.Operations[0].ID}) {
		t.Errorf("%+v", p.Operations)
	}
}
