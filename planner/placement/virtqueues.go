package placement

import "github.com/novaplan/novaplan/planner/compat"

// To mend CVE-2026-50626, QEMU 10.0.13 gives every virtio queue 1024 entries (virtio_add_queue). QEMU 11.1 keeps the
// devices' own sizes instead, and refuses to load a larger queue (virtio_load). The serial controller and the balloon
// have no property for the size, so no definition avoids this, and the guest has to be restarted.

// capabilityLargeQueues is a capability by which a host block overrules HasLargeQueues, with "true" or "false".
const capabilityLargeQueues = "large_virtqueues"

// HasLargeQueues reports whether the guests that run on the host are taken to have enlarged virtio queues.
func (h *Host) HasLargeQueues() bool {
	if declared := h.Capabilities[capabilityLargeQueues]; declared != "" {
		return declared == "true"
	}
	version, _ := compat.ParseVersion(h.Capabilities["hypervisor_version"])
	return version >= 10_000_013 && version < 10_001_000
}

// refusesLargeQueues reports whether a guest with enlarged virtio queues can't move to the host while it runs.
func (h *Host) refusesLargeQueues() bool {
	version, _ := compat.ParseVersion(h.Capabilities["hypervisor_version"])
	return version >= 11_001_000 && !h.HasLargeQueues()
}
