package timed

import (
	"context"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func (t timedHost) MergeLayer(
	ctx context.Context, uuid string, l hypervisor.Layer, progress func(hypervisor.JobProgress),
) error {
	return t.doCopy(ctx, "MergeLayer", func(ctx context.Context) error {
		return t.host.MergeLayer(ctx, uuid, l, progress)
	})
}

func (t timedHost) MarkFile(ctx context.Context, uuid, path, mark string) error {
	return t.do(ctx, "MarkFile", t.slow, func(ctx context.Context) error {
		return t.host.MarkFile(ctx, uuid, path, mark)
	})
}

func (t timedHost) AddLayers(ctx context.Context, uuid string, layers []hypervisor.Layer) error {
	return t.do(ctx, "AddLayers", t.slow, func(ctx context.Context) error { return t.host.AddLayers(ctx, uuid, layers) })
}

func (t timedHost) CommitLayer(
	ctx context.Context, uuid string, l hypervisor.Layer, progress func(hypervisor.JobProgress),
) error {
	return t.doCopy(ctx, "CommitLayer", func(ctx context.Context) error {
		return t.host.CommitLayer(ctx, uuid, l, progress)
	})
}

func (t timedHost) FillBase(
	ctx context.Context, uuid string, l hypervisor.Layer, above string, progress func(hypervisor.JobProgress),
) error {
	return t.doCopy(ctx, "FillBase", func(ctx context.Context) error {
		return t.host.FillBase(ctx, uuid, l, above, progress)
	})
}
