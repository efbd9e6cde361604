package sim

import (
	"context"
	"fmt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// GuestStats implements hypervisor.StatsReader. It spreads the figures of GuestUse evenly over the devices.
func (c *conn) GuestStats(ctx context.Context, uuid string) (map[string]any, error) {
	all, err := c.GuestUse(ctx)
	if err != nil {
		return nil, err
	}
	use, ok := all[uuid]
	if !ok {
		return nil, fmt.Errorf("domain %s: %w: it isn't active", uuid, hypervisor.ErrState)
	}
	d, err := c.GetDomain(ctx, uuid)
	stats := map[string]any{
		"vcpu.current": int64(d.VCPUs), "balloon.maximum": d.MemoryMiB << 10, "balloon.current": d.MemoryMiB << 10,
		"balloon.rss": use.MemoryMiB << 10, "block.count": int64(len(d.Disks)), "net.count": int64(len(d.MACs)),
	}
	spread := func(format string, total int64, devices int) {
		for i := range devices {
			stats[fmt.Sprintf(format, i)] = total / int64(devices)
		}
	}
	spread("vcpu.%d.time", int64(use.CPUTime), d.VCPUs)
	spread("block.%d.rd.bytes", use.Disks.In, len(d.Disks))
	spread("block.%d.wr.bytes", use.Disks.Out, len(d.Disks))
	spread("net.%d.rx.bytes", use.NICs.In, len(d.MACs))
	spread("net.%d.tx.bytes", use.NICs.Out, len(d.MACs))
	return stats, err
}
