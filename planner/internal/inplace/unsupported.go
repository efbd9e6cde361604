package inplace

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/port"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// refuseUnsupported reports the edits that cannot be applied to an existing instance. The guest stays as it is, and
// every plan repeats the error.
func (u *Updater) refuseUnsupported(inst *fleet.Instance) {
	diffs := nicChanges(inst)
	if len(diffs) > 0 {
		var parts []string
		for _, d := range diffs {
			parts = append(parts, fmt.Sprintf("%s %s -> %s", d.Name, d.Old, d.New))
		}
		summary := strings.Join(parts, ", ")
		if !guard.RefuseLocked(u.draft, inst, inst.Want.Locked, summary) {
			m := plan.Message{Code: plan.CodeUnsupported, Address: inst.Address(), Source: inst.Source(),
				Summary: fmt.Sprintf("%s: %s: changing this is not supported yet", inst.Address(), summary),
				Detail: []string{
					"The guest stays as it was built. Take the change back, list it in lifecycle.ignore_changes,",
					"or remove the instance and add it under another name.",
				}}
			u.draft.Fail(m)
		}
	}
}

func nicChanges(inst *fleet.Instance) []plan.AttributeChange {
	have, want := inst.Have.NICs, port.InRecordedOrder(inst.Want, inst.Have.NICs)
	if inst.Want.Ignores("nic") {
		return nil
	}
	if len(have) != len(want) {
		return []plan.AttributeChange{{Name: "nics", Old: fmt.Sprint(len(have)), New: fmt.Sprint(len(want))}}
	}
	var diffs []plan.AttributeChange
	for i, n := range want {
		was := have[i].Network
		switch {
		case was != n.Network:
			diffs = append(diffs, plan.AttributeChange{
				Name: port.Name(n, i) + " network", Old: was.Short(), New: n.Network.Short(),
			})
		case n.FixedIP != "" && spec.CanonicalIP(n.FixedIP) != spec.CanonicalIP(have[i].IP):
			diffs = append(diffs,
				plan.AttributeChange{Name: port.Name(n, i) + " fixed_ip", Old: have[i].IP, New: n.FixedIP})
		case n.MAC != "" && !strings.EqualFold(n.MAC, have[i].MAC):
			diffs = append(diffs, plan.AttributeChange{Name: port.Name(n, i) + " mac", Old: have[i].MAC, New: n.MAC})
		}
	}
	return diffs
}
