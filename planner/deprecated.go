package planner

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// ActAnew is the former name of [ActRebuildElsewhere].
//
// Deprecated: Use [ActRebuildElsewhere].
const ActAnew = ActRebuildElsewhere

// ActTakeBack is the former name of [ActRevertRebuild].
//
// Deprecated: Use [ActRevertRebuild].
const ActTakeBack = ActRevertRebuild

// ActReplicate is the former name of [ActCopyShelvedImages].
//
// Deprecated: Use [ActCopyShelvedImages].
const ActReplicate = ActCopyShelvedImages

// Waste is the former name of [TrashItem].
//
// Deprecated: Use [TrashItem].
type Waste = TrashItem

// Emptying is the former name of [PurgeRequest].
//
// Deprecated: Use [PurgeRequest].
type Emptying = PurgeRequest

// Emptied is the former name of [PurgeResult].
//
// Deprecated: Use [PurgeResult].
type Emptied = PurgeResult

// GivenUp is the former name of [LeftByAbandonedMigration].
//
// Deprecated: Use [LeftByAbandonedMigration].
func GivenUp(st state.State, in *state.Instance, at spec.Address, generation uint64) bool {
	return LeftByAbandonedMigration(st, in, at, generation)
}

// BroughtLate is the former name of [MigratedLate].
//
// Deprecated: Use [MigratedLate].
func BroughtLate(st state.State, in *state.Instance, at spec.Address, generation uint64) bool {
	return MigratedLate(st, in, at, generation)
}

// GivenUpTo is the former name of [AbandonedDestinations].
//
// Deprecated: Use [AbandonedDestinations].
func GivenUpTo(st state.State, in *state.Instance) []spec.Address {
	return AbandonedDestinations(st, in)
}

// Strangers is the former name of [ForeignDomains].
//
// Deprecated: Use [ForeignDomains].
func Strangers(st state.State, seen *HostObservation) []string {
	return ForeignDomains(st, seen)
}

// SomethingLeft is the former name of [CheckNotEmpty].
//
// Deprecated: Use [CheckNotEmpty].
func SomethingLeft(st state.State, s *spec.Spec) error {
	return CheckNotEmpty(st, s)
}
