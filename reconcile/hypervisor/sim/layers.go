package sim

import (
	"context"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// MergeLayer implements hypervisor.Layers.
func (c *conn) MergeLayer(
	ctx context.Context, uuid string, l hypervisor.Layer, progress func(hypervisor.JobProgress),
) error {
	return hypervisor.ErrUnsupported
}

// MarkFile implements hypervisor.Layers.
func (c *conn) MarkFile(ctx context.Context, uuid, path, mark string) error {
	return hypervisor.ErrUnsupported
}

// AddLayers implements hypervisor.Layers.
func (c *conn) AddLayers(ctx context.Context, uuid string, layers []hypervisor.Layer) error {
	return hypervisor.ErrUnsupported
}

// CommitLayer implements hypervisor.Layers.
func (c *conn) CommitLayer(
	ctx context.Context, uuid string, l hypervisor.Layer, progress func(hypervisor.JobProgress),
) error {
	return hypervisor.ErrUnsupported
}
