package spec

import "strings"

// Display selects the protocols by which a guest's screen is served.
type Display string

// DisplayVNC serves VNC only, and DisplaySPICE serves SPICE in addition. The zero value leaves the choice to the image.
const (
	DisplayVNC   Display = "vnc"
	DisplaySPICE Display = "spice"
)

// CapabilitySPICE is the host capability that is "true" if the host's QEMU has SPICE and "false" if it doesn't. A host
// that reports neither is assumed to have it.
const CapabilitySPICE = "spice"

// WantsSPICE reports whether a guest whose image has these properties asks for SPICE. A QXL video card implies it,
// because QEMU provides that card only together with SPICE.
func (d Display) WantsSPICE(imageProperties map[string]string) bool {
	return d == DisplaySPICE || d == "" && strings.EqualFold(imageProperties["hw_video_model"], "qxl")
}
