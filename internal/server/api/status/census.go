package status

import (
	"iter"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// Census lists hosts and instances as the status does, but from an earlier observation. It serves metrics, which are
// scraped too often to observe the hosts or build a whole status each time.
type Census struct{ view *fleetView }

// NewCensus joins the record with an observation of its hosts.
func NewCensus(st state.State, seen *observed.Fleet) Census {
	return Census{newFleetView(st, convert.SpecInForce(st), seen)}
}

// Hosts yields the hosts of the applied spec.
func (c Census) Hosts() iter.Seq[wire.Host] {
	return func(yield func(wire.Host) bool) {
		hosts := c.view.desired.Spec.Hosts
		for i := range hosts {
			if !yield(c.view.describeHost(&hosts[i])) {
				return
			}
		}
	}
}

// Instances yields the instances of the record, then those that only the applied spec has. Only Address, UUID,
// HostName, Flavor, State and Wanted are filled in.
func (c Census) Instances() iter.Seq[wire.Instance] {
	return func(yield func(wire.Instance) bool) {
		v := c.view
		for _, have := range v.st.Instances.All() {
			in := wire.Instance{
				Address: string(have.Address), UUID: have.UUID, HostName: v.hostName(have.Host),
				Flavor: string(have.Flavor), State: v.observedState(have), Wanted: "absent",
			}
			if want := v.desired.Index.Instances[have.Address]; want != nil {
				in.Wanted = string(have.WantedPower(want))
			}
			if !yield(in) {
				return
			}
		}
		for i := range v.desired.Spec.Instances {
			want := &v.desired.Spec.Instances[i]
			if _, placed := v.st.Instances.Get(string(want.Address)); !placed && !yield(c.describeUnplaced(want)) {
				return
			}
		}
		v.failedServers()(yield)
	}
}

func (c Census) describeUnplaced(want *spec.Instance) wire.Instance {
	in := wire.Instance{
		Address: string(want.Address), Flavor: string(want.Flavor), State: "absent", Wanted: string(want.State),
	}
	if s, ok := c.view.st.Shelved.Get(in.Address); ok {
		in.UUID, in.State = s.Instance.UUID, string(spec.Shelved)
	}
	return in
}
