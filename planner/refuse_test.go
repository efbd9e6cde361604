package planner

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/external"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// TestWhatIsRefused edits a converged fleet of two hosts with instance.a on h1. Each edit must yield one message with
// the given code and no operation.
func TestWhatIsRefused(t *testing.T) {
	for name, c := range map[string]struct {
		change func(w *testFleet, s *spec.Spec)
		code   string
		says   string
	}{
		"smaller disk": {func(_ *testFleet, s *spec.Spec) {
			s.Flavors = append(slices.Clone(s.Flavors),
				spec.Flavor{Address: "flavor.tiny", VCPUs: 1, RAM: 1024, Disk: 512})
			s.Instances[0].Flavor = "flavor.tiny"
		}, plan.CodeSmallerDisk, "instance.a can't be resized to tiny: disk 1024 -> 512 MiB, and disks never shrink"},
		"other pool": {func(_ *testFleet, s *spec.Spec) {
			s.Pools = append(slices.Clone(s.Pools), spec.Pool{Address: "pool.q", Path: "/q"})
			s.Instances[0].Pool = "pool.q"
		}, plan.CodeUnsupported, "can't move to /q: h1 doesn't have that pool It stays where it is with:  pool = pool.p"},
		"renamed block": {func(_ *testFleet, s *spec.Spec) {
			s.Instances[0].Address = "instance.b"
		}, plan.CodeLikelyRename, "was it renamed?"},
		"host with guests removed": {func(_ *testFleet, s *spec.Spec) { s.Hosts = s.Hosts[1:] }, plan.CodeHostHoldsGuests,
			"h1 left the spec and still holds 1 instance"},
		"claimed by another": {func(w *testFleet, _ *spec.Spec) {
			w.obs.Hosts["host.h2"].Inventory.Owner, w.obs.Hosts["host.h2"].Claimed = "other", false
		}, plan.CodeHostForeign, "h2 is claimed by cluster other"},
		"one machine twice": {func(w *testFleet, _ *spec.Spec) {
			w.obs.Hosts["host.h2"].Inventory.UUID = "host.h1"
		}, plan.CodeHostTwin, "same host UUID"},
		"fenced": {func(_ *testFleet, s *spec.Spec) { s.Hosts[0].Mode = spec.ModeFenced }, plan.CodeFencedRuns,
			"but answers, and 1 instance runs there"},
		"unknown domain of ours": {func(w *testFleet, _ *spec.Spec) {
			w.foreign("host.h2", observed.Domain{UUID: "x", Name: "np-x", Cluster: testCluster, Address: "instance.z"})
		}, plan.CodeUnknownDomain, "novaplan takeover"},
		"wanted address of another cluster": {func(w *testFleet, s *spec.Spec) {
			w.foreign("host.h2", observed.Domain{UUID: "x", Name: "np-x", Cluster: "other", Address: "instance.z"})
			s.Instances = append(s.Instances, inst("z", "big"))
		}, plan.CodeOtherCluster, "instance.z exists"},
		"domain of the same name": {func(w *testFleet, s *spec.Spec) {
			name := state.DomainName(state.InstanceUUID(testCluster, "instance.z", 1), "z")
			w.foreign("host.h2", observed.Domain{UUID: "x", Name: name})
			s.Instances = append(s.Instances, inst("z", "big"))
			s.Instances[1].Host = "host.h2"
		}, plan.CodeNameTaken, "isn't ours"},
		"address pool exhausted": {func(_ *testFleet, s *spec.Spec) {
			s.Networks = []spec.Network{
				{Address: "network.n", Name: "n", Bridge: "br0", CIDR: "10.0.0.0/16", PoolFirst: "10.0.0.2",
					PoolLast: "10.0.0.2"},
			}
			s.Instances = append(s.Instances, inst("z", "big"))
		}, plan.CodeNoAddress, "no free address left between 10.0.0.2 and 10.0.0.2"},
		"fixed ip taken": {func(_ *testFleet, s *spec.Spec) {
			s.Instances = append(s.Instances, inst("z", "big"))
			s.Instances[1].NICs = []spec.NIC{{Network: "network.n", FixedIP: "10.0.0.2"}}
		}, plan.CodeAddressTaken, "belongs to instance.a"},
		"broadcast address": {func(_ *testFleet, s *spec.Spec) {
			s.Instances = append(s.Instances, inst("z", "big"))
			s.Instances[1].NICs = []spec.NIC{{Network: "network.n", FixedIP: "10.0.255.255"}}
		}, plan.CodeAddressTaken, "10.0.255.255 is the broadcast address of 10.0.0.0/16"},
		"flavor too small for the image": {func(_ *testFleet, s *spec.Spec) {
			s.Images = append(slices.Clone(s.Images),
				spec.Image{Address: "image.j", Name: "j", MinRAM: 2048, MinDisk: 4096})
			s.Instances = append(s.Instances, inst("z", "small"))
			s.Instances[1].Image = "image.j"
		}, plan.CodeFlavorTooSmall,
			"min_ram is 2048 MiB, flavor small has 1024 min_disk is 4096 MiB, flavor small has 1024"},
		"no host takes it": {func(_ *testFleet, s *spec.Spec) {
			s.Flavors = append(slices.Clone(s.Flavors), spec.Flavor{Address: "flavor.huge", VCPUs: 1, RAM: 99999})
			s.Instances = append(s.Instances, inst("z", "huge"))
		}, plan.CodeNoValidHost, "2 hosts: 2 short of memory"},
		"group that can't be met": {func(_ *testFleet, s *spec.Spec) {
			s.Groups = []spec.ServerGroup{{Address: "server_group.g", Name: "g", Policy: spec.AntiAffinity}}
			s.Instances = append(s.Instances, many("z", "small", 3)...)
			for i := 1; i < 4; i++ {
				s.Instances[i].Group = "server_group.g"
			}
		}, plan.CodeNoValidHost, "2 taken by its anti-affinity group"},
		"network missing": {func(w *testFleet, s *spec.Spec) {
			s.Networks = append(slices.Clone(s.Networks), spec.Network{Address: "network.m", Name: "m", Bridge: "br9"})
			s.Instances = append(s.Instances, inst("z", "small"))
			s.Instances[1].NICs = []spec.NIC{{Network: "network.m"}}
		}, plan.CodeNoValidHost, "2 without its network"},
	} {
		t.Run(name, func(t *testing.T) {
			w, s, _, _ := singleInstance(t)
			changed := edit(s, func(s *spec.Spec) { c.change(w, s) })
			p := w.plan(changed, plan.Options{})
			var said []string
			for _, m := range append(p.Errors, p.Warnings...) {
				said = append(said, m.Code+": "+m.Summary+" "+strings.Join(m.Detail, " "))
			}
			for _, u := range p.Unplaced {
				said = append(said, u.Reason.Code+": "+u.Reason.Message)
			}
			if !slices.ContainsFunc(said, func(s string) bool {
				return strings.HasPrefix(s, c.code+":") && strings.Contains(s, c.says)
			}) {
				t.Errorf("said %q", said)
			}
			blocks := slices.Contains([]string{plan.CodeLikelyRename, plan.CodeHostHoldsGuests}, c.code)
			if (p.Blocked() != nil) != blocks {
				t.Errorf("blocked: %+v", p.Blocked())
			}
			for _, op := range p.Operations {
				if op.Action != state.Create || c.code != plan.CodeNoValidHost {
					t.Errorf("operation %+v", op)
				}
			}
		})
	}
}

