package libvirt

import (
	"context"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/inspection"
)

var _ hypervisor.StorageSurveyor = (*host)(nil)

func (h *host) inspector() inspection.Host {
	return inspection.Host{Do: h.do, InFolder: h.inFolder}
}

// inFolder is withTransientPool for callers that may be many at once.
func (h *host) inFolder(ctx context.Context, dir string, fn func(golibvirt.StoragePool) error) error {
	if err := h.lockPools(ctx); err != nil {
		return err
	}
	defer func() { <-h.poolLock }()
	return h.withTransientPool(ctx, dir, fn)
}

// InspectDomain implements hypervisor.DomainInspector.
func (h *host) InspectDomain(ctx context.Context, id string) (found hypervisor.Found, err error) {
	dom, err := domainRef(id)
	if err == nil {
		found, err = h.inspector().Domain(ctx, dom)
	}
	return found, h.failRead("inspect domain "+id, err)
}

// BackingFiles implements hypervisor.DomainInspector.
func (h *host) BackingFiles(ctx context.Context, id string) (files []string, err error) {
	dom, err := domainRef(id)
	if err == nil {
		files, err = h.inspector().BackingFiles(ctx, dom)
	}
	return files, h.failRead("read the disks of domain "+id, err)
}

// SurveyPools implements hypervisor.StorageSurveyor.
func (h *host) SurveyPools(ctx context.Context) ([]hypervisor.FoundPool, error) {
	pools, err := h.inspector().Pools(ctx)
	return pools, h.failRead("list pools", err)
}

// SurveyFolder implements hypervisor.StorageSurveyor.
func (h *host) SurveyFolder(ctx context.Context, dir string) ([]hypervisor.FoundFile, error) {
	files, err := h.inspector().Files(ctx, dir)
	return files, h.failRead("look into "+dir, err)
}
