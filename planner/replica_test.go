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
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// replicaSpec returns a spec with local pools, in which every instance wants a replica.
func replicaSpec(hosts int, instances ...spec.Instance) *spec.Spec {
	s := fleetSpec(hosts, instances...)
	s.Pools[0].Shared = false
	for i := range s.Instances {
		s.Instances[i].Replica = &spec.Replica{Interval: spec.DefaultReplicaInterval}
	}
	return s
}

// replicatedFleet creates each instance on the host with its number, and fills the replicas.
func replicatedFleet(t failer, s *spec.Spec, hosts ...int) *testFleet {
	w := newTestFleet(t, s)
	w.converge(edit(s, func(s *spec.Spec) {
		for i, n := range hosts {
			s.Instances[i].Host = s.Hosts[n-1].Address
		}
	}))
	w.converge(s)
	w.fillReplicas()
	return w
}

// copyOn returns a complete copy of an instance's disks on a host.
func (w *testFleet) copyOn(in *state.Instance, host spec.Address) *state.ReplicaCopy {
	c := &state.ReplicaCopy{Host: host, At: w.now(), Mark: "mark"}
	for _, d := range in.ReplicatedDisks() {
		c.Disks = append(c.Disks, state.ReplicaDisk{
			Of: d.Path, Pool: in.PoolOf(d.Disk), Base: fmt.Sprint(d.Path, ".", w.st.Index), Bytes: d.Bytes,
		})
	}
	return c
}

// finishReplicated completes the result of an operation on a guest that wants a replica.
func (w *testFleet) finishReplicated(op *state.Operation, before *state.Instance, finish *state.Finish) {
	switch want := w.st.Desired.Index.Instances[op.Instance]; {
	case want == nil || want.Replica == nil:
	case op.Action == state.Create:
		finish.Build = fleet.WithOwnDisks(before)
		finish.Build.Disks[len(finish.Build.Disks)-1].Path = "/p/np-" + before.UUID
	case op.Action == state.Resize:
		finish.Build = new(*before)
		finish.Build.Disks = slices.Clone(before.Disks)
		finish.Build.Disks[0].Bytes = op.Size.DiskMiB << 20
	case op.OntoReplica:
		finish.Replica = w.copyOn(before, op.From)
	}
}

// fillReplicas records a round for every replica.
func (w *testFleet) fillReplicas() {
	c := &state.NoteReplicas{Epoch: 1}
	for _, in := range w.st.Instances.All() {
		if r := w.st.ReplicaOf(in); r != nil {
			c.Notes = append(c.Notes, state.ReplicaNote{UUID: r.UUID, Version: r.Version, Copy: w.copyOn(in, r.Host)})
		}
	}
	w.must(state.Command{NoteReplicas: c})
}

// pairs lists the host of each instance and that of its replica: "h1>h2 h2>".
func (w *testFleet) pairs() string {
	var all []string
	for _, in := range w.st.Instances.All() {
		pair := in.Host.Short() + ">"
		if r := w.st.ReplicaOf(in); r != nil {
			pair += r.Host.Short()
		}
		all = append(all, pair)
	}
	return strings.Join(all, " ")
}

func (w *testFleet) wantPairs(want string) {
	w.t.Helper()
	if got := w.pairs(); got != want {
		w.t.Fatalf("guests and replicas are on %q, want %q", got, want)
	}
}

// countMoves counts the migrations that use a replica, and the others.
func countMoves(ops []state.Operation) (short, full int) {
	for _, op := range ops {
		if op.OntoReplica {
			short++
		} else if op.Action == state.Migrate {
			full++
		}
	}
	return short, full
}

func wantMoves(t failer, ops []state.Operation, wantShort, wantFull int) {
	t.Helper()
	if short, full := countMoves(ops); short != wantShort || full != wantFull {
		t.Fatalf("%d moves onto replicas and %d others, want %d and %d", short, full, wantShort, wantFull)
	}
}

func inGroup(policy spec.Policy) func(*spec.Spec) {
	return func(s *spec.Spec) {
		s.Groups = []spec.ServerGroup{{Address: "server_group.g", Name: "g", Policy: policy, SplitWhileMoving: true}}
		s.Instances[0].Group, s.Instances[1].Group = "server_group.g", "server_group.g"
	}
}

