// Package jobstats reads the statistics that libvirt keeps of a domain's job, such as a migration or a backup.
package jobstats

import (
	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Params are libvirt's name-value lists.
type Params []golibvirt.TypedParam

// Integer returns a numeric parameter, or 0.
func (p Params) Integer(name string) int64 {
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

// Text returns a string parameter, or "".
func (p Params) Text(name string) string {
	for _, param := range p {
		if value, ok := param.Value.I.(string); ok && param.Field == name {
			return value
		}
	}
	return ""
}

// Job is the libvirt job that is running on a domain.
type Job struct {
	Operation     golibvirt.DomainJobOperation
	CopyingMemory bool // the migration has begun to copy memory
	Progress      hypervisor.JobProgress
}

// Read returns the job that runs on a domain, or the zero Job.
func Read(rpc *golibvirt.Libvirt, dom golibvirt.Domain) (Job, error) {
	kind, params, err := rpc.DomainGetJobStats(dom, 0)
	if err != nil || golibvirt.DomainJobType(kind) == golibvirt.DomainJobNone {
		return Job{}, err
	}
	return Parse(params), nil
}

// Parse returns the job that statistics describe.
func Parse(params Params) Job {
	j := Job{
		Operation:     golibvirt.DomainJobOperation(params.Integer(golibvirt.DomainJobOperationStr)),
		CopyingMemory: params.Integer(golibvirt.DomainJobMemoryTotal) > 0,
		Progress: hypervisor.JobProgress{
			BytesTotal:     params.Integer(golibvirt.DomainJobDataTotal),
			BytesDone:      params.Integer(golibvirt.DomainJobDataProcessed),
			BytesRemaining: params.Integer(golibvirt.DomainJobDataRemaining),
			BytesPerSecond: params.Integer(golibvirt.DomainJobMemoryBps) + params.Integer(golibvirt.DomainJobDiskBps),
			DirtyRate: params.Integer(golibvirt.DomainJobMemoryDirtyRate) * params.Integer(
				golibvirt.DomainJobMemoryPageSize),
			ElapsedMs:  params.Integer(golibvirt.DomainJobTimeElapsed),
			DowntimeMs: params.Integer(golibvirt.DomainJobDowntime),
		},
	}
	if copied := &j.Progress; copied.BytesTotal == 0 { // a backup reports neither overall totals nor a rate
		copied.BytesTotal = params.Integer(golibvirt.DomainJobDiskTotal)
		copied.BytesDone = params.Integer(golibvirt.DomainJobDiskProcessed)
		copied.BytesRemaining = params.Integer(golibvirt.DomainJobDiskRemaining)
		copied.BytesPerSecond = copied.BytesDone * 1000 / max(1, copied.ElapsedMs)
	}
	return j
}
