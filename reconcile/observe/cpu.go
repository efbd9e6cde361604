package observe

import (
	"context"
	"errors"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// cpus finds out which CPUs of instances the host can't give a guest. It is asked once for each, as long as it is the
// same host with the same software. One that only emulates CPUs isn't asked: nothing that needs one comes there.
func (l Look) cpus(ctx context.Context, h hypervisor.Host, before, now *planner.HostObservation) error {
	if now.Inventory.CPU == "" || len(l.CPUs) == 0 {
		return nil
	}
	now.LacksCPU = make(map[string]string, len(l.CPUs))
	for _, cpu := range l.CPUs {
		if before != nil && sameCPUs(before, now) {
			if lacks, known := before.LacksCPU[cpu]; known {
				now.LacksCPU[cpu] = lacks
				continue
			}
		}
		if cpu == now.Inventory.CPU {
			now.LacksCPU[cpu] = ""
			continue
		}
		lacks, err := h.CompareCPU(ctx, cpu)
		switch {
		case err == nil:
			now.LacksCPU[cpu] = lacks
		case errors.Is(err, hypervisor.ErrUnreachable), errors.Is(err, hypervisor.ErrUnknown):
			return err
		}
	}
	return nil
}

// sameCPUs reports whether a host still gives its guests what it did.
func sameCPUs(a, b *planner.HostObservation) bool {
	for _, software := range []string{"hypervisor_version", "libvirt_version"} {
		if a.Inventory.Capabilities[software] != b.Inventory.Capabilities[software] {
			return false
		}
	}
	return a.Reachable && a.Inventory.UUID == b.Inventory.UUID && a.Inventory.CPU == b.Inventory.CPU
}