func TestReplicasArePlacedWhereTheirGuestsCouldStart(t *testing.T) {
	for name, tc := range map[string]struct {
		hosts         int
		flavor        string
		on            []int
		edit          func(*spec.Spec)
		want, warning string
	}{
		"memory is spread":  {hosts: 3, flavor: "small", on: []int{1, 1}, want: "h1>h2 h1>h3"},
		"memory that fits":  {hosts: 3, flavor: "big", on: []int{1, 2}, want: "h1>h3 h2>h3"},
		"memory that lacks": {hosts: 2, flavor: "big", on: []int{1, 2}, want: "h1>h2 h2>h1"},
		"affinity": {hosts: 3, flavor: "small", on: []int{1, 1}, edit: inGroup(spec.Affinity),
			want: "h1>h2 h1>h2"},
		"anti-affinity": {hosts: 4, flavor: "small", on: []int{1, 2}, edit: inGroup(spec.AntiAffinity),
			want: "h1>h3 h2>h4"},
		"anti-affinity, one spare host": {hosts: 3, flavor: "small", on: []int{1, 2}, edit: inGroup(spec.AntiAffinity),
			want: "h1>h3 h2>h3"},
		"anti-affinity, no spare host": {hosts: 2, flavor: "small", on: []int{1, 2}, edit: inGroup(spec.AntiAffinity),
			want: "h1> h2>", warning: "h2: server_group_anti_affinity"},
		"same_host": {hosts: 3, flavor: "small", on: []int{1, 1}, want: "h1>h2 h1>h2", edit: func(s *spec.Spec) {
			s.Instances[1].SameHost = []spec.Address{s.Instances[0].Address}
		}},
		"different_host": {hosts: 2, flavor: "small", on: []int{1, 2}, want: "h1> h2>", warning: "h1: different_host",
			edit: func(s *spec.Spec) { s.Instances[1].DifferentHost = []spec.Address{s.Instances[0].Address} }},
		"zone": {hosts: 3, flavor: "small", on: []int{1}, want: "h1>h3", edit: func(s *spec.Spec) {
			s.Hosts[0].Zone, s.Hosts[2].Zone, s.Instances[0].Zone = "zone.az1", "zone.az1", "zone.az1"
		}},
		"cordon": {hosts: 2, flavor: "small", on: []int{1}, want: "h1>", warning: "h2: is cordoned",
			edit: func(s *spec.Spec) { s.Hosts[1].Mode = spec.ModeCordon }},
	} {
		t.Run(name, func(t *testing.T) {
			s := replicaSpec(tc.hosts, many("db", tc.flavor, len(tc.on))...)
			if tc.edit != nil {
				tc.edit(s)
			}
			w := replicatedFleet(t, s, tc.on...)
			w.wantPairs(tc.want)
			p := w.replan()
			if wantMessage(t, p, tc.warning); (tc.warning != "") != (len(p.Warnings) > 0 && p.Warnings[0].Unreached) {
				t.Errorf("warnings: %+v", p.Warnings)
			}
		})
	}
}

func TestAReplicaTakesRoom(t *testing.T) {
	s := replicaSpec(2, many("db", "small", 3)...)
	w := newTestFleet(t, s)
	w.resize(2048)
	wantMessage(t, w.converge(s), "disk: wants 1024 MiB, 0 of 2048 left")
	w.wantPairs("h1>h2 h2> h1>")
	if p := w.plan(edit(s, func(s *spec.Spec) { s.Instances = append(s.Instances, inst("web", "small")) }),
		plan.Options{}); len(p.Unplaced) != 1 {
		t.Errorf("a new guest got the room of a replica: %+v", p.Changes)
	}
}

func TestAReplicaWaitsForTheRoomThatAGuestLeaves(t *testing.T) {
	s := replicaSpec(3, inst("db", "small"), inst("web", "small"))
	s.Instances[0].Host, s.Instances[1].Host, s.Instances[1].Replica = "host.h1", "host.h2", nil
	w := newTestFleet(t, s)
	w.resize(1024)
	w.converge(drain(s, "h3", spec.ModeCordon))
	p := w.converge(edit(s, func(s *spec.Spec) { s.Instances[1].Host = "host.h3" }))
	if w.wantPairs("h1>h2 h3>"); !slices.Contains(p.Operations[1].After, p.Operations[0].ID) {
		t.Errorf("%+v", p.Operations)
	}
}

