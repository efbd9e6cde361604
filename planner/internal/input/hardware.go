package input

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// keepsHardware reports whether an instance is a client's server that isn't being resized. As in Nova, edits of extra
// specs and properties don't reach it: nobody would have approved its restart.
func (g *Given) keepsHardware(want *spec.Instance, have *state.Instance) bool {
	f := g.Index.Flavors[want.Flavor]
	return f != nil && have.Flavor == want.Flavor && g.ObjectOf(want.Address) != nil && have.IsSizeOf(have.Nominal(), f)
}

// NeedsOf returns the hardware that a block asks for. have is nil for a new instance.
func (g *Given) NeedsOf(want *spec.Instance, have *state.Instance) (*hardware.Needs, error) {
	if have != nil {
		needs, err := g.Desired.NeedsOfExisting(want, have)
		if had := have.Assignment.Asked(); (err != nil || !needs.Equal(had)) && g.keepsHardware(want, have) {
			return had, nil
		}
		return needs, err
	}
	var inherited map[string]string
	if image := g.ImageOf(want); image != nil {
		inherited = image.Properties
	}
	return g.Desired.NeedsOf(want, inherited)
}
