package survey

import (
	"slices"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

func TestTheGuessOfARowChangesNoAnswer(t *testing.T) {
	var st state.State
	for a, uuid := range map[spec.Address]string{
		"instance.a": "once", "instance.b": "shared", "instance.c": "missing",
		"instance.d": "shared", "instance.e": "twice",
	} {
		st.Instances = st.Instances.With(string(a), &state.Instance{Address: a, UUID: uuid})
	}
	hostWith := func(domains ...observed.Domain) *fleet.Host {
		return &fleet.Host{Reachable: true, Observed: &observed.Host{Domains: domains}}
	}
	hosts := &fleet.Hosts{All: []*fleet.Host{
		hostWith(observed.Domain{UUID: "twice", Name: "1"}, observed.Domain{UUID: "once", Name: "2"}),
		hostWith(observed.Domain{UUID: "twice", Name: "3"}, observed.Domain{UUID: "shared", Name: "4"}),
	}}
	want := map[string][]string{"once": {"2"}, "shared": {"4"}, "twice": {"1", "3"}}

	given := input.New(st, nil, time.Time{}, plan.Options{})
	l := Domains(given, hosts, draft.New(given))
	for _, in := range st.Instances.All() {
		for guess := range st.Instances.Len() + 1 {
			var got []string
			for _, s := range l.domainsOf(in, guess) {
				got = append(got, s.domain.Name)
			}
			if !slices.Equal(got, want[in.UUID]) {
				t.Errorf("%s, guessed at %d: domains %v, want %v", in.Address, guess, got, want[in.UUID])
			}
		}
	}
}
