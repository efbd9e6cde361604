package specdir

import (
	"testing"

	"github.com/novaplan/novaplan/planner/plan"
)

func TestForgottenVariableReachesBusyGuests(t *testing.T) {
	for action, want := range map[plan.ChangeAction]bool{
		plan.ActTerminate: true, plan.ActStop: true, plan.ActUpdate: false,
	} {
		p := Outline(&plan.Plan{
			Changes:  []plan.Change{{Address: "instance.web[1]", Action: plan.ActContinue}},
			Warnings: []plan.Message{{Address: "instance.web[1]", Code: plan.DeferredCode(action)}},
		})
		addresses, harms := findAffected(p, map[string]bool{"instance.web": true})
		if len(addresses) != 1 || harms != want {
			t.Errorf("%s: %v are affected, and harmed: %t", action, addresses, harms)
		}
	}
}
