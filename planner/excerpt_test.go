package planner

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/property"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// tieAtRandom gives some instances hints and dependencies.
func tieAtRandom(r *rapid.T, s *spec.Spec) *spec.Spec {
	return edit(s, func(s *spec.Spec) {
		for i := range s.Instances {
			in := &s.Instances[i]
			in.SameHost, in.DifferentHost, in.DependsOn = nil, nil, nil
			if i == 0 {
				continue
			}
			other := []spec.Address{s.Instances[rapid.IntRange(0, i-1).Draw(r, "other")].Address}
			switch rapid.IntRange(0, 5).Draw(r, "tie") {
			case 0:
				in.SameHost = other
			case 1, 2:
				in.DifferentHost = other
			case 3:
				in.DependsOn = other
			}
		}
	})
}

// A command or a client gets the same plan from an excerpt as from the whole fleet, also amid other work.
func TestExcerptsChangeNoPlan(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	asks := []plan.Ask{
		{Action: plan.AskReboot}, {Action: plan.AskStart}, {Action: plan.AskStop}, {Action: plan.AskStop, Record: true},
		{Action: plan.AskMigrate}, {Action: plan.AskMigrate, Cold: true}, {Action: plan.AskSnapshot, Name: "s"},
		{Action: plan.AskBackup}, {Action: plan.AskRebuild}, {Action: plan.AskRevert}, {Action: plan.AskConfirm},
		{Action: plan.AskRestore},
	}
	decided := map[string]int{}
	property.Check(t, func(r *rapid.T) {
		s := randomFleet(r)
		w := newTestFleet(r, s)
		for round := range rapid.IntRange(2, 5).Draw(r, "rounds") {
			s = tieAtRandom(r, mutate(r, s, round))
			w.passed += time.Duration(rapid.IntRange(0, 30).Draw(r, "hours")) * time.Hour
			w.approve(s, plan.Options{})
			for range rapid.SampledFrom([]int{2, 50, 50}).Draw(r, "steps") {
				if next := w.pending(); len(next) > 0 && w.start(next[0]) == nil {
					w.finish(next[0])
				}
			}
		}
		compare := func(subject spec.Address, asks ...plan.Ask) {
			o := plan.Options{Asks: asks, LeavesOthers: true, Leave: []string{plan.ReasonBackup}}
			o.About = append([]spec.Address{subject}, Touched(w.st, asks)...)
			for _, op := range compareWithWhole(r, w, o) {
				decided[string(op.Action)]++
				decided[string(op.Kind)]++
			}
		}
		for _, in := range w.st.Instances.All() {
			backup := w.backUp(string(in.Address), 1).Address()
			compare(backup, plan.Ask{Action: plan.AskVerifyBackup, Instance: backup})
			if in.Kept == nil && rapid.Bool().Draw(r, "unconfirmed") {
				w.alter(string(in.Address), func(in *state.Instance) {
					in.Kept = &state.Kept{Flavor: in.Flavor, Size: in.Size, At: w.now()}
				})
			}
			for _, ask := range asks {
				ask.Instance = in.Address
				compare(in.Address, ask)
			}
		}
		// A client's edit is in force before anything is planned for it.
		was := slices.Clone(s.Instances)
		s = mutate(r, s, 9)
		w.approve(s, plan.Options{About: []spec.Address{"instance.none"}})
		for _, in := range slices.Concat(was, s.Instances) {
			compare(in.Address)
		}
	})
	for _, action := range []any{
		state.Reboot, state.Migrate, state.Create, state.Terminate, state.RebuildOrRestore, state.Restore,
		state.TendBackups, state.Confirm, state.Revert,
	} {
		if decided[fmt.Sprint(action)] == 0 && !t.Failed() {
			t.Errorf("no excerpt has decided to %s", action)
		}
	}
}

