package planner

import (
	"slices"
	"testing"

	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

func TestPlanWarnsOfASlightedSoftGroup(t *testing.T) {
	for name, tc := range map[string]struct {
		hosts  [][]int
		policy spec.Policy
		leave  plan.Options // the members are on the first host; otherwise they are new
		warns  bool
	}{
		"create":   {hosts: [][]int{{12}, nil}, policy: spec.SoftAntiAffinity, warns: true},
		"no room":  {hosts: [][]int{{16}, nil}, policy: spec.SoftAntiAffinity},
		"apart":    {hosts: [][]int{nil, nil}, policy: spec.SoftAntiAffinity},
		"affinity": {hosts: [][]int{nil, nil}, policy: spec.SoftAffinity, warns: true},
		"drain": {hosts: [][]int{{2, 2}, {12}, nil}, policy: spec.SoftAntiAffinity, warns: true,
			leave: plan.Options{Drain: []spec.Address{"host.h1"}}},
		"evacuation": {hosts: [][]int{{2, 2}, {12}, nil}, policy: spec.SoftAntiAffinity, warns: true,
			leave: plan.Options{Lose: []spec.Address{"host.h1"}}},
	} {
		w, s := filledFleet(t, tc.hosts...)
		first := 0
		if !tc.leave.IsWhatIf() {
			first, s = len(s.Instances), withNew(s, 2, 2)
		}
		for _, multiplier := range []float64{0, 1, placement.DecisiveMultiplier} {
			p := w.plan(edit(s, func(s *spec.Spec) {
				s.Groups = []spec.ServerGroup{{Address: "server_group.g", Name: "g", Policy: tc.policy}}
				s.Instances[first].Group, s.Instances[first+1].Group = "server_group.g", "server_group.g"
				s.Scheduler.Multipliers = map[string]float64{
					"ram": 10, "soft_affinity": multiplier, "soft_anti_affinity": multiplier,
				}
			}), tc.leave)
			warns := slices.ContainsFunc(p.Warnings, func(m plan.Message) bool { return m.Code == plan.CodeSoftGroup })
			if warns != (tc.warns && multiplier == 1) || len(p.Unplaced) > 0 {
				t.Errorf("%s at %g: %s", name, multiplier, messagesOf(p))
			}
		}
	}
}
