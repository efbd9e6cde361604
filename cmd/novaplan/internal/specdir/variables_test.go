package specdir

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/planner/plan"
)

func TestForgottenVariableReachesBusyGuests(t *testing.T) {
	for action, want := range map[plan.ChangeAction]bool{
		plan.ActTerminate: true, plan.ActStop: true, plan.ActUpdate: false,
	} {
		p := &wire.Plan{
			Changes:  []wire.Change{{Address: "instance.web[1]", Action: string(plan.ActContinue)}},
			Warnings: []wire.Message{{Address: "instance.web[1]", Code: plan.DeferredCode(action)}},
		}
		if addresses, harms := findAffected(p, map[string]bool{"instance.web": true}); len(addresses) != 1 || harms != want {
			t.Errorf("%s: %v are affected, and harmed: %t", action, addresses, harms)
		}
	}
}