// foreign adds to the observation a domain that the record doesn't know.
func (w *testFleet) foreign(host spec.Address, d observed.Domain) {
	w.obs.Hosts[host].Domains = append(w.obs.Hosts[host].Domains, d)
}

func TestPreventDestroyHoldsWhenTheBlockIsGone(t *testing.T) {
	s := fleetSpec(1, inst("a", "small"))
	s.Instances[0].Lifecycle.PreventDestroy = true
	w := newTestFleet(t, s)
	w.converge(s)
	for _, o := range []plan.Options{{}, {Destroy: true}} {
		p := w.plan(edit(s, func(s *spec.Spec) { s.Instances = nil }), o)
		if len(p.Operations) != 0 || !slices.Equal(codes(p.Errors), []string{plan.CodePreventDestroy}) ||
			p.Blocked() == nil {
			t.Errorf("%+v: %+v %+v", o, p.Operations, p.Errors)
		}
	}
}

func TestRemovedBlockForgets(t *testing.T) {
	w, s, _, _ := singleInstance(t)
	p := w.converge(edit(s, func(s *spec.Spec) {
		s.Instances = nil
		s.Removed = []spec.Removed{{From: "instance.a"}}
	}))
	if len(p.Operations) != 1 || p.Operations[0].Action != state.Forget || w.st.Instances.Len() != 0 {
		t.Errorf("%+v", p)
	}
}