// compareWithWhole checks that the plan from an excerpt is that of the whole fleet, and returns its operations. It
// returns none if Compute would go on with the whole fleet.
func compareWithWhole(r *rapid.T, w *testFleet, o plan.Options) []state.Operation {
	whole, narrow := computeAll(w.st, w.obs, w.now(), o), &plan.Plan{}
	for range 2 { // The controller plans again once it has read the destination.
		for _, op := range narrow.Operations {
			o.About = append(o.About, cmp.Or(op.To, op.From))
		}
		part, seen, _ := Excerpt(w.st, w.obs, o.About)
		if narrow = computeAll(part, seen, w.now(), o); IsRefusal(narrow) || len(o.Asks) == 0 && !IsEveryday(narrow) {
			return nil
		}
		for _, p := range []*plan.Plan{whole, narrow} {
			isOfOther := func(m plan.Message) bool { return m.Address != o.About[0] && !m.Blocks }
			p.Warnings, p.Errors = slices.DeleteFunc(p.Warnings, isOfOther), slices.DeleteFunc(p.Errors, isOfOther)
		}
		if diff := gocmp.Diff(whole, narrow, cmpopts.EquateEmpty()); diff != "" {
			r.Fatalf("%v %+v: %s", o.About, o.Asks, diff)
		}
	}
	return narrow.Operations
}

// What depends on a snapshot or a backup may belong to a guest that the excerpt lacks, or to none.
func TestExcerptsDiscardNothingThatIsNeeded(t *testing.T) {
	s := fleetSpec(2, inst("a", "small"))
	w := newTestFleet(t, s)
	w.converge(s)
	w.recordSnapshot(state.DiskSnapshot{Address: "snapshot.s", Asked: true})
	full, increment := w.backUp("instance.a", 2), w.backUp("instance.a", 1)
	full.UUID, increment.UUID, increment.Parent = "gone", "gone", full.ID
	w.st.Desired = state.NewDesired(edit(s, func(s *spec.Spec) {
		s.Volumes = []spec.Volume{{Address: "volume.heir", Size: 4096, Snapshot: "snapshot.s"}}
	}))
	for _, ask := range []plan.Ask{
		{Action: plan.AskDiscard, Instance: "snapshot.s"}, {Action: plan.AskDiscardBackup, Instance: full.Address()},
	} {
		o := plan.Options{Asks: []plan.Ask{ask}}
		o.About = Touched(w.st, o.Asks)
		if p := Compute(w.st, w.obs, w.now(), o); len(o.About) == 0 || len(p.Operations)+len(p.Discard) > 0 {
			t.Errorf("the plan about %v discards %s", o.About, ask.Instance)
		}
	}
}

// A guest that is older than its network's cidr has no recorded address.
func TestNoExcerptOnceGuestsHaveToldTheirAddresses(t *testing.T) {
	s := fleetSpec(2, inst("a", "small"), inst("b", "small"))
	w := newTestFleet(t, s)
	w.converge(s)
	a, _ := w.st.Instances.Get("instance.a")
	w.obs.Sightings = map[spec.Address][]observed.Sighting{a.Host: {{UUID: a.UUID, MAC: a.NICs[0].MAC, IP: "10.0.0.9"}}}
	if _, seen, _ := Excerpt(w.st, w.obs, []spec.Address{"instance.b"}); len(seen.Hosts[a.Host].Domains) != 1 {
		t.Error("the domain that uses the address is left out, so the address could be given to another guest")
	}
}

func TestExcerptsDoNotGrowWithTheFleet(t *testing.T) {
	sizes := map[string]bool{}
	for _, hosts := range []int{4, 40} {
		s := fleetSpec(hosts, many("web", "small", 3*hosts)...)
		w := newTestFleet(t, s)
		w.converge(s)
		part, seen, ok := Excerpt(w.st, w.obs, []spec.Address{s.Instances[0].Address})
		domains := 0
		for _, h := range seen.Hosts {
			domains += len(h.Domains)
		}
		sizes[fmt.Sprint(ok, part.Instances.Len(), len(part.Whole().Instances), part.Operations.Len(), domains)] = true
		pool := state.NewPool(s.Pools[0])
		for _, h := range s.Hosts {
			if got, want := part.PoolUsed(h.Address, pool), w.st.PoolUsed(h.Address, pool); got != want || want == 0 {
				t.Errorf("the excerpt has %d MiB in the pool of %s, and the record %d", got, h.Name, want)
			}
		}
	}
	if len(sizes) != 1 || !sizes["true 3 3 4 3"] {
		t.Errorf("the excerpts have these numbers of instances, blocks, operations and domains: %v", sizes)
	}
}
