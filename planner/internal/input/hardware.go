package input

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// NeedsOf returns the hardware that a block asks for. have is nil for a new instance.
func (g *Given) NeedsOf(want *spec.Instance, have *state.Instance) (*hardware.Needs, error) {
	if have != nil {
		return g.Desired.NeedsOfExisting(want, have)
	}
	var inherited map[string]string
	if image := g.ImageOf(want); image != nil {
		inherited = image.Properties
	}
	return g.Desired.NeedsOf(want, inherited)
}
