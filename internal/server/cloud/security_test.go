package cloud

import (
	"testing"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// A deleted server's object may outlast it for a moment. A client that has waited for the server to go then deletes its
// groups.
func TestServerThatIsGoneIsNoMemberOfItsGroups(t *testing.T) {
	const server, group = "p/instance.web", "p/security_group.web"
	block := state.Block{Instance: &spec.Instance{Address: server, SecurityGroups: []spec.Address{group}}}
	for name, c := range map[string]struct{ isDeleted, isOnHost, isMember bool }{
		"failed to build": {false, false, true},
		"being deleted":   {true, true, true},
		"gone":            {true, false, false},
	} {
		st := state.State{ClusterID: uuid.NewString(), Desired: state.NewDesired(&spec.Spec{})}
		st.Objects = st.Objects.With(server, &state.Object{Address: server, Block: block, Dormant: true, Deleted: c.isDeleted})
		if c.isOnHost {
			st.Instances = st.Instances.With(server, &state.Instance{Address: server})
		}
		if members := (&View{State: st, Tenant: "p"}).membersOf(group); len(members) > 0 != c.isMember {
			t.Errorf("%s: the group has %d members", name, len(members))
		}
	}
}

func TestOnlyNewProjectsStartWithTheDefaultGroup(t *testing.T) {
	st := state.State{ClusterID: uuid.NewString(), Level: state.Level, Desired: state.NewDesired(&spec.Spec{})}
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
