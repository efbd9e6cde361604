package hypervisor

import (
	"context"
	"errors"
)

// Subdriver is one of libvirt's drivers, by libvirt's name for it. Each may be a package and a daemon of its own, and
// so may be missing or fail while the rest of the host works.
type Subdriver string

// The subdrivers.
const (
	SubdriverQEMU      Subdriver = "qemu"
	SubdriverStorage   Subdriver = "storage"
	SubdriverSecret    Subdriver = "secret"    // keeps the claim
	SubdriverNetwork   Subdriver = "network"   // provides libvirt networks
	SubdriverInterface Subdriver = "interface" // lists bridges
	SubdriverNWFilter  Subdriver = "nwfilter"
	SubdriverNodeDev   Subdriver = "nodedev"
)

// SubdriverError means that a host answered, but that the subdriver which serves the call didn't. It accompanies
// ErrUnsupported if the subdriver is missing, and otherwise ErrUnreachable or ErrUnknown.
type SubdriverError struct {
	Subdriver Subdriver
	Missing   bool   // it isn't installed or isn't started; otherwise the connection to its daemon broke
	Detail    string // the host's own words
}

// Error names the subdriver and what is wrong with it.
func (e *SubdriverError) Error() string {
	problem := "is unavailable"
	if e.Missing {
		problem = "is not installed or not started"
	}
	return "libvirt's " + string(e.Subdriver) + " driver " + problem + " (" + e.Detail + ")"
}

// FailedSubdriver returns the subdriver that caused err, or "" if none did.
func FailedSubdriver(err error) Subdriver {
	if e, ok := errors.AsType[*SubdriverError](err); ok {
		return e.Subdriver
	}
	return ""
}

// Modular is implemented by hosts whose subdrivers can be missing.
type Modular interface {
	// CheckSubdriver returns a SubdriverError if the subdriver doesn't answer.
	CheckSubdriver(ctx context.Context, subdriver Subdriver) error
	// SurveyNetworks is Facts.Networks, and also reports what the host can't list or do.
	SurveyNetworks(ctx context.Context) (NetworkSurvey, error)
}

// NetworkSurvey describes a host's networks and devices.
type NetworkSurvey struct {
	Networks        []Network
	UnlistedBridges bool        // the host may have bridges that Networks lacks
	Unavailable     []Subdriver // which of the interface, network and nwfilter subdrivers don't answer
	// Devices names the host's network devices, among which are bridges of Open vSwitch. It is nil if they are unknown.
	Devices []string
	// Links lists the devices with an active libvirt network or a known address.
	Links []Link
	// MTUs holds the MTUs of the devices that tell theirs, by name.
	MTUs map[string]int
}

// CheckSubdriver is Modular.CheckSubdriver for any host.
func CheckSubdriver(ctx context.Context, h Facts, subdriver Subdriver) error {
	if m, ok := As[Modular](h); ok {
		return m.CheckSubdriver(ctx, subdriver)
	}
	return nil
}

// SurveyNetworks is Modular.SurveyNetworks for any host.
func SurveyNetworks(ctx context.Context, h Facts) (NetworkSurvey, error) {
	if m, ok := As[Modular](h); ok {
		return m.SurveyNetworks(ctx)
	}
	networks, err := h.Networks(ctx)
	return NetworkSurvey{Networks: networks}, err
}

// Link is a bridge or device of a host, as libvirt reports it.
type Link struct {
	Device    string
	Network   string   // the libvirt network that uses it, if any
	Addresses []string // the host's own IP addresses there
	// Unfiltered names the technique that keeps libvirt from filtering the network's traffic, if any.
	Unfiltered string
	// HasReservations is set if the network has DHCP entries that novaplan made.
	HasReservations bool
}
