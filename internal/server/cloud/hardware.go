package cloud

import (
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// As in Nova, extra specs and image properties are checked one by one when they are set, and together when a server
// gets them.

// checkNeeds takes the results of Desired.NeedsOf, and refuses hardware that no host could give.
func checkNeeds(_ *hardware.Needs, err error) error {
	if err != nil {
		return Errorf(Invalid, "Invalid request for hardware: %s.", err)
	}
	return nil
}

// checkLaunchHardware checks a new server's flavor against its image, or against that of its boot volume.
func (v *View) checkLaunchHardware(l *Launch, in *spec.Instance) error {
	var properties map[string]string
	if boot := l.boot(); boot != nil {
		if c, err := v.contentOfAttachment(boot); err == nil && c.image != nil {
			properties = c.image.Properties
		}
	} else if image, err := v.bootImage(l.Image); err == nil {
		properties = image.Block.Properties
	}
	return checkNeeds(v.State.Desired.NeedsOf(in, properties))
}

// checkRebuildHardware refuses an image that asks for other hardware than the server's old one.
func (v *View) checkRebuildHardware(s *Server, in *spec.Instance, image *spec.Image) error {
	desired := v.State.Desired
	after, err := desired.NeedsOf(in, image.Properties)
	if err == nil && s.Have != nil && !desired.RebuildKeeps(in, s.Have, after) {
		return Errorf(Invalid, "A rebuild can't change a server's NUMA topology, as image %s would.", image.Name)
	}
	return checkNeeds(after, err)
}
