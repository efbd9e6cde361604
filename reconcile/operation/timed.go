package operation

import (
	"context"
	"log/slog"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Timed returns host with a deadline on each short call. Transfers, migrations, consoles and events
// have none: they end with their context, or when their connection does.
func Timed(host hypervisor.Host, times Times) hypervisor.Host { return timedFor(host, times, nil) }

// timedFor is Timed, and tells log of each call: its attributes say for which request it is.
func timedFor(host hypervisor.Host, times Times, log *slog.Logger) hypervisor.Host {
	times = times.orDefault()
	return timed{Host: host, call: times.Call, slow: times.Slow, log: log}
}

type timed struct {
	hypervisor.Host
	call, slow time.Duration
	log        *slog.Logger // nil: nobody wants to know
}

// within runs f with a deadline.
func within[T any](
	ctx context.Context, t timed, name string, d time.Duration, f func(context.Context) (T, error),
) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	began := time.Now()
	answer, err := f(ctx)
	t.tell(name, began, err)
	return answer, err
}

// tell logs a call that has ended.
func (t timed) tell(name string, began time.Time, err error) {
	if t.log != nil && t.log.Enabled(context.Background(), slog.LevelDebug) {
		t.log.Debug("call", "call", name, "took", time.Since(began), "error", err)
	}
}

func (t timed) do(ctx context.Context, name string, d time.Duration, f func(context.Context) error) error {
	_, err := within(ctx, t, name, d, func(ctx context.Context) (struct{}, error) { return struct{}{}, f(ctx) })
	return err
}

func (t timed) HostInfo(ctx context.Context) (hypervisor.HostInfo, error) {
	return within(ctx, t, "HostInfo", t.call, t.Host.HostInfo)
}

func (t timed) Networks(ctx context.Context) ([]hypervisor.Network, error) {
	return within(ctx, t, "Networks", t.call, t.Host.Networks)
}

func (t timed) CompareCPU(ctx context.Context, cpu string) (string, error) {
	return within(ctx, t, "CompareCPU", t.call, func(ctx context.Context) (string, error) {
		return t.Host.CompareCPU(ctx, cpu)
	})
}

func (t timed) ListDomains(ctx context.Context) ([]hypervisor.Domain, error) {
	return within(ctx, t, "ListDomains", t.call, t.Host.ListDomains)
}

func (t timed) GetDomain(ctx context.Context, uuid string) (hypervisor.Domain, error) {
	return within(ctx, t, "GetDomain", t.call, func(ctx context.Context) (hypervisor.Domain, error) {
		return t.Host.GetDomain(ctx, uuid)
	})
}

func (t timed) DefineDomain(ctx context.Context, def hypervisor.Definition) error {
	return t.do(ctx, "DefineDomain", t.call, func(ctx context.Context) error { return t.Host.DefineDomain(ctx, def) })
}

func (t timed) SetStamp(ctx context.Context, uuid string, stamp hypervisor.Stamp) error {
	return t.do(ctx, "SetStamp", t.call, func(ctx context.Context) error { return t.Host.SetStamp(ctx, uuid, stamp) })
}

func (t timed) StartDomain(ctx context.Context, uuid string) error {
	return t.do(ctx, "StartDomain", t.call, func(ctx context.Context) error { return t.Host.StartDomain(ctx, uuid) })
}

func (t timed) ShutdownDomain(ctx context.Context, uuid string) error {
	return t.do(ctx, "ShutdownDomain", t.call, func(ctx context.Context) error {
		return t.Host.ShutdownDomain(ctx, uuid)
	})
}

func (t timed) DestroyDomain(ctx context.Context, uuid string) error {
	return t.do(ctx, "DestroyDomain", t.call, func(ctx context.Context) error {
		return t.Host.DestroyDomain(ctx, uuid)
	})
}

func (t timed) PauseDomain(ctx context.Context, uuid string) error {
	return t.do(ctx, "PauseDomain", t.call, func(ctx context.Context) error { return t.Host.PauseDomain(ctx, uuid) })
}

func (t timed) ResumeDomain(ctx context.Context, uuid string) error {
	return t.do(ctx, "ResumeDomain", t.call, func(ctx context.Context) error { return t.Host.ResumeDomain(ctx, uuid) })
}

func (t timed) SaveDomain(ctx context.Context, uuid string) error {
	return t.do(ctx, "SaveDomain", t.slow, func(ctx context.Context) error { return t.Host.SaveDomain(ctx, uuid) })
}

func (t timed) UndefineDomain(ctx context.Context, uuid string) error {
	return t.do(ctx, "UndefineDomain", t.call, func(ctx context.Context) error {
		return t.Host.UndefineDomain(ctx, uuid)
	})
}

func (t timed) EndCopy(ctx context.Context, uuid string) error {
	return t.do(ctx, "EndCopy", t.call, func(ctx context.Context) error { return t.Host.EndCopy(ctx, uuid) })
}

func (t timed) AttachDisk(ctx context.Context, uuid string, disk hypervisor.Disk) error {
	return t.do(ctx, "AttachDisk", t.call, func(ctx context.Context) error {
		return t.Host.AttachDisk(ctx, uuid, disk)
	})
}

func (t timed) DetachDisk(ctx context.Context, uuid, path string) error {
	return t.do(ctx, "DetachDisk", t.call, func(ctx context.Context) error {
		return t.Host.DetachDisk(ctx, uuid, path)
	})
}

