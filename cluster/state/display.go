package state

import "github.com/novaplan/novaplan/spec"

// WantsSPICE reports whether a guest asks for SPICE. An image implies it only from LevelContent on, so that all members
// place and define the guest alike during an upgrade. A record without a level is yet to be created, at the newest one.
func (st State) WantsSPICE(display spec.Display, imageProperties map[string]string) bool {
	if st.Level > 0 && st.Level < LevelContent {
		imageProperties = nil
	}
	return display.WantsSPICE(imageProperties)
}
