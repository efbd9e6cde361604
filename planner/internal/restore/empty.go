package restore

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// hasEmptyDisks reports whether the record shows that nothing was written to the disks of a guest: it was created
// stopped and blank together with its volumes, has nothing to boot from, and nothing was done with it since.
func hasEmptyDisks(st state.State, in *state.Instance) bool {
	setup := in.Setup.OrNone()
	if !in.Stopped || in.Image != "" || in.Found != nil || len(setup.Drives) > 0 ||
		slices.Contains(setup.Boot, spec.BootNetwork) {
		return false
	}
	create := findOnlyWork(st, func(op *state.Operation) bool { return op.Instance == in.Address })
	return create != nil && create.Action == state.Create &&
		!slices.ContainsFunc(in.AttachedVolumes(), func(d state.Disk) bool {
			made := findEmptyMaking(st, d.Volume.UUID)
			return made == nil || made.Request != create.Request
		})
}

// isEmptyVolume reports whether a volume was made empty, and no guest can have had it since.
func isEmptyVolume(st state.State, v *state.Volume) bool {
	st = st.Unabridged() // An excerpt lacks the operations of the guests that it has left.
	made := findEmptyMaking(st, v.UUID)
	if made == nil || v.Instance != "" {
		return false
	}
	for _, op := range st.Operations.All() {
		// A create can bring the volume along without naming it, and the guest can leave the record without an operation.
		if op.Instance != "" && !writesNoDisk(op) && (!op.Phase.Final() || !op.Ended.Before(made.Ended)) {
			return false
		}
	}
	return true
}

// findEmptyMaking returns the operation that has made a volume empty, unless another has worked on it.
func findEmptyMaking(st state.State, uuid string) *state.Operation {
	op := findOnlyWork(st, func(op *state.Operation) bool { return op.Volume != nil && op.Volume.UUID == uuid })
	if op == nil || op.Action != state.CreateVolume {
		return nil
	}
	return op
}

// findOnlyWork returns the operation that matches, if it is the only one, is of the plain kind, and has succeeded.
// Those that write to no disk don't count.
func findOnlyWork(st state.State, matches func(*state.Operation) bool) (only *state.Operation) {
	for _, op := range st.Operations.All() {
		switch {
		case !matches(op), writesNoDisk(op):
		case only != nil, op.Kind != "", op.Phase != state.Done:
			return nil
		default:
			only = op
		}
	}
	return only
}

func writesNoDisk(op *state.Operation) bool {
	return op.Action == state.PlaceReplica || op.Action == state.SnapshotOrBackup
}
