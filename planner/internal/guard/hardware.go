package guard

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// CheckNeeds returns the hardware that a block asks for, and whether it can be given. have is nil for a new instance.
func CheckNeeds(
	given *input.Given, out *draft.Draft, want *spec.Instance, have *state.Instance,
) (*hardware.Needs, bool) {
	needs, err := given.NeedsOf(want, have)
	if err != nil {
		out.Fail(plan.Message{Code: plan.CodeHardware, Address: want.Address, Source: want.Source,
			Summary: fmt.Sprintf("%s can't have the hardware that its flavor and its image ask for: %v",
				want.Address, err)})
		return nil, false
	}
	return needs, needs == nil || have != nil && have.DeviceObstacle() != nil || !RefuseSuspend(out, want, needs)
}

// RefuseSuspend refuses state = "suspended" for a guest with PCI devices, and reports whether it did.
func RefuseSuspend(out *draft.Draft, want *spec.Instance, needs *hardware.Needs) bool {
	if want.State != spec.Suspended || !needs.HasDevices() {
		return false
	}
	out.Fail(plan.Message{Code: plan.CodeHardware, Address: want.Address, Source: want.Source,
		Summary: fmt.Sprintf("%s can't be suspended: the state of a passed-through PCI device can't be saved",
			want.Address),
		Detail: []string{`Use state = "paused", "stopped" or "shelved".`}})
	return true
}