func TestEmptyHostThatLeavesIsUnclaimed(t *testing.T) {
	w, s, _, _ := singleInstance(t)
	p := w.converge(edit(s, func(s *spec.Spec) { s.Hosts = s.Hosts[:1] }))
	if len(p.Operations) != 1 || p.Operations[0].Action != state.Unclaim || p.Changes[0].Action != plan.ActUnclaim {
		t.Errorf("%+v", p)
	}
	if _, known := w.st.Hosts.Get("host.h2"); known {
		t.Error("h2 is still in the record")
	}
}

func TestAddressOfALeavingInstanceIsPassedOn(t *testing.T) {
	s := fleetSpec(2, inst("a", "small"))
	s.Instances[0].NICs[0].FixedIP = "10.0.5.5"
	w := newTestFleet(t, s)
	w.converge(s)
	p := w.converge(edit(s, func(s *spec.Spec) {
		s.Instances = []spec.Instance{inst("z", "big")}
		s.Instances[0].NICs = []spec.NIC{{Network: "network.n", FixedIP: "10.0.5.5"}}
	}))
	if len(p.Operations) != 2 || p.Operations[0].Action != state.Terminate ||
		!slices.Contains(p.Operations[1].After, p.Operations[0].ID) {
		t.Errorf("%+v", p.Operations)
	}
}

func TestDestroyAndTarget(t *testing.T) {
	s := fleetSpec(2, append(many("web", "small", 3), inst("db", "big"))...)
	w := newTestFleet(t, s)
	first := w.approve(s, plan.Options{Target: []spec.Address{"instance.web[1]"}})
	if first.Summary.Create != 1 {
		t.Fatalf("%+v %+v", first.Summary, first.Errors)
	}
	w.run()
	w.checkConverged()
	p := w.approve(s, plan.Options{Exclude: []spec.Address{"instance.db"}})
	if p.Summary.Create != 2 {
		t.Errorf("%+v", p.Summary)
	}
	w.run()
	p = w.approve(s, plan.Options{Destroy: true})
	if p.Summary.Terminate != 3 || p.Changes[2].Reason.Code != plan.ReasonDestroy || p.Changes[0].Action != plan.ActUnclaim {
		t.Errorf("%+v %+v", p.Summary, p.Changes)
	}
	for _, op := range p.Operations[3:] {
		if op.Action != state.Unclaim || len(op.After) == 0 {
			t.Errorf("a host is given back after what is on it is gone: %+v", op)
		}
	}
	w.run()
	w.checkConverged()
	if n := w.st.Hosts.Len(); n != 0 {
		t.Errorf("%d hosts are left in the record", n)
	}
}

