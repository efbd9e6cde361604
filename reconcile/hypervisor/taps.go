package hypervisor

import "context"

// Tap is the device of its host through which a NIC of an active domain reaches a Linux bridge, or is a macvtap.
type Tap struct {
	MAC    string `json:"mac"`
	Device string `json:"device"`
	Bridge string `json:"bridge,omitempty"` // "" for a macvtap
}

// TapChecker is implemented by hosts that can tell whether taps lead anywhere. libvirt connects a tap once, and doesn't
// notice that its bridge or device was deleted, even if that is made again.
type TapChecker interface {
	// FindLooseTaps returns those of taps that are in no bridge, and the macvtaps that are gone.
	FindLooseTaps(ctx context.Context, taps []Tap) ([]Tap, error)
}
