package timed

import (
	"context"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func (t timedHost) MirrorDisk(
	ctx context.Context, uuid string, m hypervisor.Mirror, progress func(hypervisor.JobProgress),
) error {
	return t.doCopy(ctx, "MirrorDisk", func(ctx context.Context) error {
		return t.host.MirrorDisk(ctx, uuid, m, progress)
	})
}

func (t timedHost) PivotDisk(ctx context.Context, uuid string, m hypervisor.Mirror) error {
	return t.do(ctx, "PivotDisk", t.slow, func(ctx context.Context) error { return t.host.PivotDisk(ctx, uuid, m) })
}

func (t timedHost) RepointDisks(ctx context.Context, uuid string, files []hypervisor.DiskRename) error {
	return t.do(ctx, "RepointDisks", t.call, func(ctx context.Context) error {
		return t.host.RepointDisks(ctx, uuid, files)
	})
}

func (t timedHost) ExportDomain(
	ctx context.Context, uuid string, files []hypervisor.DiskRename,
) (hypervisor.Exported, error) {
	return callWithin(ctx, t, "ExportDomain", t.call, func(ctx context.Context) (hypervisor.Exported, error) {
		return t.host.ExportDomain(ctx, uuid, files)
	})
}

func (t timedHost) SetAutostart(ctx context.Context, uuid string, on bool) error {
	return t.do(ctx, "SetAutostart", t.call, func(ctx context.Context) error {
		return t.host.SetAutostart(ctx, uuid, on)
	})
}

func (t timedHost) StatFiles(ctx context.Context, paths []string) (map[string]hypervisor.FileInfo, error) {
	return callWithin(ctx, t, "StatFiles", t.call, func(ctx context.Context) (map[string]hypervisor.FileInfo, error) {
		return t.host.StatFiles(ctx, paths)
	})
}

func (t timedHost) CopyVolume(
	ctx context.Context, uuid string, c hypervisor.VolumeCopy, progress func(hypervisor.SendProgress),
) error {
	return t.doCopy(ctx, "CopyVolume", func(ctx context.Context) error {
		return t.host.CopyVolume(ctx, uuid, c, progress)
	})
}

func (t timedHost) StartMark(ctx context.Context, name string) (string, error) {
	return callWithin(ctx, t, "StartMark", t.call, func(ctx context.Context) (string, error) {
		return t.host.StartMark(ctx, name)
	})
}
