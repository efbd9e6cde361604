package inplace

import (
	"fmt"

	"github.com/novaplan/novaplan/planner/compat"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/images"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// wantedSecurity returns the TPM and Secure Boot that an instance has with its futureFlavor. It reports why they are
// not those that it asks for.
func (u *Updater) wantedSecurity(inst *fleet.Instance, flavor *spec.Flavor) spec.BootSecurity {
	have, image := inst.Have.Setup.OrNone().Security, inst.Have.Image
	if inst.Have.Found != nil || inst.Domain == nil {
		return have
	}
	if inst.Rebuilt && !inst.Want.Ignores("image") {
		image = inst.Want.Image
	}
	message := func(code, summary string, detail ...string) plan.Message {
		return plan.Message{Code: code, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("%s %s", inst.Address(), summary), Detail: detail}
	}
	block := u.given.Index.Images[image]
	inherited := inst.Have.InheritedProperties(block)
	if inst.Rebuilt && block != nil {
		inherited = block.Properties
	}
	asked, err := inst.Want.BootSecurity(flavor, inherited)
	if err != nil {
		u.draft.Fail(message(plan.CodeUnsupported, "keeps its hardware: "+err.Error()))
		return have
	}
	if !inst.Rebuilt && inst.Have.StaysWithoutTPM(inst.Want, flavor) {
		asked.TPM = spec.TPM{}
	}
	if flavor == nil { // It keeps what may have come from one.
		asked.SecureBoot = have.SecureBoot
		if !have.TPM.IsZero() && !inst.Want.GivesUpTPM() {
			asked.TPM = have.TPM
		}
	}
	want := images.KeepingTPM(inst.Want, inst.Have, asked)
	switch {
	case want != asked:
		u.draft.WarnUnreached(message(plan.CodeProperties,
			fmt.Sprintf("keeps its TPM %s, although its flavor and properties ask for %s", have.TPM, asked.TPM),
			guard.AdviseGivingUpTPM))
	case want.TPM.IsZero() && !have.TPM.IsZero():
		u.draft.Warn(message(plan.CodeProperties, "loses its TPM, and the keys in it, at its next start",
			"Have the recovery keys of its encrypted disks at hand."))
	}
	if want == have {
		return have
	}
	if lack := u.future.Hosts[inst.Host.Ordinal].MissingHardware(compat.Hardware("").WithSecurity(want)); lack != "" {
		// The plan may move it, so this is no error.
		u.draft.WarnUnreached(message(plan.CodeNoValidHost,
			"keeps its hardware while it is on "+inst.Host.Name()+": it "+lack,
			"Apply again once it is on another host. A TPM that only its image asks for takes another rebuild."))
		return have
	}
	return want
}
