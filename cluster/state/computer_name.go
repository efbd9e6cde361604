package state

import (
	"cmp"

	"github.com/novaplan/novaplan/spec"
)

// Hostname returns the host name that the guest is told.
func (in *Instance) Hostname() string { return cmp.Or(in.ComputerName, spec.ValidGuestName(in.Name)) }

// NewComputerName returns the Instance.ComputerName of a Windows guest that gets its name now. Only a name that comes
// from its address is replaced, and only if Windows would cut it.
func (in *Instance) NewComputerName() string {
	short := spec.ComputerName(in.Name)
	if short == in.Name || in.Name != spec.GuestName(in.Address.DefaultName()) {
		return ""
	}
	return short
}
