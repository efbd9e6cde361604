package libvirt

import (
	"context"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/hostload"
)

// HostLoad implements hypervisor.Facts.
func (h *host) HostLoad(ctx context.Context) hypervisor.Load {
	var load hypervisor.Load
	if stats, err := query(ctx, h, hostload.ReadMemory); err == nil {
		load.MemoryMiB = hostload.UsedMemoryMiB(stats)
	}
	if stats, err := query(ctx, h, hostload.ReadCPU); err == nil {
		load.CPU, load.HasCPU = h.cpuMeter.Update(time.Now(), stats)
	}
	return load
}
