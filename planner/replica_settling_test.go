package planner

import (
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

// Each of the two hosts has a copy, so neither may draw the replicas back from the other.
func TestReplicasThatMustMeetGoToTheLargerCopy(t *testing.T) {
	s := replicaSpec(3, inst("app", "small"), inst("db", "two"))
	s.Flavors[2].Disk = 4096
	w := replicatedFleet(t, s, 1, 1)
	w.wantPairs("h1>h2 h1>h3")
	w.converge(edit(s, inGroup(spec.Affinity)))
	w.wantPairs("h1>h3 h1>h3")
}

func TestRoomIsMadeByAMoveOntoAReplica(t *testing.T) {
	s := replicaSpec(3, inst("db", "three"))
	s.Flavors[3].RAM = 6144
	s.Hosts[1].Capacity = &spec.Capacity{RAM: 8192, Disk: 1024}
	s.Hosts[2].Capacity = &spec.Capacity{RAM: 8192}
	w := replicatedFleet(t, drain(s, "h3", spec.ModeCordon), 1)
	w.wantPairs("h1>h2")
	p := w.converge(edit(s, func(s *spec.Spec) {
		s.Scheduler.MakeRoom, s.Instances = true, append(s.Instances, inst("web", "big"))
	}))
	wantMoves(t, p.Operations, 1, 0)
	w.wantPairs("h2>h1 h1>")
}

// replicatedTenant has the guest shop/instance.db on h1, and its replica on h2.
func replicatedTenant(t *testing.T) (w *testFleet, base, shop *spec.Spec) {
	base, shop = replicaSpec(3), tenantSpec("shop", replicaSpec(0, inst("db", "small")).Instances...)
	shop.Instances[0].OnHostLoss = spec.LossRestore
	w = newTestFleet(t, base)
	w.converge(base)
	w.converge(shop)
	w.fillReplicas()
	w.wantPairs("h1>h2")
	return w, base, shop
}

func TestTheHostStackMovesATenantOntoItsReplica(t *testing.T) {
	w, base, _ := replicatedTenant(t)
	wantMoves(t, w.converge(drain(base, "h1", spec.ModeDrain)).Operations, 1, 0)
	w.wantPairs("h2>h1")

	p := w.converge(edit(base, func(s *spec.Spec) { s.Hosts = s.Hosts[1:] }))
	wantMessage(t, p, "h1 left the spec with the replica of shop/instance.db")
	w.maintain(plan.Options{Unasked: true})
	w.run()
	w.wantPairs("h2>h3")
}

func TestATenantsReplicaIsBoundByItsQuota(t *testing.T) {
	w, base, shop := replicatedTenant(t)
	w.withQuota(base, spec.Quota{Stack: "shop", Limits: limits{spec.QuotaDisk: 3072}})
	more := tenantSpec("shop", inst("web", "small"))
	more.Instances = slices.Concat(shop.Instances, more.Instances)
	w.converge(more)
	wantOverQuota(t, w.plan(edit(more, func(s *spec.Spec) { s.Instances[1].Replica = s.Instances[0].Replica }),
		plan.Options{}), "disk")
}

// The plan of all stacks is the source of what the status tells a tenant.
func TestATenantIsNotToldWhoDisabledTheHostOfItsReplica(t *testing.T) {
	w, _, _ := replicatedTenant(t)
	w.st.Objects = w.st.Objects.With(state.KindService+".h2", &state.Object{Override: &state.Override{
		By: "alice", Hosts: []state.HostRef{state.RefTo(w.st.Desired.Index.Hosts["host.h2"])},
	}})
	w.switchOff("host.h1")
	p := Compute(w.st, w.obs, w.now(), plan.Options{Unasked: true})
	if len(p.Unplaced) != 1 || strings.Contains(p.Unplaced[0].Reason.Message, "alice") {
		t.Errorf("%+v", p.Unplaced)
	}
}

func TestLooserRulesOfAReplicaNeedApproval(t *testing.T) {
	const minute = time.Minute
	s := replicaSpec(2, inst("db", "small"))
	s.Instances[0].Replica.MaxAge = 60 * minute
	w := replicatedFleet(t, s, 1)
	for rules, isSafe := range map[spec.Replica]bool{
		{Interval: minute, MaxAge: 30 * minute}:      true,
		{Interval: 10 * minute, MaxAge: 60 * minute}: false,
		{Interval: 5 * minute, MaxAge: 90 * minute}:  false,
		{Interval: 5 * minute}:                       false,
	} {
		p := w.plan(edit(s, func(s *spec.Spec) { s.Instances[0].Replica = &rules }), plan.Options{})
		if Judge(p, Policy{}).Auto != isSafe {
			t.Errorf("%+v: %+v", rules, Judge(p, Policy{}))
		}
	}
}

// A replica that changes its host begins a copy of hours, so it must stay while nothing else changes. That holds
// before its first round and after it.
func TestReplicasStayOnceTheyArePlaced(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	property.Check(t, func(r *rapid.T) {
		s := replicaSpec(rapid.IntRange(3, 4).Draw(r, "hosts"), many("db", "small", rapid.IntRange(2, 5).Draw(r, "n"))...)
		s.Groups = []spec.ServerGroup{
			{Address: "server_group.near", Name: "near", Policy: spec.Affinity, SplitWhileMoving: true},
			{Address: "server_group.far", Name: "far", Policy: spec.AntiAffinity},
		}
		w := newTestFleet(r, s)
		w.resize(1024 * rapid.Int64Range(3, 8).Draw(r, "pool"))
		for range 6 {
			if p := w.plan(s, plan.Options{}); len(p.Errors)+len(p.Unplaced) == 0 {
				w.converge(s)
				if rapid.Bool().Draw(r, "round") {
					w.fillReplicas()
				}
				if p := Compute(w.st, w.obs, w.now(), plan.Options{Unasked: true}); slices.ContainsFunc(p.Operations,
					func(op state.Operation) bool { return op.Action == state.PlaceReplica }) {
					r.Fatalf("%s, and then %+v", w.pairs(), p.Changes)
				}
			}
			s = edit(s, func(s *spec.Spec) {
				in := &s.Instances[rapid.IntRange(0, len(s.Instances)-1).Draw(r, "guest")]
				in.Group = rapid.SampledFrom([]spec.Address{"", "server_group.near", "server_group.far"}).Draw(r, "group")
				h := &s.Hosts[rapid.IntRange(0, len(s.Hosts)-1).Draw(r, "host")]
				h.Mode = rapid.SampledFrom([]spec.Mode{spec.ModeActive, spec.ModeCordon, spec.ModeDrain}).Draw(r, "mode")
				if h.Mode == spec.ModeCordon && len(w.st.Residents(h.Address)) == 0 {
					h.Mode = spec.ModeFenced
				}
			})
		}
	})
}