func TestDestroyKeepsHostsWithTrash(t *testing.T) {
	s := fleetSpec(3, many("web", "small", 3)...)
	for i := range s.Instances {
		s.Instances[i].TrashRetention = 24 * time.Hour
	}
	w := newTestFleet(t, s)
	w.converge(s)
	for _, in := range w.st.Instances.All() {
		disks := *in
		disks.Disks = []state.Disk{{Role: "root", Path: "/p/" + in.UUID}}
		w.must(state.Command{Restore: &state.RecordFound{Instances: []state.Instance{disks}}})
		w.domain(in).Disks = []string{"/p/" + in.UUID}
	}
	w.obs.Hosts["host.h3"].Reachable = false
	p := w.approve(s, plan.Options{Destroy: true})
	if p.Summary.Terminate != 2 || len(p.Operations) != 2 || p.Blocked() != nil {
		t.Fatalf("%+v %+v", p.Summary, p.Errors)
	}
	if !slices.Equal(codes(p.Warnings), []string{plan.CodeHostHoldsTrash}) ||
		!strings.Contains(p.Warnings[0].Detail[0], "from 2026-11-24 09:00 UTC on") ||
		!strings.Contains(p.Warnings[0].Summary, "with the disks of 2 instances in the trash") {
		t.Errorf("%+v", p.Warnings)
	}
	if !slices.Equal(codes(p.Errors), []string{plan.CodeHostHoldsGuests}) {
		t.Errorf("%+v", p.Errors)
	}
	w.run()
	w.obs.Hosts["host.h3"].Reachable = true
	p = w.approve(s, plan.Options{Destroy: true})
	if p.Summary.Terminate != 1 || len(p.Errors) != 0 {
		t.Fatalf("the one that was out of reach: %+v %+v", p.Summary, p.Errors)
	}
	w.run()
	if w.st.Trash.Len() != 3 || w.st.Hosts.Len() != 3 {
		t.Errorf("%d in the trash, %d hosts", w.st.Trash.Len(), w.st.Hosts.Len())
	}
	w.checkConverged() // waiting for trash to expire isn't pending work
	w.st.Trash = state.Map[*state.Trash]{}
	p = w.approve(s, plan.Options{Destroy: true})
	if len(p.Operations) != 3 || p.Operations[0].Action != state.Unclaim || len(p.Warnings) != 0 {
		t.Errorf("with the trash empty: %+v", p.Operations)
	}
	w.run()
	w.checkConverged()
}

func TestHostLeavesWithItsGuests(t *testing.T) {
	s := fleetSpec(2, inst("a", "small"))
	w := newTestFleet(t, s)
	w.converge(s)
	p := w.approve(edit(s, func(s *spec.Spec) {
		s.Instances = nil
		s.Hosts = slices.DeleteFunc(s.Hosts, func(h spec.Host) bool { return h.Address == w.at("instance.a") })
	}), plan.Options{})
	if len(p.Operations) != 2 || p.Operations[0].Action != state.Terminate || p.Operations[1].Action != state.Unclaim ||
		len(p.Errors) != 0 {
		t.Errorf("%+v %+v", p.Operations, p.Errors)
	}
	w.run()
	w.checkConverged()
}

func TestUnusedHostIsForgotten(t *testing.T) {
	w := newTestFleet(t, fleetSpec(2))
	p := w.approve(fleetSpec(1), plan.Options{}) // the second host was recorded for a spec that was never approved
	if _, still := w.st.Hosts.Get("host.h2"); still || len(p.Operations) != 1 {
		t.Errorf("operations %+v", p.Operations)
	}
}

func TestHostThatComesBackIsNotReleased(t *testing.T) {
	w := newTestFleet(t, fleetSpec(2))
	w.converge(fleetSpec(2))
	w.approve(fleetSpec(1), plan.Options{})
	p := w.approve(fleetSpec(2), plan.Options{})
	if len(p.Cancel) != 1 || len(p.Operations) != 0 {
		t.Errorf("withdrawn %v, operations %+v", p.Cancel, p.Operations)
	}
	w.checkConverged()
}

func TestWantedPausedFromTheStart(t *testing.T) {
	s := fleetSpec(1, inst("a", "small"), inst("b", "small"), inst("c", "small"))
	s.Instances[0].State, s.Instances[1].State, s.Instances[2].State = spec.Paused, spec.Suspended, spec.Stopped
	w := newTestFleet(t, s)
	p := w.converge(s)
	if p.Summary.Create != 3 || len(p.Operations) != 6 {
		t.Errorf("%+v", p.Operations)
	}
}

func TestExplainNamesEveryHost(t *testing.T) {
	s := fleetSpec(3, inst("a", "small"))
	s.Hosts[2].Mode = spec.ModeCordon
	w := newTestFleet(t, s)
	e := Explain(Propose(w.st, s, plan.Options{}), w.obs, testTime, plan.Options{}, "instance.a")
	if e == nil || e.Change == nil || len(e.Placement.Ranked) != 2 ||
		e.Placement.Rejections[0].Reasons[0].Message != "is cordoned" {
		t.Fatalf("%+v", e)
	}
	w.converge(s)
	e = Explain(w.st, w.obs, testTime, plan.Options{}, "instance.a")
	if e.Host != "host.h1" || e.Change != nil || len(e.Placement.Ranked) != 2 || e.Placement.Host != "host.h1" {
		t.Errorf("%+v", e)
	}
	if Explain(w.st, w.obs, testTime, plan.Options{}, "instance.nobody") != nil {
		t.Error("explained what doesn't exist")
	}
}

