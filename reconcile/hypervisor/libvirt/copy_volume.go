package libvirt

import (
	"context"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// CopyVolume implements hypervisor.RawPools.
func (h *host) CopyVolume(context.Context, string, hypervisor.Content, hypervisor.Content, func(hypervisor.JobProgress)) error {
	return hypervisor.ErrUnsupported
}

// StartMark implements hypervisor.RawPools.
func (h *host) StartMark(context.Context, string) (string, error) {
	return "", hypervisor.ErrUnsupported
}
