package libvirt

import (
	"context"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

var _ hypervisor.StorageSurveyor = (*host)(nil)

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
		found, err = h.inspectDomain(h.apartIfOnCeph(ctx, id), dom)
	}
	return found, h.failRead("inspect domain "+id, err)
}

// BackingFiles implements hypervisor.DomainInspector.
func (h *host) BackingFiles(ctx context.Context, id string) (files []string, err error) {
	dom, err := domainRef(id)
	if err == nil {
		files, err = h.backingFiles(ctx, dom)
	}
	return files, h.failRead("read the disks of domain "+id, err)
}

// InspectDisks implements hypervisor.DomainInspector.
func (h *host) InspectDisks(ctx context.Context, id string) (found hypervisor.Found, err error) {
	dom, err := domainRef(id)
	if err == nil {
		found, err = h.inspectDisks(h.apartIfOnCeph(ctx, id), dom)
	}
	return found, h.failRead("inspect the disks of domain "+id, err)
}

// CheckArrival implements hypervisor.DomainInspector.
func (h *host) CheckArrival(ctx context.Context, a hypervisor.Arrival) ([]hypervisor.Obstacle, error) {
	lacks, err := h.checkArrival(ctx, a)
	return lacks, h.failRead("look for what domain "+a.UUID+" needs", err)
}

// TryStart implements hypervisor.DomainInspector. libvirt ends the domain with the connection at the latest.
func (h *host) TryStart(ctx context.Context, id string) error {
	const flags = uint32(golibvirt.DomainStartPaused | golibvirt.DomainStartAutodestroy)
	dom, err := domainRef(id)
	if err == nil {
		err = h.withOwnSession(ctx, continueOnCancel, func(s *session) error {
			_, err := s.rpc.DomainCreateWithFlags(dom, flags)
			if isBindingTaken(err) {
				h.deleteStaleBindings(s.rpc)
				_, err = s.rpc.DomainCreateWithFlags(dom, flags)
			}
			if err != nil {
				return err
			}
			// A QEMU that is killed leaves the bitmaps of backups inconsistent.
			return stopCopier(ctx, s.rpc, dom)
		})
	}
	return h.failChange("start domain "+id, err)
}

// SurveyPools implements hypervisor.StorageSurveyor.
func (h *host) SurveyPools(ctx context.Context) ([]hypervisor.FoundPool, error) {
	pools, err := h.surveyPools(ctx)
	return pools, h.failRead("list pools", err)
}
