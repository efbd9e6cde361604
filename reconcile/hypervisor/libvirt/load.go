package libvirt

import (
	"cmp"
	"context"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/hostload"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/jobstats"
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

// GuestUse implements hypervisor.Facts. A domain that is busy with a job counts with all its memory.
func (h *host) GuestUse(ctx context.Context) (map[string]hypervisor.Use, error) {
	records, err := query(ctx, h, func(rpc *golibvirt.Libvirt) ([]golibvirt.DomainStatsRecord, error) {
		return rpc.ConnectGetAllDomainStats(nil, uint32(golibvirt.DomainStatsCPUTotal|golibvirt.DomainStatsBalloon),
			uint32(golibvirt.ConnectGetAllDomainsStatsActive|golibvirt.ConnectGetAllDomainsStatsNowait))
	})
	use := make(map[string]hypervisor.Use, len(records))
	for _, r := range records {
		stats := jobstats.Params(r.Params)
		cpuTime := uint64(stats.Integer("cpu.time"))
		if cpuTime == 0 { // Without cgroups, older releases have it only here.
			cpuTime, _ = query(ctx, h, func(rpc *golibvirt.Libvirt) (uint64, error) {
				_, _, _, _, cpuTime, err := rpc.DomainGetInfo(r.Dom)
				return cpuTime, err
			})
		}
		use[uuid.UUID(r.Dom.UUID).String()] = hypervisor.Use{
			MemoryMiB: cmp.Or(stats.Integer("balloon.rss"), stats.Integer("balloon.current")) >> 10,
			CPUTime:   time.Duration(cpuTime),
		}
	}
	return use, h.failRead("read the use of guests", err)
}
