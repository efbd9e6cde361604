package libvirt

import (
	"context"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// MergeLayer implements hypervisor.Layers.
func (h *host) MergeLayer(
	ctx context.Context, uuid string, l hypervisor.Layer, progress func(hypervisor.JobProgress),
) error {
	return hypervisor.ErrUnsupported
}

// MarkFile implements hypervisor.Layers.
func (h *host) MarkFile(ctx context.Context, uuid, path, mark string) error {
	return hypervisor.ErrUnsupported
}

// AddLayers implements hypervisor.Layers.
func (h *host) AddLayers(ctx context.Context, uuid string, layers []hypervisor.Layer) error {
	return hypervisor.ErrUnsupported
}

// CommitLayer implements hypervisor.Layers.
func (h *host) CommitLayer(
	ctx context.Context, uuid string, l hypervisor.Layer, progress func(hypervisor.JobProgress),
) error {
	return hypervisor.ErrUnsupported
}
