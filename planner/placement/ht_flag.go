package placement

import (
	"github.com/novaplan/novaplan/planner/compat"
	"github.com/novaplan/novaplan/planner/observed"
)

// An x86 guest with several vCPUs in a socket always sees the CPU flag ht, but QEMU reports that only from 10.0 on.
// Before 11.10, a destination's libvirt refuses a guest if its QEMU's report differs from the flags that the source
// lists. Those travel in the migration's cookie, so no definition avoids this, and the guest has to be restarted.

// capabilityIgnoresHT is a capability by which a host block says, with "true" or "false", whether its libvirt ignores
// the flag. Distributions may add that to older versions.
const capabilityIgnoresHT = "ignores_ht"

// refusesHT describes why the flag keeps a guest from moving to the host while it runs, or returns "".
func (h *Host) refusesHT(needs CPUNeeds) string {
	if needs.HT == "" {
		return ""
	}
	libvirt, _ := compat.ParseVersion(h.Capabilities["libvirt_version"])
	qemu, known := compat.ParseVersion(h.Capabilities["hypervisor_version"])
	switch declared := h.Capabilities[capabilityIgnoresHT]; {
	case !known, declared == "true", declared == "" && libvirt >= 11_010_000:
	case needs.HT == observed.HTUnlisted && qemu >= 10_000_000:
		return "runs with several cores or threads in a socket but without the CPU flag ht, which the host's QEMU adds"
	case needs.HT == observed.HTListed && qemu < 10_000_000 && (needs.Emulated || qemu < 8_002_000):
		// From 8.2 on, a QEMU with KVM reports the flag if it is asked for it.
		return "runs with several cores or threads in a socket and the CPU flag ht, which the host's QEMU lacks"
	}
	return ""
}
