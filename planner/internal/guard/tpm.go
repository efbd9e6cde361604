package guard

import (
	"fmt"

	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// AdviseGivingUpTPM is the way out wherever a TPM's state keeps an instance from something.
const AdviseGivingUpTPM = `To give up the TPM and its keys, apply hw_tpm_version = "none" in the instance's properties.`

// checkBootSecurity reports whether a flavor and an image, which may be nil, agree on the TPM and on Secure Boot.
func checkBootSecurity(out *draft.Draft, in *spec.Instance, flavor *spec.Flavor, image *spec.Image) bool {
	var inherited map[string]string
	if image != nil {
		inherited = image.Properties
	}
	asked, err := in.BootSecurity(flavor, inherited)
	if err != nil && in.Adopt == nil {
		out.Fail(plan.Message{Code: plan.CodeUnsupported, Address: in.Address, Source: in.Source,
			Summary: fmt.Sprintf("%s: %s", in.Address, err)})
		return false
	}
	if in.Adopt == nil && asked.TPM.IsZero() && !in.GivesUpTPM() && flavor.Extras()["hw:tpm_model"] != "" {
		out.Warn(plan.Message{Code: plan.CodeProperties, Address: in.Address, Source: in.Source,
			Summary: fmt.Sprintf("%s: hw:tpm_model of %s has no effect without a version", in.Address, flavor.Address),
			Detail:  []string{"For a TPM, set hw:tpm_version in the flavor, or hw_tpm_version in the image."}})
	}
	return true
}
