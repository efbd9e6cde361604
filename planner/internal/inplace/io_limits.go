package inplace

import (
	"fmt"
	"strconv"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// futureFlavor returns the flavor that an instance has after this plan, or nil if it keeps what it has from an
// earlier one. noteResize must have run.
func (u *Updater) futureFlavor(inst *fleet.Instance) *spec.Flavor {
	flavor := u.given.Index.Flavors[inst.Want.Flavor]
	switch {
	case flavor == nil || inst.Want.Ignores("flavor"):
		return nil
	case inst.Have.Flavor != inst.Want.Flavor && inst.Resize == nil && len(u.sizeChanges(inst)) > 0:
		return u.given.Index.Flavors[inst.Have.Flavor] // The resize is refused, or was reverted.
	}
	return flavor
}

// wantedLimits returns the limits that an instance has with its futureFlavor.
func (u *Updater) wantedLimits(inst *fleet.Instance, flavor *spec.Flavor) (spec.IOLimits, spec.Tuning) {
	switch {
	case flavor == nil:
	case inst.Have.Found == nil:
		return flavor.IOLimits(), flavor.Tuning()
	case !flavor.IOLimits().IsZero():
		u.draft.Warn(plan.Message{Code: plan.CodeAdopted, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("%s is adopted, so the I/O limits of %s don't apply", inst.Address(), flavor.Address),
			Detail:  []string{"Its disks are as they were found. Add <iotune> to them with xml_patch, or with virsh."}})
	case !flavor.HasSameSetup(&spec.Flavor{}):
		u.draft.Warn(plan.Message{Code: plan.CodeAdopted, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("%s is adopted, so it gets no limits, TPM or Secure Boot from %s",
				inst.Address(), flavor.Address),
			Detail: []string{"Its hardware is as it was found. Change it with xml_patch, or with virsh."}})
	}
	have := inst.Have.Setup.OrNone()
	return have.IO, have.Tuning
}

// limitChanges lists the differences in limits and boot security.
func limitChanges(have, want *state.Setup) []plan.AttributeChange {
	if have.IO == want.IO && have.Tuning == want.Tuning && have.Security == want.Security {
		return nil
	}
	describe := func(s *state.Setup) map[string]string {
		set := spec.LimitSpecs(s.IO, s.Tuning)
		set["tpm"] = s.Security.TPM.String()
		if s.Security.SecureBoot {
			set["os:secure_boot"] = "required"
		}
		return set
	}
	return ownPropertyChanges(describe(have), describe(want))
}

// volumeLimitChanges lists the differences in the limits of the volumes that stay or come.
func volumeLimitChanges(have, want *state.Setup) (diffs []plan.AttributeChange) {
	for _, v := range want.VolumeIO {
		describe := func(l spec.IOLimits) map[string]string {
			set := map[string]string{}
			for name, limit := range l.All {
				if limit > 0 {
					set[string(v.Volume.Local())+" "+name] = strconv.FormatInt(limit, 10)
				}
			}
			return set
		}
		had, _ := have.LimitsOf(v.Volume)
		diffs = append(diffs, ownPropertyChanges(describe(had), describe(v.IO))...)
	}
	return diffs
}
