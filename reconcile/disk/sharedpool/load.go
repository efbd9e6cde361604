package sharedpool

import (
	"context"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func (h host) LoadCopies(
	ctx context.Context, uuid string, load hypervisor.LoadRequest, progress func(hypervisor.JobProgress),
) error {
	if err := h.admit(ctx, load.To.Path); err != nil {
		return err
	}
	return h.Host.LoadCopies(ctx, uuid, load, progress)
}
