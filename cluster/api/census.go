package api

import (
	"iter"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// Census tells of hosts and instances in the words and figures of the status, from a look that was taken before. It is
// for metrics, which are asked for too often to look at hosts or to build a whole status each time.
type Census struct{ view *fleetView }

// NewCensus joins the record with what was seen of its hosts.
func NewCensus(st state.State, seen *planner.Observed) Census {
	return Census{newFleetView(st, inForce(st), seen)}
}

// Hosts yields the hosts of the spec in force.
func (c Census) Hosts() iter.Seq[wire.Host] {
	return func(yield func(wire.Host) bool) {
		hosts := c.view.desired.Spec.Hosts
		for i := range hosts {
			if !yield(c.view.host(&hosts[i])) {
				return
			}
		}
	}
}

// Instances yields the instances of the record, then those that only the spec in force has. Only Address, UUID,
// HostName, Flavor, State and Wanted are filled in.
func (c Census) Instances() iter.Seq[wire.Instance] {
	return func(yield func(wire.Instance) bool) {
		v := c.view
		for _, have := range v.st.Instances.All() {
			in := wire.Instance{
				Address: string(have.Address), UUID: have.UUID, HostName: v.hostName(have.Host),
				Flavor: string(have.Flavor), State: v.power(have), Wanted: "absent",
			}
			if want := v.desired.Index.Instances[have.Address]; want != nil {
				in.Wanted = string(want.State)
			}
			if !yield(in) {
				return
			}
		}
		for i := range v.desired.Spec.Instances {
			want := &v.desired.Spec.Instances[i]
			if _, placed := v.st.Instances.Get(string(want.Address)); !placed && !yield(c.unplaced(want)) {
				return
			}
		}
	}
}

func (c Census) unplaced(want *spec.Instance) wire.Instance {
	in := wire.Instance{
		Address: string(want.Address), Flavor: string(want.Flavor), State: "absent", Wanted: string(want.State),
	}
	if s, ok := c.view.st.Shelved.Get(in.Address); ok {
		in.UUID, in.State = s.Instance.UUID, string(spec.Shelved)
	}
	return in
}
