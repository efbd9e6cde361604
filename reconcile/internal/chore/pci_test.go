package chore_test

import (
	"context"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/internal/chore"
	"github.com/novaplan/novaplan/reconcile/internal/reach"
	"github.com/novaplan/novaplan/spec"
)

// countingRecord is a fixed record that counts the commands proposed to it.
type countingRecord struct {
	reach.Record
	st       state.State
	proposed int
}

func (r *countingRecord) State() state.State { return r.st }

func (r *countingRecord) ProposeAll(_ context.Context, commands ...state.Command) ([]state.Result, error) {
	r.proposed += len(commands)
	return make([]state.Result, len(commands)), nil
}

func TestOnlyUnknownAddressesOfTheGuestsOwnDomainAreNoted(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(*state.Instance, *observed.Domain)
		want int
	}{
		"unknown":         {func(*state.Instance, *observed.Domain) {}, 1},
		"known":           {func(in *state.Instance, d *observed.Domain) { in.PCI = d.PCI }, 0},
		"no devices":      {func(_ *state.Instance, d *observed.Domain) { d.PCI = nil }, 0},
		"another host":    {func(in *state.Instance, _ *observed.Domain) { in.Host = "host.b" }, 0},
		"another guest":   {func(_ *state.Instance, d *observed.Domain) { d.UUID = "other" }, 0},
		"another cluster": {func(_ *state.Instance, d *observed.Domain) { d.Cluster = "other" }, 0},
	} {
		in := &state.Instance{Address: "instance.web", UUID: "web", Host: "host.a"}
		d := observed.Domain{Address: in.Address, UUID: in.UUID, Cluster: "ours"}
		d.PCI = map[string]string{"vda": "04:00.0"}
		c.edit(in, &d)
		rec := &countingRecord{st: state.State{ClusterID: "ours", Level: state.Level}}
		rec.st.Instances = rec.st.Instances.With(string(in.Address), in)
		seen := &observed.Fleet{Hosts: map[spec.Address]*observed.Host{
			"host.a": {Domains: []observed.Domain{d}},
		}}
		keeper := chore.Keeper{Fleet: &reach.Fleet{Record: rec}}
		if err := keeper.NotePCI(t.Context(), seen); err != nil || rec.proposed != c.want {
			t.Errorf("%s: %d commands, %v; want %d", name, rec.proposed, err, c.want)
		}
	}
}