func (t timed) ResizeDisk(ctx context.Context, uuid, path string, bytes int64) error {
	return t.do(ctx, "ResizeDisk", t.call, func(ctx context.Context) error {
		return t.Host.ResizeDisk(ctx, uuid, path, bytes)
	})
}

func (t timed) GrowDomain(ctx context.Context, uuid string, vcpus int, memoryMiB int64) error {
	return t.do(ctx, "GrowDomain", t.call, func(ctx context.Context) error {
		return t.Host.GrowDomain(ctx, uuid, vcpus, memoryMiB)
	})
}

func (t timed) EnsurePool(ctx context.Context, pool hypervisor.Pool) (hypervisor.PoolInfo, error) {
	return within(ctx, t, "EnsurePool", t.call, func(ctx context.Context) (hypervisor.PoolInfo, error) {
		return t.Host.EnsurePool(ctx, pool)
	})
}

func (t timed) ListVolumes(ctx context.Context, pool hypervisor.Pool) ([]hypervisor.Volume, error) {
	return within(ctx, t, "ListVolumes", t.call, func(ctx context.Context) ([]hypervisor.Volume, error) {
		return t.Host.ListVolumes(ctx, pool)
	})
}

func (t timed) GetVolume(ctx context.Context, pool hypervisor.Pool, name string) (hypervisor.Volume, error) {
	return within(ctx, t, "GetVolume", t.call, func(ctx context.Context) (hypervisor.Volume, error) {
		return t.Host.GetVolume(ctx, pool, name)
	})
}

func (t timed) CreateVolume(
	ctx context.Context, pool hypervisor.Pool, spec hypervisor.VolumeSpec,
) (hypervisor.Volume, error) {
	return within(ctx, t, "CreateVolume", t.call, func(ctx context.Context) (hypervisor.Volume, error) {
		return t.Host.CreateVolume(ctx, pool, spec)
	})
}

func (t timed) ResizeVolume(ctx context.Context, pool hypervisor.Pool, name string, bytes int64) error {
	return t.do(ctx, "ResizeVolume", t.call, func(ctx context.Context) error {
		return t.Host.ResizeVolume(ctx, pool, name, bytes)
	})
}

func (t timed) DeleteVolume(ctx context.Context, pool hypervisor.Pool, name string) error {
	return t.do(ctx, "DeleteVolume", t.call, func(ctx context.Context) error {
		return t.Host.DeleteVolume(ctx, pool, name)
	})
}

func (t timed) AbortMigration(ctx context.Context, uuid string) error {
	return t.do(ctx, "AbortMigration", t.call, func(ctx context.Context) error {
		return t.Host.AbortMigration(ctx, uuid)
	})
}

func (t timed) HurryMigration(ctx context.Context, uuid string, postCopy bool) error {
	return t.do(ctx, "HurryMigration", t.call, func(ctx context.Context) error {
		return t.Host.HurryMigration(ctx, uuid, postCopy)
	})
}

func (t timed) GetJob(ctx context.Context, uuid string) (hypervisor.Job, error) {
	return within(ctx, t, "GetJob", t.call, func(ctx context.Context) (hypervisor.Job, error) {
		return t.Host.GetJob(ctx, uuid)
	})
}

func (t timed) GetClaim(ctx context.Context) (hypervisor.Claim, error) {
	return within(ctx, t, "GetClaim", t.call, t.Host.GetClaim)
}

func (t timed) SetClaim(ctx context.Context, claim hypervisor.Claim) error {
	return t.do(ctx, "SetClaim", t.call, func(ctx context.Context) error { return t.Host.SetClaim(ctx, claim) })
}

func (t timed) ReleaseClaim(ctx context.Context, clusterID string) error {
	return t.do(ctx, "ReleaseClaim", t.call, func(ctx context.Context) error {
		return t.Host.ReleaseClaim(ctx, clusterID)
	})
}

// PeekPool passes on what drivers may offer beyond the port: the size of a pool that isn't made.
func (t timed) PeekPool(ctx context.Context, pool hypervisor.Pool) (hypervisor.PoolInfo, error) {
	peeker, ok := t.Host.(interface {
		PeekPool(context.Context, hypervisor.Pool) (hypervisor.PoolInfo, error)
	})
	if !ok {
		return t.EnsurePool(ctx, pool)
	}
	return within(ctx, t, "PeekPool", t.call, func(ctx context.Context) (hypervisor.PoolInfo, error) {
		return peeker.PeekPool(ctx, pool)
	})
}

func (t timed) PlugNIC(ctx context.Context, uuid string, nic hypervisor.NIC) error {
	return t.do(ctx, "PlugNIC", t.call, func(ctx context.Context) error { return t.Host.PlugNIC(ctx, uuid, nic) })
}

func (t timed) SetFilters(ctx context.Context, uuid string, nics []hypervisor.NIC) error {
	return t.do(ctx, "SetFilters", t.call, func(ctx context.Context) error {
		return t.Host.SetFilters(ctx, uuid, nics)
	})
}

func (t timed) DropFilters(ctx context.Context, uuid string) error {
	return t.do(ctx, "DropFilters", t.call, func(ctx context.Context) error { return t.Host.DropFilters(ctx, uuid) })
}
