package input

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// lastNeeds is the last result of NeedsOf that depends only on a flavor and an image. Instances come block by block.
type lastNeeds struct {
	flavor, image spec.Address
	needs         *hardware.Needs
	err           error
}

// NeedsOf returns the hardware that a block asks for. have is nil for a new instance. An existing one goes by the image
// that it was built from.
func (g *Given) NeedsOf(want *spec.Instance, have *state.Instance) (*hardware.Needs, error) {
	last := &g.cache.needs
	isPlain := want.Image != "" && len(want.Properties) == 0 &&
		(have == nil || have.Image == want.Image && have.ImageProperties == nil)
	if isPlain && last.flavor == want.Flavor && last.image == want.Image {
		return last.needs, last.err
	}
	var inherited map[string]string
	if have != nil {
		inherited = have.InheritedProperties(g.Index.Images[have.Image])
	} else if image := g.ImageOf(want); image != nil {
		inherited = image.Properties
	}
	needs, err := g.Desired.NeedsOf(want, inherited)
	if isPlain {
		*last = lastNeeds{want.Flavor, want.Image, needs, err}
	}
	return needs, err
}
