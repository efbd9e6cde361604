package planner

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// The functions in this file compare observations with the record. Controllers use them to judge hosts and domains
// exactly as Compute does.

// Behind reports whether the record is an old copy. It returns the hosts, in no order, that were claimed in a later
// epoch than any in the record, and the latest such epoch. An epoch is committed before its first claim is written
// (state.BeginEpoch), so an intact record knows every epoch that its hosts have seen.
func Behind(st state.State, obs *observed.Fleet) (hosts []spec.Address, epoch uint64) {
	return fleet.HostsAhead(st, obs)
}

// Unread reports whether the contents of a host are unknown: it has not been read since the record was restored or
// rebuilt, and it does not answer now or has guests that the record lacks. A restored record may lack hosts too, so
// any host that it does not know counts as not read.
func Unread(st state.State, address spec.Address, seen *observed.Host) bool {
	return fleet.IsUnread(st, address, seen)
}

// Replaced reports whether a host answers as another machine than the one on which its instances are recorded. The
// guests may still be running on the old machine. Nothing is decided about them, and nothing is recorded of the new
// machine, until a takeover declares the old one gone.
func Replaced(st state.State, address spec.Address, seen state.Inventory) bool {
	return fleet.IsReplaced(st, address, seen)
}

// WrittenOff reports whether work may continue without a host that does not answer: it is fenced,
// `takeover -host-gone` named it, or the record released it.
func WrittenOff(st state.State, address spec.Address) bool { return fleet.IsWrittenOff(st, address) }

// ForeignDomains returns the names of the domains on a host that do not carry this cluster's stamp. A drain does not
// move them. Names with unprintable characters are quoted.
func ForeignDomains(st state.State, seen *observed.Host) []string {
	return fleet.ForeignDomains(st, seen)
}

// Difference lists how the definition of a domain differs from its recorded instance, one clause each. Facts that the
// observation lacks are not compared.
func Difference(d *observed.Domain, have *state.Instance) []string {
	return append(fleet.DefinitionDrift(d, have), fleet.EditDrift(d, have)...)
}

// Misplugged lists the NICs of a domain that are not plugged in where their networks specify, one clause each.
func Misplugged(d *observed.Domain, in *state.Instance, networks map[spec.Address]*spec.Network, h *spec.Host) []string {
	return fleet.PlugDrift(d, in, networks, h)
}

// AbandonedDestinations lists the destinations of the abandoned migrations from an instance's current host. A
// migration whose answer was lost may still bring the guest there.
func AbandonedDestinations(st state.State, in *state.Instance) []spec.Address {
	return fleet.AbandonedDestinations(st, in)
}

// LeftByAbandonedMigration reports whether a domain on the host at was left there by an abandoned migration of the
// instance: it has the generation that the migration would have given it.
func LeftByAbandonedMigration(st state.State, in *state.Instance, at spec.Address, generation uint64) bool {
	return fleet.LeftByAbandonedMigration(st, in, at, generation)
}

// MigratedLate reports whether a guest reached the host at through an abandoned migration that took effect after all.
// It then has the generation which that migration gave it, even if the recorded one was raised since. A guest that was
// moved by hand keeps its own generation. The two cases look alike only if the instance was redefined exactly once
// since the migration began.
func MigratedLate(st state.State, in *state.Instance, at spec.Address, generation uint64) bool {
	return fleet.MigratedLate(st, in, at, generation)
}
