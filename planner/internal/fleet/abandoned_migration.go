package fleet

import (
	"iter"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// LeftByAbandonedMigration reports whether a domain on a host has the generation that an abandoned migration to that
// host would have given it.
func LeftByAbandonedMigration(st state.State, in *state.Instance, at spec.Address, generation uint64) bool {
	if at == in.Host || generation != in.Generation+1 || st.Busy(in.Address) != nil {
		return false
	}
	return slices.Contains(AbandonedDestinations(st, in), at)
}

// AbandonedDestinations lists the destinations of the abandoned migrations from the instance's current host.
func AbandonedDestinations(st state.State, in *state.Instance) []spec.Address {
	var hosts []spec.Address
	for _, to := range abandonedMigrations(st, in) {
		if !slices.Contains(hosts, to) {
			hosts = append(hosts, to)
		}
	}
	return hosts
}

// MigratedLate reports whether a guest reached a host through an abandoned migration that took effect after all.
func MigratedLate(st state.State, in *state.Instance, at spec.Address, generation uint64) bool {
	for op, to := range abandonedMigrations(st, in) {
		if to == at && generation+generationsSince(st, op) == in.Generation+1 {
			return true
		}
	}
	return false
}

// abandonedMigrations yields the migrations that started from the instance's current host, once for each destination
// that was abandoned. A successful migration abandoned the hosts that it tried first.
func abandonedMigrations(st state.State, in *state.Instance) iter.Seq2[*state.Operation, spec.Address] {
	return func(yield func(*state.Operation, spec.Address) bool) {
		for _, op := range st.EndedMigrations(in.Address) {
			if op.Started.IsZero() || op.From != in.Host {
				continue
			}
			to := slices.Clone(op.Tried)
			if !op.Moved() {
				to = append(to, op.To)
			}
			for _, a := range to {
				if a != in.Host && !yield(op, a) {
					return
				}
			}
		}
	}
}

// generationsSince counts how often the generation of an instance was raised since a migration of it began. Operations
// on one instance run in the order in which they were approved.
func generationsSince(st state.State, migration *state.Operation) uint64 {
	var n uint64
	for _, op := range st.Operations.All() {
		if op.Instance != migration.Instance || op.Started.IsZero() {
			continue
		}
		order := state.CompareIDs(op.ID, migration.ID)
		if order > 0 && op.Action.Redefines() || order >= 0 && op.Moved() {
			n++
		}
	}
	return n
}