func TestAReplicaTakesTheRoomThatAnotherGivesUp(t *testing.T) {
	s := replicaSpec(2, many("db", "small", 2)...)
	s.Hosts[1].Capacity = &spec.Capacity{Disk: 1024}
	w := replicatedFleet(t, s, 1, 1)
	w.wantPairs("h1>h2 h1>")
	p := w.converge(edit(s, func(s *spec.Spec) { s.Instances[0].Replica = nil }))
	if w.wantPairs("h1> h1>h2"); len(p.Operations[1].After) != 1 || Judge(p, Policy{}).Auto {
		t.Errorf("it waits for %v; verdict %+v", p.Operations[1].After, Judge(p, Policy{}))
	}
}

func TestWhenAReplicaLeavesItsHost(t *testing.T) {
	mode := func(m spec.Mode) func(*testFleet, *spec.Spec) {
		return func(_ *testFleet, s *spec.Spec) { s.Hosts[1].Mode = m }
	}
	for name, tc := range map[string]struct {
		edit          func(*testFleet, *spec.Spec)
		want, warning string
	}{
		"cordoned": {edit: mode(spec.ModeCordon), want: "h1>h2"},
		"drained":  {edit: mode(spec.ModeDrain), want: "h1>h2"},
		"silent":   {edit: func(w *testFleet, _ *spec.Spec) { w.obs.Hosts["host.h2"].Reachable = false }, want: "h1>h2"},
		"fenced":   {edit: mode(spec.ModeFenced), want: "h1>h3"},
		"fenced, and no other": {want: "h1>h2", warning: "needs another host", edit: func(_ *testFleet, s *spec.Spec) {
			s.Hosts[1].Mode, s.Hosts[2].Mode = spec.ModeFenced, spec.ModeCordon
		}},
		"fenced while the guest's host is silent": {want: "h1>h2", edit: func(w *testFleet, s *spec.Spec) {
			s.Hosts[1].Mode, w.obs.Hosts["host.h1"].Reachable = spec.ModeFenced, false
		}},
		"removed": {want: "h1>h3", warning: "h2 left the spec with the replica of instance.db",
			edit: func(_ *testFleet, s *spec.Spec) { s.Hosts = slices.Delete(s.Hosts, 1, 2) }},
		"removed, and no other": {want: "h1>", warning: "has no replica", edit: func(_ *testFleet, s *spec.Spec) {
			s.Hosts[2].Mode = spec.ModeCordon
			s.Hosts = slices.Delete(s.Hosts, 1, 2)
		}},
		"in another zone": {want: "h1>h3", edit: func(_ *testFleet, s *spec.Spec) {
			s.Hosts[0].Zone, s.Hosts[2].Zone, s.Instances[0].Zone = "zone.az1", "zone.az1", "zone.az1"
		}},
		"too small for a resize": {want: "h1>h3", edit: func(_ *testFleet, s *spec.Spec) {
			s.Flavors = append(slices.Clone(s.Flavors),
				spec.Flavor{Address: "flavor.wide", Name: "wide", VCPUs: 1, RAM: 1024, Disk: 4096})
			s.Hosts[1].Capacity, s.Instances[0].Flavor = &spec.Capacity{Disk: 2048}, "flavor.wide"
		}},
		"no longer wanted": {want: "h1>", edit: func(_ *testFleet, s *spec.Spec) { s.Instances[0].Replica = nil }},
	} {
		t.Run(name, func(t *testing.T) {
			s := replicaSpec(3, inst("db", "small"))
			w := replicatedFleet(t, s, 1)
			w.converge(edit(s, func(s *spec.Spec) { tc.edit(w, s) }))
			w.wantPairs(tc.want)
			wantMessage(t, w.replan(), tc.warning)
		})
	}
}

func TestDisksDoNotOutgrowTheirReplica(t *testing.T) {
	s := replicaSpec(2, inst("db", "small"))
	s.Hosts[1].Capacity, s.Flavors[2].Disk = &spec.Capacity{Disk: 2048}, 4096
	p := replicatedFleet(t, s, 1).plan(edit(s, func(s *spec.Spec) { s.Instances[0].Flavor = "flavor.two" }), plan.Options{})
	if m := p.Blocked(); m == nil || m.Code != plan.CodeNoReplicaHost {
		t.Errorf("the resize isn't blocked: %s", messagesOf(p))
	}
}

