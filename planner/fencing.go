package planner

import "github.com/novaplan/novaplan/spec"

// FenceRequest is an operator's request to fence a host, or to take it back.
type FenceRequest struct {
	Host spec.Address
	By   string
	// IfSilent refuses to fence a host from which any member gets a sign of life.
	IfSilent bool
	// ByHand means that the operator has switched the host off or on, so no device is used. It implies IfSilent.
	ByHand bool
	// NoAutostart is the operator's word that the host can't start its guests again, so that those with libvirt's
	// autostart may run elsewhere. For a host that is fenced already, the request does nothing else.
	NoAutostart bool
}
