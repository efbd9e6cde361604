package survey

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/plan"
)

// ownPoolPrefix begins the names of the pools that the libvirt driver defines.
const ownPoolPrefix = "np-"

// warnIdlePools reports the pools of a host that are not ready for use. It skips our own inactive pools, because a host
// never starts those by itself.
func warnIdlePools(out *draft.Draft, h *fleet.Host) {
	for _, path := range h.Observed.Unlistable {
		out.Warn(plan.Message{
			Code: plan.CodePoolCrowded, Address: h.Address(), Source: h.Spec.Source,
			Summary: fmt.Sprintf("pool %s of %s has more than the 16,384 files that libvirt can list", path, h.Name()),
			Detail: []string{
				"Instances can be created there, but not evacuated. Volumes, snapshots and deleting trash are refused.",
				"Remove files that aren't novaplan's, or put new instances into another pool.",
			},
		})
	}
	for i := range h.Observed.Idle {
		p := &h.Observed.Idle[i]
		if p.Why == "" && strings.HasPrefix(p.Name, ownPoolPrefix) {
			continue
		}
		m := plan.Message{
			Code: plan.CodePoolIdle, Address: h.Address(), Source: h.Spec.Source,
			Summary: fmt.Sprintf("pool %s of %s %s", p.Path, h.Name(), p.Clause()),
		}
		switch {
		case p.Cure != "":
			m.Detail = []string{"Nothing is put there. To mend it, " + p.Cure}
		case p.Why == "":
			m.Detail = []string{"Its storage is there: it is started when something needs it."}
		default:
			m.Detail = []string{
				"Nothing is put there, so that no disk is written to an empty mount point.",
				"Once the storage is mounted, or if it needs no mount: " + p.Fix(h.Spec.URI),
			}
			if p.Lost {
				m.Detail[1] = "Mount it on the host; nothing else is needed."
			}
		}
		out.Warn(m)
	}
}
