package cloud

import (
	"testing"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

func TestOnlyNewProjectsStartWithTheDefaultGroup(t *testing.T) {
	st := state.State{ClusterID: uuid.NewString(), Level: state.LevelTeams, Desired: state.NewDesired(&spec.Spec{})}
	st.Revision, st.Revisions = 1, st.Revisions.With("00000000000000000001", &state.Revision{
		Number: 1, Stack: "old", Tenant: true, API: true,
	})
	for project, want := range map[string]struct{ groups, rules int }{"old": {0, 2}, "new": {1, 4}} {
		v := &View{State: st, Tenant: project}
		groups, err := v.groupsOrDefault(nil)
		if rules := v.RulesOf(v.SecurityGroups()[0]); err != nil || len(groups) != want.groups || len(rules) != want.rules {
			t.Errorf("%s: servers get %v, and the default group has %v: %v", project, groups, rules, err)
		}
	}
}
