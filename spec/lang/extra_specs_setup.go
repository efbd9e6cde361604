package lang

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// isSetupOrTrait reports whether setupProblems or traitProblems checks an extra spec.
func isSetupOrTrait(key string) bool {
	for known := range (spec.Tuning{}).All {
		if key == known {
			return true
		}
	}
	return key == "hw:tpm_version" || key == "hw:tpm_model" || key == "os:secure_boot" ||
		strings.HasPrefix(key, spec.TraitPrefix)
}

// setupProblems describes the invalid extra specs for limits of CPUs and NICs, a TPM and Secure Boot.
func setupProblems(specs map[string]string) (problems []string) {
	if _, err := spec.ParseTuning(specs); err != nil {
		problems = append(problems, fmt.Sprintf("extra_specs %s.", err))
	}
	if _, err := spec.ParseTPM(specs, nil); err != nil {
		problems = append(problems, fmt.Sprintf("extra_specs: %s.", err))
	}
	const key = "os:secure_boot"
	if value, ok := specs[key]; ok && value != "required" && !isAlwaysSatisfied(key, value) {
		problems = append(problems, fmt.Sprintf("extra_specs %q = %q: want disabled, optional or required.", key, value))
	}
	return problems
}
