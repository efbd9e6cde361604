package placement

import (
	"fmt"

	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// CPUNeeds is what a flavor's choice of processor asks of a host.
type CPUNeeds struct {
	Wanted  spec.CPUChoice // from the guest's next start
	Running spec.CPUChoice // with which a guest that moves live was started
	// Processor is the Host.CPU of such a guest's host, if that is passed through or the flavor has been edited since.
	// Hosts are asked only about the choices of flavors, so only an equal one may be known to do.
	Processor string

	HT       observed.HT // of a guest that moves live
	Emulated bool        // that guest is; set only with HT
}

// MissingCPU describes why the host can't give a guest its processor, or returns "".
func (h *Host) MissingCPU(needs CPUNeeds) string {
	if needs == (CPUNeeds{}) {
		return ""
	}
	switch _, isKnown := h.LacksCPU[string(needs.Running)]; {
	case needs.Wanted != "" && h.LacksCPU[string(needs.Wanted)] != "":
		return fmt.Sprintf("wants the CPU %q, the host lacks %s", needs.Wanted, h.LacksCPU[string(needs.Wanted)])
	case needs.Running != "" && h.LacksCPU[string(needs.Running)] != "":
		return fmt.Sprintf("still runs with the CPU %q, the host lacks %s; use novaplan migrate -cold",
			needs.Running, h.LacksCPU[string(needs.Running)])
	case h.refusesHT(needs) != "":
		return h.refusesHT(needs) + "; use novaplan migrate -cold"
	case needs.Processor == "", needs.Processor == h.CPU:
	case needs.Running.IsPassthrough():
		return "runs with host-passthrough, the host has another processor; use novaplan migrate -cold"
	case !isKnown:
		return fmt.Sprintf("still runs with the CPU %q, the host has another processor; use novaplan migrate -cold",
			needs.Running)
	}
	return ""
}
