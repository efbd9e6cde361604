package planner

import (
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/property"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// planWith returns a plan for a fleet of existing instances that applies ch to the first n of block web.
func planWith(existing, n int, ch plan.Change) *plan.Plan {
	p := &plan.Plan{Summary: plan.Summary{Existing: existing}}
	for i := range n {
		ch.Address = spec.Address(fmt.Sprintf("instance.web[%d]", i))
		p.Changes = append(p.Changes, ch)
	}
	return p
}

func reasonWith(code string) state.Reason { return state.Reason{Code: code} }

func TestJudge(t *testing.T) {
	drain := plan.Change{Action: plan.ActMigrateLive, Reason: reasonWith(plan.ReasonHostDrain)}
	settings := plan.Change{Action: plan.ActUpdate, Reason: reasonWith(plan.ReasonSettings)}
	for name, c := range map[string]struct {
		plan   *plan.Plan
		policy Policy
		why    []string // nil if approved automatically
	}{
		"nothing":       {planWith(40, 0, plan.Change{}), Policy{}, nil},
		"nothing, none": {planWith(40, 0, plan.Change{}), Policy{Auto: AutoNone}, nil},
		"creations":     {planWith(0, 40, plan.Change{Action: plan.ActCreate, Reason: reasonWith(plan.ReasonNew)}), Policy{}, nil},
		"creations, none": {planWith(40, 40, plan.Change{Action: plan.ActCreate}), Policy{Auto: AutoNone},
			[]string{"nothing is applied by itself (auto_apply is none)"}},
		"a drain": {planWith(40, 10, drain), Policy{}, nil},
		"a drain of what is off": {planWith(40, 10,
			plan.Change{Action: plan.ActMigrateCold, Reason: reasonWith(plan.ReasonHostDrain)}),
			Policy{}, nil},
		"a drain that interrupts": {planWith(40, 1,
			plan.Change{Action: plan.ActMigrateCold, Reason: reasonWith(plan.ReasonHostDrain), Interrupts: true}), Policy{},
			[]string{"1 instance would be interrupted"}},
		"moves by a zone": {planWith(40, 3, plan.Change{Action: plan.ActMigrateLive, Reason: reasonWith(plan.ReasonZoneChanged)}),
			Policy{},
			[]string{"3 of 40 instances would change, and the limit is 2"}},
		"settings within the cap": {planWith(40, 2, settings), Policy{}, nil},
		"settings above it": {planWith(40, 3, settings), Policy{},
			[]string{"3 of 40 instances would change, and the limit is 2"}},
		"a wider cap":    {planWith(40, 8, settings), Policy{Cap: Cap{Share: 0.2}}, nil},
		"a cap by count": {planWith(40, 9, settings), Policy{Cap: Cap{Count: 9}}, nil},
		"a count, and no share": {planWith(40, 2, settings), Policy{Cap: Cap{Count: 1}},
			[]string{"2 of 40 instances would change, and the limit is 1"}},
		"a share, and no count": {planWith(10, 1, settings), Policy{Cap: Cap{Share: 0.05}},
			[]string{"1 of 10 instances would change, and the limit is 0"}},
		"a share that isn't even": {planWith(100, 29, settings), Policy{Cap: Cap{Share: 0.29}}, nil},
		"no cap":                  {planWith(40, 40, settings), Policy{Cap: Cap{Off: true}}, nil},
		"one of a small fleet":    {planWith(3, 1, settings), Policy{}, nil},
		"two of a small fleet": {planWith(3, 2, settings), Policy{},
			[]string{"2 of 3 instances would change, and the limit is 1"}},
		"mending": {planWith(40, 20, plan.Change{Action: plan.ActUpdate, Reason: reasonWith(plan.ReasonFoundChanged)}),
			Policy{}, nil},
		"mending by starting": {planWith(40, 20, plan.Change{Action: plan.ActStart, Reason: reasonWith(plan.ReasonFoundStopped)}),
			Policy{}, nil},
		"restoring": {planWith(40, 20,
			plan.Change{Action: plan.ActRecreateDomain, Reason: reasonWith(plan.ReasonFoundMissing)}),
			Policy{}, nil},
		"one termination": {planWith(40, 1, plan.Change{Action: plan.ActTerminate, Interrupts: true}), Policy{},
			[]string{"1 instance would be terminated"}},
		"an empty fleet": {planWith(40, 40, plan.Change{Action: plan.ActTerminate, Interrupts: true}), Policy{},
			[]string{"40 instances would be terminated", "40 of 40 instances would change, and the limit is 2"}},
		"an empty fleet, all": {planWith(40, 40, plan.Change{Action: plan.ActTerminate, Interrupts: true}), Policy{Auto: AutoAll},
			[]string{"40 of 40 instances would change, and the limit is 2"}},
		"the only instance, all": {planWith(1, 1, plan.Change{Action: plan.ActTerminate, Interrupts: true}),
			Policy{Auto: AutoAll},
			[]string{"no existing instance would be left"}},
		"every instance, without a cap": {planWith(9, 9, plan.Change{Action: plan.ActForget}),
			Policy{Auto: AutoAll, Cap: Cap{Off: true}},
			[]string{"no existing instance would be left"}},
		"all but one, without a cap": {planWith(9, 8, plan.Change{Action: plan.ActTerminate}),
			Policy{Auto: AutoAll, Cap: Cap{Off: true}}, nil},
		"one termination, all": {planWith(40, 1, plan.Change{Action: plan.ActTerminate, Interrupts: true}),
			Policy{Auto: AutoAll}, nil},
		"a restart": {planWith(40, 1, plan.Change{Action: plan.ActRestart}), Policy{},
			[]string{"1 instance would be restarted"}},
		"a stop": {planWith(40, 1, plan.Change{Action: plan.ActStop, Interrupts: true}), Policy{},
			[]string{"1 instance would be interrupted"}},
		"forgetting": {planWith(40, 1, plan.Change{Action: plan.ActForget}), Policy{},
			[]string{"1 instance would be forgotten"}},
		"an evacuation": {planWith(40, 1, plan.Change{Action: plan.ActEvacuate}), Policy{},
			[]string{"1 instance would be started elsewhere"}},
		"a host and an image": {&plan.Plan{
			Changes: []plan.Change{
				{Address: "host.a", Action: plan.ActClaim}, {Address: "host.b", Action: plan.ActUnclaim},
				{Address: "image.i", Action: plan.ActUpload},
			},
		},
			Policy{}, nil},
		"an error beside": {&plan.Plan{Errors: []plan.Message{{Summary: "kvm1 can't be emptied"}}}, Policy{}, nil},
		"an error that blocks": {&plan.Plan{Errors: []plan.Message{{Summary: "web looks renamed", Blocks: true}}},
			Policy{Auto: AutoAll},
			[]string{"web looks renamed"}},
	} {
		t.Run(name, func(t *testing.T) {
			want := Verdict{Auto: c.why == nil, Why: c.why}
			if diff := cmp.Diff(want, Judge(c.plan, c.policy)); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// For any plan, a laxer policy or a wider cap never withdraws automatic approval, and terminations are automatic only
// under AutoAll.
func TestJudgeIsMonotonous(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	actions := []plan.ChangeAction{
		plan.ActCreate, plan.ActTerminate, plan.ActMigrateLive, plan.ActMigrateCold, plan.ActEvacuate, plan.ActStart, plan.ActStop, plan.ActRestart,
		plan.ActUpdate, plan.ActRecreateDomain, plan.ActForget, plan.ActMove, plan.ActContinue, plan.ActDetach,
		plan.ActDeleteVolume,
	}
	reasons := []string{
		plan.ReasonNew, plan.ReasonRemoved, plan.ReasonHostDrain, plan.ReasonZoneChanged, plan.ReasonFoundStopped, plan.ReasonSettings,
	}
	property.Check(t, func(t *rapid.T) {
		p := &plan.Plan{Summary: plan.Summary{Existing: rapid.IntRange(0, 60).Draw(t, "instances")}}
		for i := range rapid.IntRange(0, 8).Draw(t, "changes") {
			p.Changes = append(p.Changes, plan.Change{
				Address:    spec.Address(fmt.Sprintf("instance.i[%d]", i)),
				Action:     rapid.SampledFrom(actions).Draw(t, "action"),
				Reason:     reasonWith(rapid.SampledFrom(reasons).Draw(t, "reason")),
				Interrupts: rapid.Bool().Draw(t, "interrupts"),
			})
		}
		narrow := Cap{Count: rapid.IntRange(1, 9).Draw(t, "count")}
		wide := Cap{Count: narrow.Count + rapid.IntRange(0, 9).Draw(t, "more"), Share: 0.5}
		order := []AutoApply{AutoNone, AutoSafe, AutoAll}
		for i, strict := range order {
			for _, lax := range order[i:] {
				if Judge(p, Policy{strict, narrow}).Auto && !Judge(p, Policy{lax, wide}).Auto {
					t.Fatalf("%s with %v allows what %s with %v doesn't", strict, narrow, lax, wide)
				}
			}
		}
		needWord := []plan.ChangeAction{plan.ActTerminate, plan.ActDetach, plan.ActDeleteVolume}
		destroys := slices.ContainsFunc(p.Changes, func(ch plan.Change) bool { return slices.Contains(needWord, ch.Action) })
		if destroys && Judge(p, Policy{Cap: Cap{Off: true}}).Auto {
			t.Fatal("what destroys goes by itself")
		}
	})
}

// The cap is a share of the existing instances, excluding those that are yet to be created or can't be placed.
func TestTheCapIsOfWhatExists(t *testing.T) {
	s := fleetSpec(1, many("web", "small", 4)...)
	w := newTestFleet(t, s)
	w.converge(s)
	p := w.plan(edit(s, func(s *spec.Spec) {
		huge := many("huge", "big", 40) // one of which fits
		s.Instances = append(s.Instances[1:4:4], huge...)
		for i := range s.Instances[:3] {
			s.Instances[i].Metadata = map[string]string{"role": "web"}
		}
	}), plan.Options{})
	want := "4 of 4 instances would change, and the limit is 1"
	if v := Judge(p, Policy{}); p.Summary.Existing != 4 || !slices.Contains(v.Why, want) {
		t.Errorf("%+v: %q, want %q", p.Summary, v.Why, want)
	}
}
