package inplace

import (
	"fmt"

	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// wantedLimits returns the I/O limits of the flavor that an instance has after this plan. noteResize must have run.
func (u *Updater) wantedLimits(inst *fleet.Instance) spec.IOLimits {
	have, flavor := inst.Have.Setup.OrNone().IO, u.given.Index.Flavors[inst.Want.Flavor]
	if flavor == nil || inst.Want.Ignores("flavor") || have.IsZero() && flavor.IOLimits().IsZero() &&
		inst.Have.Flavor == inst.Want.Flavor {
		return have
	}
	if inst.Resize == nil && len(u.sizeChanges(inst)) > 0 { // The resize is refused, or was reverted.
		if flavor = u.given.Index.Flavors[inst.Have.Flavor]; flavor == nil {
			return have
		}
	}
	if inst.Have.Found != nil && !flavor.IOLimits().IsZero() {
		u.draft.Warn(plan.Message{Code: plan.CodeAdopted, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("%s is adopted, so the I/O limits of %s don't apply", inst.Address(), flavor.Address),
			Detail:  []string{"Its disks are as they were found. Add <iotune> to them with xml_patch, or with virsh."}})
		return have
	}
	return flavor.IOLimits()
}

func limitChanges(have, want spec.IOLimits) []plan.AttributeChange {
	if have == want {
		return nil
	}
	describe := func(l spec.IOLimits) map[string]string {
		set := map[string]string{}
		for name, limit := range l.All {
			if limit > 0 {
				set[spec.IOLimitPrefix+name] = fmt.Sprint(limit)
			}
		}
		return set
	}
	return ownPropertyChanges(describe(have), describe(want))
}
