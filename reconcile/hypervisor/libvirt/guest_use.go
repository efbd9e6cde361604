package libvirt

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// The groups of statistics, by whom libvirt asks for them.
const (
	kernelStats  = golibvirt.DomainStatsCPUTotal | golibvirt.DomainStatsInterface
	monitorStats = golibvirt.DomainStatsBalloon | golibvirt.DomainStatsBlock
)

// maxBalloonAge is how long a guest's report of its memory counts. A domain without a period reports only at boot.
const maxBalloonAge = 5 * time.Minute

// statsReader reads the statistics of all domains with one call.
//
// libvirt leaves out the monitor of a domain that is busy with a job, but waits for a QEMU that hangs, as on dead
// storage. Each such wait holds one of libvirtd's few workers. So while a call is overdue, no monitor is asked.
type statsReader struct {
	side    sideSession
	overdue atomic.Int32
	// byVCPU is set on a host without cgroups, where only the vCPUs' threads have times. That group is large under KVM.
	byVCPU atomic.Bool
}

// GuestUse implements hypervisor.Facts.
func (h *host) GuestUse(ctx context.Context) (map[string]hypervisor.Use, error) {
	records, err := h.stats.read(ctx, h, 0)
	lacksTime := slices.ContainsFunc(records, func(r golibvirt.DomainStatsRecord) bool {
		return typedParams(r.Params).integer("cpu.time") == 0
	})
	if len(records) > 0 && !h.stats.byVCPU.Swap(lacksTime) && lacksTime {
		records, err = h.stats.read(ctx, h, 0)
	}
	use := make(map[string]hypervisor.Use, len(records))
	for _, r := range records {
		use[uuid.UUID(r.Dom.UUID).String()] = parseUse(r, time.Now())
	}
	return use, h.failRead("read the use of guests", err)
}

// GuestStats implements hypervisor.StatsReader.
func (h *host) GuestStats(ctx context.Context, id string) (map[string]any, error) {
	records, err := h.stats.read(ctx, h, golibvirt.DomainStatsVCPU)
	if err != nil {
		return nil, h.failRead("read the statistics of domain "+id, err)
	}
	for _, r := range records {
		if uuid.UUID(r.Dom.UUID).String() != id {
			continue
		}
		stats := make(map[string]any, len(r.Params))
		for i, param := range r.Params {
			if text, ok := param.Value.I.(string); ok {
				stats[param.Field] = text
			} else {
				stats[param.Field] = typedParams(r.Params[i:]).integer(param.Field)
			}
		}
		return stats, nil
	}
	return nil, fmt.Errorf("domain %s: %w: it isn't active", id, hypervisor.ErrState)
}

// read returns the statistics of the active domains. more are further groups, if the monitors are asked at all.
func (r *statsReader) read(
	ctx context.Context, h *host, more golibvirt.DomainStatsTypes,
) ([]golibvirt.DomainStatsRecord, error) {
	if _, err := h.supervisor.session(ctx); err != nil { // Only the supervisor redials a host that is away.
		return nil, err
	}
	s, err := r.side.connect(ctx, h, nil)
	if err != nil {
		return nil, err
	}
	groups := kernelStats
	if r.overdue.Load() == 0 && !h.isCephStalled() {
		if groups |= monitorStats | more; r.byVCPU.Load() {
			groups |= golibvirt.DomainStatsVCPU
		}
	}
	return r.readGroups(ctx, h, s, groups)
}

func (r *statsReader) readGroups(
	ctx context.Context, h *host, s *session, groups golibvirt.DomainStatsTypes,
) ([]golibvirt.DomainStatsRecord, error) {
	var records []golibvirt.DomainStatsRecord
	done := make(chan error, 1)
	go func() {
		var err error
		records, err = s.rpc.ConnectGetAllDomainStats(nil, uint32(groups),
			uint32(golibvirt.ConnectGetAllDomainsStatsActive|golibvirt.ConnectGetAllDomainsStatsNowait))
		done <- err
	}()
	limit, mayWaitForCeph := h.opts.CallTimeout, groups != kernelStats && h.hasGuestsOnCeph()
	if mayWaitForCeph {
		limit /= 4
	}
	waiting, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	select {
	case err := <-done:
		if err = s.classify(err); hypervisor.FailedSubdriver(err) != "" {
			s.close(err) // It has no heartbeat that would find it stale.
		}
		return records, err
	case <-waiting.Done():
	}
	if groups == kernelStats { // No guest is to blame, so the connection is.
		s.close(waiting.Err())
	}
	r.overdue.Add(1)
	go func() {
		<-done
		r.overdue.Add(-1)
	}()
	if mayWaitForCeph && ctx.Err() == nil {
		return r.readGroups(ctx, h, s, kernelStats)
	}
	return nil, &lostError{waiting.Err()}
}

func parseUse(r golibvirt.DomainStatsRecord, now time.Time) hypervisor.Use {
	stats := typedParams(r.Params)
	vcpuTime, _ := stats.sum("vcpu.", "time")
	resident, size := stats.integer("balloon.rss"), stats.integer("balloon.current")
	use := hypervisor.Use{
		Run: int(r.Dom.ID), CPUTime: time.Duration(cmp.Or(stats.integer("cpu.time"), vcpuTime)),
		MemoryMiB: cmp.Or(resident, size) >> 10, IsResident: resident > 0,
	}
	use.Disks.In, use.Disks.Devices = stats.sum("block.", "rd.bytes")
	use.Disks.Out, _ = stats.sum("block.", "wr.bytes")
	use.NICs.In, use.NICs.Devices = stats.sum("net.", "rx.bytes")
	use.NICs.Out, _ = stats.sum("net.", "tx.bytes")
	spare := cmp.Or(stats.integer("balloon.usable"), stats.integer("balloon.unused"))
	if spare > 0 && now.Sub(time.Unix(stats.integer("balloon.last-update"), 0)) < maxBalloonAge {
		use.GuestKiB = min(max(0, stats.integer("balloon.available")-spare), size) // A guest may say anything.
	}
	return use
}

// sum adds up a field of all numbered devices in a group, such as "block.0.rd.bytes", and counts those that have it.
func (p typedParams) sum(group, field string) (total int64, devices int) {
	for i := range p {
		if rest, ok := strings.CutPrefix(p[i].Field, group); ok {
			if _, name, _ := strings.Cut(rest, "."); name == field {
				total, devices = total+p[i:].integer(p[i].Field), devices+1
			}
		}
	}
	return total, devices
}