func TestAReplicaReturnsToItsCopy(t *testing.T) {
	s := replicaSpec(3, inst("db", "small"))
	w := replicatedFleet(t, s, 1)
	w.converge(drain(s, "h2", spec.ModeFenced))
	w.wantPairs("h1>h3")
	w.converge(s)
	w.wantPairs("h1>h2")
}

func TestUnsupportedDisksGetNoReplica(t *testing.T) {
	s := replicaSpec(2, inst("db", "small"))
	s.Pools[0].Shared, s.Instances[0].Source = true, spec.Source{File: "db.np.hcl", Line: 3}
	p := newTestFleet(t, s).plan(s, plan.Options{})
	wantMessage(t, p, "instance.db can't have a replica: its root disk is in the shared pool /p")
	if len(p.Errors) != 1 || p.Errors[0].Source.Line != 3 {
		t.Errorf("%+v", p.Errors)
	}
}

func TestAPlacementHoldsUpNoRepair(t *testing.T) {
	s := replicaSpec(3, inst("db", "small"))
	w := replicatedFleet(t, drain(drain(s, "h2", spec.ModeCordon), "h3", spec.ModeCordon), 1)
	w.st.Desired = state.NewDesired(s)
	in, _ := w.st.Instances.Get("instance.db")
	for power, want := range map[observed.Power]state.Action{observed.PowerOff: state.StartUp, observed.PowerRunning: state.PlaceReplica} {
		w.domain(in).Power = power
		p := Compute(w.st, w.obs, w.now(), plan.Options{Unasked: true})
		if len(p.Operations) != 1 || p.Operations[0].Action != want || !Judge(p, Policy{}).Auto {
			t.Errorf("%s: %+v", power, p.Operations)
		}
	}
}

func TestDrainGoesOntoReplicas(t *testing.T) {
	s := replicaSpec(3, many("db", "small", 2)...)
	w := replicatedFleet(t, s, 1, 1)
	for _, o := range w.obs.Hosts {
		o.Inventory.Pools[0].CapacityMiB = 1024 // The replicas fill the pools.
	}
	w.obs.Hosts["host.h1"].Inventory.Pools[0].CapacityMiB = 2048
	w.obs.At = testTime.Add(time.Minute)
	p := w.converge(drain(s, "h1", spec.ModeDrain))
	wantMoves(t, p.Operations, 2, 0)
	if w.wantPairs("h2>h1 h3>h1"); p.Summary.Bytes>>20 != 2*(614+15) || len(p.Warnings) != 1 ||
		p.Warnings[0].Code != plan.CodeNoFailover {
		t.Errorf("%d MiB: %s", p.Summary.Bytes>>20, messagesOf(p))
	}
	w.converge(s)
	p = w.maintain(plan.Options{Asks: []plan.Ask{{Action: plan.AskMigrate, Instance: "instance.db", Cold: true}}})
	wantMoves(t, p.Operations, 2, 0)
	w.run()
	w.wantPairs("h1>h2 h1>h3")
}

func TestAGuestWithoutReplicaLeavesTheRoomToOneWith(t *testing.T) {
	s := replicaSpec(3, inst("app", "three"), inst("db", "big"), inst("other", "three"))
	s.Instances[0].Replica, s.Instances[2].Replica = nil, nil
	s.Flavors[3].RAM, s.Flavors[1].RAM = 6144, 10240
	s.Hosts[1].Capacity = &spec.Capacity{RAM: 14336}
	w := replicatedFleet(t, s, 1, 1, 3)
	w.wantPairs("h1> h1>h2 h3>")
	wantMoves(t, w.converge(drain(s, "h1", spec.ModeDrain)).Operations, 1, 1)
}

// One by one, the first guest would take the only room that the last one has.
func TestTheSearchPrefersReplicas(t *testing.T) {
	s := replicaSpec(4, inst("a", "three"), inst("b", "small"), inst("c", "big"))
	s.Flavors[1].RAM, s.Instances[2].Replica = 6144, nil
	for i, ram := range []spec.MiB{16384, 4096, 6144, 5120} {
		s.Hosts[i].Capacity = &spec.Capacity{RAM: ram}
	}
	w := replicatedFleet(t, drain(s, "h4", spec.ModeCordon), 1, 1, 1)
	w.wantPairs("h1>h3 h1>h2 h1>")
	wantMoves(t, w.converge(drain(s, "h1", spec.ModeDrain)).Operations, 1, 2)
	w.wantPairs("h4>h3 h2>h1 h3>")
}

