package observe

import (
	"context"
	"time"

	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// loadTimeout limits how long an observation waits for figures that no decision needs.
const loadTimeout = time.Second

// readLoad adds the host's real use, as far as it can be read. It comes last, so that it can't use up the deadline.
func readLoad(ctx context.Context, h hypervisor.Facts, o *observed.Host) {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	load := h.HostLoad(ctx)
	o.Load.MemoryMiB, o.Load.CPUs, o.Load.HasCPUs = load.MemoryMiB, load.CPU*float64(o.Inventory.VCPUs), load.HasCPU
}
