package simulation

import (
	"crypto/sha256"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// addFirmware gives a block with local disks and backups, and one with shared disks, the firmware of a seed.
func (w *workload) addFirmware(f features) {
	for _, b := range w.blocks[1:3] {
		b.tpm, b.uefi = f.hasTPMs, f.hasUEFI
	}
}

// withFirmware returns an instance of the block with its TPM and UEFI, if it has those.
func (b *block) withFirmware(in spec.Instance) spec.Instance {
	if b.tpm {
		in.Properties = map[string]string{spec.PropertyTPMVersion: "2.0"}
	}
	if b.uefi {
		in.Properties = spec.MergeProperties(in.Properties, map[string]string{"hw_firmware_type": "uefi"})
	}
	return in
}

// tpmChores are cold migrations of guests with TPMs, which the other chores pick too seldom.
func (s *simulation) tpmChores() []func() {
	if !s.workload.blocks[2].tpm {
		return nil
	}
	return slices.Repeat([]func(){func() {
		s.askOfAny(plan.Ask{Action: plan.AskMigrate, Cold: true}, func(in *state.Instance) bool {
			return !in.TPM().IsZero()
		})
	}}, 6)
}

// sealText is the inverse of unseal.
func sealText(text string) (spec.Secret, error) {
	sum := sha256.Sum256([]byte(text))
	return spec.Secret{HMAC: sum[:], Sealed: []byte(text)}, nil
}
