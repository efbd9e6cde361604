package observe

import (
	"context"
	"errors"

	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// compareCPUs finds the instance CPU models that the host can't provide. Earlier results are reused while the host and
// its software stay the same. A host without KVM is asked only about flavors' choices, because no instance that needs
// its processor is placed there.
func (ob Observer) compareCPUs(
	ctx context.Context, h hypervisor.Facts, qemu int, before, now *observed.Host,
) error {
	if len(ob.CPUs) == 0 {
		return nil
	}
	now.LacksCPU = make(map[string]string, len(ob.CPUs))
	for _, cpu := range ob.CPUs {
		if lacks, emulated := hypervisor.CompareEmulatedCPU(cpu, qemu); emulated {
			now.LacksCPU[cpu] = lacks
			continue
		}
		if _, isChoice := spec.AsCPUChoice(cpu); now.Inventory.CPU == "" && !isChoice {
			continue
		}
		if before != nil && hasSameCPUs(before, now) {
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

// hasSameCPUs reports whether two observations show the same machine, CPU and software.
func hasSameCPUs(a, b *observed.Host) bool {
	for _, software := range []string{"hypervisor_version", "libvirt_version"} {
		if a.Inventory.Capabilities[software] != b.Inventory.Capabilities[software] {
			return false
		}
	}
	return a.Reachable && a.Inventory.UUID == b.Inventory.UUID && a.Inventory.CPU == b.Inventory.CPU
}