func TestAnAffinityGroupGoesOntoItsReplicas(t *testing.T) {
	s := replicaSpec(3, many("db", "small", 2)...)
	inGroup(spec.Affinity)(s)
	w := replicatedFleet(t, drain(s, "h2", spec.ModeCordon), 1, 1)
	wantMoves(t, w.converge(drain(s, "h1", spec.ModeDrain)).Operations, 2, 0)
	w.wantPairs("h3>h1 h3>h1")
}

func TestAPlanSaysWhyItCopiesAllDisks(t *testing.T) {
	for name, tc := range map[string]struct {
		edit      func(*testFleet, *spec.Spec)
		want, why string
	}{
		"cordoned": {want: "h3>h2", why: "h2, which has its replica, is cordoned",
			edit: func(_ *testFleet, s *spec.Spec) { s.Hosts[1].Mode = spec.ModeCordon }},
		"full": {want: "h3>h2", why: "h2, which has its replica, can't take it (ram: ",
			edit: func(_ *testFleet, s *spec.Spec) { s.Hosts[1].Capacity = &spec.Capacity{RAM: 512} }},
		"no copy": {want: "h2>h3", why: "its replica has no complete copy",
			edit: func(w *testFleet, _ *spec.Spec) {
				for uuid, r := range w.st.Replicas.All() {
					w.must(state.Command{NoteReplicas: &state.NoteReplicas{
						Epoch: 1, Notes: []state.ReplicaNote{{UUID: uuid, Version: r.Version}},
					}})
				}
				w.obs.Hosts["host.h3"].Inventory.MemoryMiB = 8192
			}},
		"AppArmor": {want: "h3>h2", why: "under AppArmor, h2 needs room for a second copy",
			edit: func(w *testFleet, _ *spec.Spec) {
				inv := &w.obs.Hosts["host.h2"].Inventory
				inv.Capabilities, inv.MemoryMiB = map[string]string{"live_commit": "false"}, 8192
				inv.Pools = slices.Clone(inv.Pools)
				for i := range inv.Pools {
					inv.Pools[i].AvailableMiB = inv.Pools[i].CapacityMiB/10 + 1
				}
			}},
	} {
		t.Run(name, func(t *testing.T) {
			s := replicaSpec(3, inst("db", "small"))
			w := replicatedFleet(t, s, 1)
			p := w.converge(edit(drain(s, "h1", spec.ModeDrain), func(s *spec.Spec) { tc.edit(w, s) }))
			wantMoves(t, p.Operations, 0, 1)
			wantMessage(t, p, "the disks of instance.db are copied in full: "+tc.why)
			w.wantPairs(tc.want)
		})
	}
}

func TestALiveMoveUnderAppArmorTakesTheReplicaAndSaysWhatFollows(t *testing.T) {
	s := replicaSpec(3, inst("db", "small"))
	w := replicatedFleet(t, s, 1)
	for _, h := range w.obs.Hosts {
		h.Inventory.Capabilities = map[string]string{"live_commit": "false"}
	}
	p := w.converge(drain(s, "h1", spec.ModeDrain))
	wantMoves(t, p.Operations, 1, 0)
	if text := fmt.Sprint(p.Changes); !strings.Contains(text, "the new host then rewrites its disks, for about") {
		t.Errorf("the plan doesn't tell: %s", text)
	}
}

func TestAFailedMoveOntoAReplicaIsRepeatedOnce(t *testing.T) {
	s := replicaSpec(3, inst("db", "small"))
	w := replicatedFleet(t, s, 1)
	for range 2 {
		op := w.approve(drain(s, "h1", spec.ModeDrain), plan.Options{}).Operations[0]
		if refused := w.start(op.ID); refused != nil || !op.OntoReplica {
			t.Fatalf("%+v: %v", op, refused)
		}
		if to, _ := nextHost(w.st, w.obs, w.now(), &op); to != "" {
			t.Fatalf("it is retried on %s, unreviewed", to)
		}
		w.must(state.Command{Finish: &state.Finish{Operation: op.ID, Epoch: 1, Error: "refused"}})
	}
	p := w.replan()
	wantMoves(t, p.Operations, 0, 1)
	wantMessage(t, p, "its last moves to h2, which has its replica, have failed")
}

