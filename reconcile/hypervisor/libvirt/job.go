package libvirt

import (
	"context"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/jobstats"
)

// readJob returns the domain's running job; its operation is DomainJobOperationStrUnknown when none runs.
func (h *host) readJob(ctx context.Context, dom golibvirt.Domain) (jobstats.Job, error) {
	return query(ctx, h, func(rpc *golibvirt.Libvirt) (jobstats.Job, error) { return jobstats.Read(rpc, dom) })
}

// GetJob implements hypervisor.Migration.
func (h *host) GetJob(ctx context.Context, id string) (hypervisor.JobProgress, error) {
	action := "read job of domain " + id
	dom, err := domainRef(id)
	if err != nil {
		return hypervisor.JobProgress{}, h.failRead(action, err)
	}
	running, err := h.readJob(ctx, dom)
	if err != nil {
		return hypervisor.JobProgress{}, h.failRead(action, err)
	}
	if running.Operation == golibvirt.DomainJobOperationStrUnknown {
		return hypervisor.JobProgress{}, h.failAs(action, hypervisor.ErrNotFound, "none runs")
	}
	return running.Progress, nil
}
