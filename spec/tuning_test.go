package spec

import (
	"fmt"
	"slices"
	"testing"
)

// FuzzExtraSpecs checks that limits read back as they are listed, and that only a valid TPM is ever accepted.
func FuzzExtraSpecs(f *testing.F) {
	f.Add("quota:vif_inbound_average", "5", "quota:vif_inbound_burst", "7")
	f.Add("hw:tpm_version", "1.2", "hw:tpm_model", "tpm-crb")
	f.Fuzz(func(t *testing.T, a, x, b, y string) {
		specs, listed := map[string]string{a: x, b: y}, map[string]string{}
		tuning, _ := ParseTuning(specs)
		for key, limit := range tuning.All {
			listed[key] = fmt.Sprint(limit)
		}
		if again, err := ParseTuning(listed); err != nil || again != tuning {
			t.Errorf("%+v reads back as %+v: %v", tuning, again, err)
		}
		valid := []TPM{{}, {"1.2", "tpm-tis"}, {"2.0", "tpm-tis"}, {"2.0", "tpm-crb"}}
		if tpm, _ := ParseTPM(specs, nil); !slices.Contains(valid, tpm) {
			t.Errorf("%q gives %v", specs, tpm)
		}
	})
}