func TestRollOfReplicatedGuestsCopiesNoDisk(t *testing.T) {
	for _, on := range [][]int{{1, 2}, {1, 1, 2, 2}, {1, 1, 2, 2, 3, 3, 4, 4}} {
		w := replicatedFleet(t, replicaSpec(slices.Max(on), many("db", "small", len(on))...), on...)
		proof := Compute(w.st, w.obs, w.now(), plan.Options{Roll: &plan.RollOptions{}})
		ops := proof.Foreseen
		for n, wave := range proof.Waves {
			w.setWave(proof.Waves, n, state.RollDraining, false)
			p := w.maintain(plan.Options{Roll: &plan.RollOptions{Continue: true}})
			wantMoves(t, p.Operations, wave.Moves, 0)
			w.run()
			w.checkConverged()
			w.setWave(proof.Waves, n, state.RollDone, false)
		}
		home := w.maintain(plan.Options{Rebalance: &spec.Rebalance{}}).Operations
		if _, full := countMoves(slices.Concat(ops, home)); full > 0 || len(home) == 0 || len(proof.Waves) < 2 {
			t.Errorf("%v: %d full copies, %d moves home, waves %+v", on, full, len(home), proof.Waves)
		}
	}
}

func TestRebalanceCopiesDisksOnlyToReachOtherHosts(t *testing.T) {
	s := replicaSpec(3, many("db", "two", 6)...)
	w := replicatedFleet(t, drain(s, "h3", spec.ModeCordon), 1, 1, 1, 1, 1, 1)
	w.converge(s)
	wantMoves(t, w.maintain(plan.Options{Rebalance: &spec.Rebalance{}}).Operations, 3, 1)
}

// Whatever is edited, the record accepts the plan's operations, no pool is overcommitted, and nothing is left to do.
func TestPlansWithReplicasConverge(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	property.Check(t, func(r *rapid.T) {
		s := replicaSpec(rapid.IntRange(2, 4).Draw(r, "hosts"), many("db", "three", rapid.IntRange(2, 7).Draw(r, "n"))...)
		w, poolMiB := newTestFleet(r, s), 1024*rapid.Int64Range(4, 8).Draw(r, "pool")
		w.resize(poolMiB)
		for range 5 {
			if p := w.plan(s, plan.Options{}); len(p.Errors)+len(p.Unplaced) == 0 {
				w.converge(s)
			}
			for a := range w.obs.Hosts {
				if used := w.st.PoolUsed(a, state.Pool{Path: "/p"}); used > poolMiB {
					r.Fatalf("%s has %d MiB allocated: %s", a, used, w.pairs())
				}
			}
			if rapid.Bool().Draw(r, "round") {
				w.fillReplicas()
			}
			s = edit(s, func(s *spec.Spec) {
				h := &s.Hosts[rapid.IntRange(0, len(s.Hosts)-1).Draw(r, "host")]
				h.Mode = rapid.SampledFrom([]spec.Mode{spec.ModeActive, spec.ModeDrain}).Draw(r, "mode")
				if in := &s.Instances[rapid.IntRange(0, len(s.Instances)-1).Draw(r, "guest")]; h.Mode == spec.ModeActive {
					in.Host = rapid.SampledFrom([]spec.Address{"", h.Address}).Draw(r, "pin")
				}
			})
		}
	})
}

func BenchmarkReplicas(b *testing.B) {
	for _, n := range []int{500, 2000} {
		s := benchSpec(n, 200)
		s.Pools[0].Shared = false
		w := newTestFleet(b, s)
		w.convergeInBulk(s)
		w.wrote(0)
		s = edit(s, func(s *spec.Spec) {
			for i := range s.Instances {
				s.Instances[i].Replica = &spec.Replica{Interval: spec.DefaultReplicaInterval}
			}
		})
		b.Run(fmt.Sprint("place/", n), func(b *testing.B) {
			for b.Loop() {
				if p := w.plan(s, plan.Options{}); len(p.Operations) != n {
					b.Fatalf("%d operations: %s", len(p.Operations), messagesOf(p))
				}
			}
		})
		w.converge(s)
		w.fillReplicas()
		b.Run(fmt.Sprint("nochange/", n), func(b *testing.B) {
			for b.Loop() {
				w.checkConverged()
			}
		})
	}
}
