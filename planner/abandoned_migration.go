package planner

import (
	"iter"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// GivenUp reports whether a definition on a host was left there by an abandoned migration of the instance: it has the
// generation that the migration would have given it.
func GivenUp(st state.State, in *state.Instance, at spec.Address, generation uint64) bool {
	if at == in.Host || generation != in.Generation+1 || st.Busy(in.Address) != nil {
		return false
	}
	return slices.Contains(GivenUpTo(st, in), at)
}

// GivenUpTo lists the hosts to which migrations of the instance were begun from where it is now, and abandoned. One
// whose answer was lost may still bring it there.
func GivenUpTo(st state.State, in *state.Instance) []spec.Address {
	var hosts []spec.Address
	for _, to := range givenUp(st, in) {
		if !slices.Contains(hosts, to) {
			hosts = append(hosts, to)
		}
	}
	return hosts
}

// BroughtLate reports whether a guest came to a host by an abandoned migration that took effect after all: it has the
// generation which that one gave, though the record's may have been raised since. A guest that somebody moved by hand
// kept its own, which is another one, unless the instance was redefined exactly once since the migration began: then
// the two can't be told apart.
func BroughtLate(st state.State, in *state.Instance, at spec.Address, generation uint64) bool {
	for op, to := range givenUp(st, in) {
		if to == at && generation+raisedSince(st, op) == in.Generation+1 {
			return true
		}
	}
	return false
}

// givenUp yields the migrations that were begun from where the instance is now, with each host at which they were
// abandoned. One that succeeded was abandoned at the hosts that it was tried on before.
func givenUp(st state.State, in *state.Instance) iter.Seq2[*state.Operation, spec.Address] {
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

// raisedSince counts how often the generation of an instance was raised since a migration of it began. Operations on
// one instance run in the order in which they were approved.
func raisedSince(st state.State, migration *state.Operation) uint64 {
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
