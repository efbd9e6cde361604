package fleet

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// Untied returns a guest as its block has it, if its recorded devices or patch tie it to its host. A dead host can't
// redefine it, so it is defined like that elsewhere. Otherwise Untied returns have itself. want may be nil.
func Untied(have *state.Instance, want *spec.Instance) *state.Instance {
	if want == nil || have.PatchObstacle() == nil {
		return have
	}
	setup := *have.Setup
	setup.Devices = slices.Clone(want.Devices)
	if have.Found == nil {
		setup.Patch = want.XMLPatch
	}
	return have.WithSetup(&setup)
}

// WithWantedCompute returns a lost guest with the vCPUs, memory and hardware of its block's flavor. It returns nil if
// the guest has those already, or can't be resized on its way.
func WithWantedCompute(given *input.Given, inst *Instance) *state.Instance {
	have, want := inst.Have, inst.Want
	if given.Index.Flavors[want.Flavor] == nil || want.Ignores("flavor") ||
		want.Locked != "" || have.Found != nil || have.Kept != nil || !given.State.MayResizeEvacuees() {
		return nil
	}
	needs, err := given.NeedsOf(want, have)
	size := have.Size.WithComputeOf(FlavorSize(given, inst))
	if err != nil || size == have.Size && needs.Equal(have.Assignment.Asked()) {
		return nil
	}
	next := *have
	next.Flavor, next.Size, next.Assignment = want.Flavor, size, nil
	if needs != nil {
		next.Assignment = &hardware.Assignment{Needs: *needs}
	}
	return &next
}
