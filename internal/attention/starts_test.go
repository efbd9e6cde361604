package attention

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

func TestStartObstaclesAreListed(t *testing.T) {
	certain := state.Obstacle{Prevents: state.CanStartAgain, Subject: "tpm"}
	doubt := state.Obstacle{Prevents: state.CanStartAfterReboot, Subject: "tpm", Maybe: true}
	for name, c := range map[string]struct {
		obstacle state.Obstacle
		ignored  []string
		seen     *observed.Inspection
		want     string
	}{
		"certain":          {certain, nil, nil, warning},
		"doubt":            {doubt, []string{"vdb"}, nil, warning},
		"certain, ignored": {certain, []string{"tpm"}, nil, info},
		"doubt, ignored":   {doubt, []string{"tpm"}, nil, ""},
		"seen mended":      {certain, nil, &observed.Inspection{}, ""},
		"not inspected":    {certain, nil, &observed.Inspection{Error: "it hangs"}, warning},
		"only to moves":    {state.Obstacle{Prevents: state.CanMove}, nil, nil, ""},
	} {
		in := &state.Instance{Address: "instance.a", Host: "host.h", UUID: "u",
			Found: &state.Found{Obstacles: []state.Obstacle{c.obstacle}}}
		f := &finder{byKey: map[Key]*Item{}}
		f.State.Desired = &state.Desired{}
		f.State.Desired.Index = spec.NewIndex(&spec.Spec{
			Instances: []spec.Instance{{Address: in.Address, IgnoreObstacles: c.ignored}},
		})
		f.Seen = &observed.Fleet{Hosts: map[spec.Address]*observed.Host{
			in.Host: {Inspected: map[string]*observed.Inspection{in.UUID: c.seen}},
		}}
		got := ""
		if f.addStartObstacles(in); len(f.Items) > 0 {
			got = f.Items[0].Severity
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
