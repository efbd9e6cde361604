package libvirt

import (
	"context"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// readJob returns the domain's running job; its operation is DomainJobOperationStrUnknown when none runs.
func (h *host) readJob(ctx context.Context, dom golibvirt.Domain) (domainJob, error) {
	return query(ctx, h, func(rpc *golibvirt.Libvirt) (domainJob, error) { return readJobStats(rpc, dom) })
}

// readJobAndPause is readJob, and also tells whether a guest whose memory is being migrated is paused.
func (h *host) readJobAndPause(ctx context.Context, dom golibvirt.Domain) (domainJob, error) {
	j, err := h.readJob(ctx, dom)
	if err != nil || j.progress.Phase != hypervisor.CopyingMemory {
		return j, err
	}
	now, err := h.readState(ctx, dom)
	j.isGuestPaused = now.state == golibvirt.DomainPaused
	j.progress.Paused = j.isGuestPaused && golibvirt.DomainPausedReason(now.reason) == golibvirt.DomainPausedMigration
	return j, err
}

// GetJob implements hypervisor.Migration.
func (h *host) GetJob(ctx context.Context, id string) (hypervisor.JobProgress, error) {
	action := "read job of domain " + id
	dom, err := domainRef(id)
	if err != nil {
		return hypervisor.JobProgress{}, h.failRead(action, err)
	}
	running, err := h.readJobAndPause(ctx, dom)
	if err != nil {
		return hypervisor.JobProgress{}, h.failRead(action, err)
	}
	if running.operation == golibvirt.DomainJobOperationStrUnknown {
		return hypervisor.JobProgress{}, h.failAs(action, hypervisor.ErrNotFound, "none runs")
	}
	return running.progress, nil
}

// typedParams are libvirt's name-value lists.
type typedParams []golibvirt.TypedParam

// integer returns a numeric parameter, or 0.
func (p typedParams) integer(name string) int64 {
	for _, param := range p {
		if param.Field != name {
			continue
		}
		switch value := param.Value.I.(type) {
		case int32:
			return int64(value)
		case uint32:
			return int64(value)
		case int64:
			return value
		case uint64:
			return int64(value)
		}
	}
	return 0
}

// text returns a string parameter, or "".
func (p typedParams) text(name string) string {
	for _, param := range p {
		if value, ok := param.Value.I.(string); ok && param.Field == name {
			return value
		}
	}
	return ""
}

// domainJob is the libvirt job that is running on a domain.
type domainJob struct {
	operation     golibvirt.DomainJobOperation
	isGuestPaused bool // for any reason; see readJobAndPause
	progress      hypervisor.JobProgress
}

// readJobStats returns the job that runs on a domain, or the zero value.
func readJobStats(rpc *golibvirt.Libvirt, dom golibvirt.Domain) (domainJob, error) {
	kind, params, err := rpc.DomainGetJobStats(dom, 0)
	if err != nil || golibvirt.DomainJobType(kind) == golibvirt.DomainJobNone {
		return domainJob{}, err
	}
	return parseJob(params), nil
}

// parseJob returns the job that statistics describe.
func parseJob(params typedParams) domainJob {
	j := domainJob{
		operation: golibvirt.DomainJobOperation(params.integer(golibvirt.DomainJobOperationStr)),
		progress: hypervisor.JobProgress{
			BytesTotal:     params.integer(golibvirt.DomainJobDataTotal),
			BytesDone:      params.integer(golibvirt.DomainJobDataProcessed),
			BytesRemaining: params.integer(golibvirt.DomainJobDataRemaining),
			BytesPerSecond: params.integer(golibvirt.DomainJobMemoryBps) + params.integer(golibvirt.DomainJobDiskBps),
			DirtyRate: params.integer(golibvirt.DomainJobMemoryDirtyRate) * params.integer(
				golibvirt.DomainJobMemoryPageSize),
			ElapsedMs:  params.integer(golibvirt.DomainJobTimeElapsed),
			DowntimeMs: params.integer(golibvirt.DomainJobDowntime),
			Throttle:   int(params.integer(golibvirt.DomainJobAutoConvergeThrottle)),
		},
	}
	switch {
	case j.operation != golibvirt.DomainJobOperationStrMigrationOut:
	case params.integer(golibvirt.DomainJobMemoryTotal) > 0:
		j.progress.Phase = hypervisor.CopyingMemory
	case params.integer(golibvirt.DomainJobDiskTotal) > 0:
		j.progress.Phase = hypervisor.CopyingDisks
	}
	if copied := &j.progress; copied.BytesTotal == 0 { // a backup reports neither overall totals nor a rate
		copied.BytesTotal = params.integer(golibvirt.DomainJobDiskTotal)
		copied.BytesDone = params.integer(golibvirt.DomainJobDiskProcessed)
		copied.BytesRemaining = params.integer(golibvirt.DomainJobDiskRemaining)
		copied.BytesPerSecond = copied.BytesDone * 1000 / max(1, copied.ElapsedMs)
	}
	return j
}