func TestNextHostLeavesOutTheTried(t *testing.T) {
	s := fleetSpec(3, inst("a", "small"))
	w := newTestFleet(t, s)
	p := w.approve(s, plan.Options{})
	var create state.Operation
	for _, op := range p.Operations {
		if op.Action == state.Create {
			create = op
		} else if w.start(op.ID) == nil {
			w.finish(op.ID)
		}
	}
	if r := w.start(create.ID); r != nil {
		t.Fatal(r)
	}
	for i, want := range []spec.Address{"host.h2", "host.h3", ""} {
		op, _ := w.st.Operations.Get(create.ID)
		got, why := nextHost(w.st, w.obs, testTime, op)
		if got != want {
			t.Fatalf("try %d: %q, want %q (%+v)", i, got, want, why)
		}
		if got != "" {
			w.must(state.Command{Retarget: &state.Retarget{Operation: op.ID, Epoch: 1, To: got, Error: "no space"}})
		}
	}
	w.must(state.Command{Finish: &state.Finish{Operation: create.ID, Epoch: 1, Error: "no space"}})
	// All hosts were tried, so the next plan starts over with the host whose builds failed least often and longest ago.
	if p := w.replan(); p.Summary.Create != 1 {
		t.Errorf("%+v %+v", p.Summary, p.Unplaced)
	}
}

func TestDependsOnOrdersBothWays(t *testing.T) {
	s := fleetSpec(1, inst("app", "small"), inst("db", "small"))
	s.Instances[0].DependsOn = []spec.Address{"instance.db"}
	w := newTestFleet(t, s)
	order := func(p *plan.Plan) (all []string) {
		for _, op := range p.Operations {
			if op.Instance != "" {
				all = append(all, op.Instance.Label())
			}
		}
		return all
	}
	if p := w.converge(s); !slices.Equal(order(p), []string{"db", "app"}) {
		t.Errorf("%v", order(p))
	}
	if p := w.plan(s, plan.Options{Destroy: true}); !slices.Equal(order(p), []string{"app", "db"}) {
		t.Errorf("%v", order(p))
	}
	circle := edit(s, func(s *spec.Spec) { s.Instances[1].DependsOn = []spec.Address{"instance.app"} })
	if p := w.plan(circle, plan.Options{}); !slices.Equal(codes(p.Errors), []string{plan.CodeCircular}) {
		t.Errorf("%+v", p.Errors)
	}
}

func TestHalfMigratedGuestIsNotResumed(t *testing.T) {
	w, _, _, d := singleInstance(t)
	d.Power, d.PauseReason = observed.PowerPaused, "migration"
	if p := w.replan(); len(p.Operations) != 1 || p.Operations[0].Action != state.Resume {
		t.Errorf("with every host seen: %+v", p)
	}
	w.obs.Hosts["host.h2"].Reachable = false
	if p := w.replan(); len(p.Operations) != 0 || !slices.Equal(codes(p.Errors), []string{plan.CodeSplitBrain}) {
		t.Errorf("with h2 unseen: %+v", p)
	}
	w.obs.Hosts["host.h2"].Reachable, d.PauseReason = true, "postcopy-failed"
	if p := w.replan(); len(p.Operations) != 0 || !slices.Equal(codes(p.Errors), []string{plan.CodeSplitBrain}) {
		t.Errorf("after post-copy: %+v", p)
	}
}

// nextHost returns the host on which a failed operation is tried again, or says why there is none.
func nextHost(st state.State, obs *observed.Fleet, now time.Time, op *state.Operation) (spec.Address, *placement.Placement) {
	r := PlanRetry(st, obs, now, op, external.Answers{})
	return r.Host, r.Placement
}
