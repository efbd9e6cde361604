package convert

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
)

func TestAChangeHasTheNameOfItsOperation(t *testing.T) {
	for want, c := range map[string]struct {
		action plan.ChangeAction
		op     state.Operation
	}{
		"backup":       {plan.ActSnapshotOrBackup, state.Operation{Action: state.SnapshotOrBackup, Kind: state.MakeBackup}},
		"resize":       {plan.ActRestart, state.Operation{Action: state.Resize}},
		"revert":       {plan.ActRevert, state.Operation{Action: state.Migrate, Kind: state.Cold, Reverts: true}},
		"drop-replica": {plan.ActDropReplica, state.Operation{Action: state.PlaceReplica}},
		"delete":       {plan.ActDiscard, state.Operation{Action: state.TendBackups, Kind: state.DiscardBackups}},
		"failover": {
			plan.ActRestoreBackup, state.Operation{Action: state.Migrate, Kind: state.RestoreElsewhere, OntoReplica: true},
		},
	} {
		c.op.ID = "1-1"
		p := FromPlan(&plan.Plan{
			Operations: []state.Operation{c.op, {ID: "1-2", Action: state.CheckReady}},
			Changes: []plan.Change{
				{Action: c.action, Operations: []string{"1-1", "1-2"}}, {Action: plan.ActUpload, Operations: []string{"1-1"}},
			},
		})
		if p.Changes[0].Verb != want || p.Operations[0].Name != want || p.Changes[1].Verb != "" {
			t.Errorf("%s: the change is %q, its operation %q, and its upload %q",
				want, p.Changes[0].Verb, p.Operations[0].Name, p.Changes[1].Verb)
		}
	}
}
