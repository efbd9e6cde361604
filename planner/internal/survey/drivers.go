package survey

import (
	"fmt"

	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/plan"
)

const driverAdvice = "Its guests keep running. `novaplan doctor` shows the command that mends it."

// refuseFailedDriver reports a host that can't be read although it is on. It must not be taken for one to fence.
func refuseFailedDriver(out *draft.Draft, h *fleet.Host) {
	h.Refusal = "lacks libvirt's " + h.Observed.FailedDriver + " driver"
	out.Warn(plan.Message{Code: plan.CodeHostUnreachable, Address: h.Address(), Source: h.Spec.Source,
		Summary: fmt.Sprintf("%s is on, but %s", h.Name(), h.Observed.Error), Detail: []string{driverAdvice}})
}

func refuseMissingStorage(out *draft.Draft, h *fleet.Host) {
	h.Refusal = "lacks libvirt's storage driver"
	out.Warn(plan.Message{Code: plan.CodeHostVerdict, Address: h.Address(), Source: h.Spec.Source,
		Summary: fmt.Sprintf("nothing is placed on %s: it %s", h.Name(), h.Refusal), Detail: []string{driverAdvice}})
}
