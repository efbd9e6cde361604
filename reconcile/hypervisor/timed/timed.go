// Package timed wraps a host so that each short call has a deadline. Begin at [Wrap].
//
// Transfers, migrations, consoles and events have no deadline: they end with their context, or when their connection
// does. The caller can also interrupt the calls that copy data; see [WithAbort].
package timed

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// The defaults of Limits, which suit real hosts.
const (
	DefaultCall = 30 * time.Second
	DefaultSlow = 10 * time.Minute
)

// Limits are the timeouts of calls. A field that isn't positive takes its default. A host with longer timeouts of its
// own gets enough time for those; see [hypervisor.Allow].
type Limits struct {
	Call time.Duration // timeout of a short call
	Slow time.Duration // timeout of a call that may take minutes, such as a pivot
}

// Wrap returns host with a deadline on each short call.
func Wrap(host hypervisor.Host, limits Limits) hypervisor.Host { return WrapWithLog(host, limits, nil) }

// WrapWithLog is Wrap, and also logs each call at debug level. The attributes of log identify the request.
func WrapWithLog(host hypervisor.Host, limits Limits, log *slog.Logger) hypervisor.Host {
	call, slow := cmp.Or(max(limits.Call, 0), DefaultCall), cmp.Or(max(limits.Slow, 0), DefaultSlow)
	return timedHost{host: host, call: hypervisor.Allow(host, call), slow: hypervisor.Allow(host, slow), log: log}
}

// timedHost doesn't embed the host, so that a new method of hypervisor.Host can't lack a deadline unnoticed.
type timedHost struct {
	host       hypervisor.Host
	call, slow time.Duration
	log        *slog.Logger // nil disables logging
}

// Connection returns the wrapped host, for hypervisor.IdentityOf.
func (t timedHost) Connection() hypervisor.Host { return t.host }

// callWithin calls f with timeout d and logs the call.
func callWithin[T any](
	ctx context.Context, t timedHost, name string, d time.Duration, f func(context.Context) (T, error),
) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	began := time.Now()
	answer, err := f(ctx)
	t.logCall(name, began, err)
	return answer, err
}

// logCall logs a call that has returned.
func (t timedHost) logCall(name string, began time.Time, err error) {
	if t.log != nil && t.log.Enabled(context.Background(), slog.LevelDebug) {
		t.log.Debug("call", "call", name, "took", time.Since(began), "error", err)
	}
}

func (t timedHost) do(ctx context.Context, name string, d time.Duration, f func(context.Context) error) error {
	_, err := callWithin(ctx, t, name, d, func(ctx context.Context) (struct{}, error) { return struct{}{}, f(ctx) })
	return err
}

// Timeouts returns the wrapped host's own timeouts, for hypervisor.Allow.
func (t timedHost) Timeouts() hypervisor.Timeouts {
	if remote, ok := hypervisor.As[hypervisor.Remote](t.host); ok {
		return remote.Timeouts()
	}
	return hypervisor.Timeouts{}
}

func (t timedHost) HostInfo(ctx context.Context) (hypervisor.HostInfo, error) {
	return callWithin(ctx, t, "HostInfo", t.call, t.host.HostInfo)
}

func (t timedHost) MarkBoot(ctx context.Context) error {
	return t.do(ctx, "MarkBoot", t.call, t.host.MarkBoot)
}

func (t timedHost) IsBootMarked(ctx context.Context) (bool, error) {
	return callWithin(ctx, t, "IsBootMarked", t.call, t.host.IsBootMarked)
}

func (t timedHost) GuestUse(ctx context.Context) (map[string]hypervisor.Use, error) {
	return callWithin(ctx, t, "GuestUse", t.call, t.host.GuestUse)
}

func (t timedHost) CheckSubdriver(ctx context.Context, subdriver hypervisor.Subdriver) error {
	return t.do(ctx, "CheckSubdriver", t.call, func(ctx context.Context) error {
		return hypervisor.CheckSubdriver(ctx, t.host, subdriver)
	})
}

func (t timedHost) SurveyNetworks(ctx context.Context) (hypervisor.NetworkSurvey, error) {
	return callWithin(ctx, t, "SurveyNetworks", t.call, func(ctx context.Context) (hypervisor.NetworkSurvey, error) {
		return hypervisor.SurveyNetworks(ctx, t.host)
	})
}

func (t timedHost) Networks(ctx context.Context) ([]hypervisor.Network, error) {
	return callWithin(ctx, t, "Networks", t.call, t.host.Networks)
}

func (t timedHost) BaselineCPU(ctx context.Context, cpus []string) (string, error) {
	return callWithin(ctx, t, "BaselineCPU", t.call, func(ctx context.Context) (string, error) {
		return t.host.BaselineCPU(ctx, cpus)
	})
}

func (t timedHost) ExpandCPU(ctx context.Context, cpu string) (string, error) {
	return callWithin(ctx, t, "ExpandCPU", t.call, func(ctx context.Context) (string, error) {
		return t.host.ExpandCPU(ctx, cpu)
	})
}

func (t timedHost) CompareCPU(ctx context.Context, cpu string) (string, error) {
	return callWithin(ctx, t, "CompareCPU", t.call, func(ctx context.Context) (string, error) {
		return t.host.CompareCPU(ctx, cpu)
	})
}

func (t timedHost) ListDomains(ctx context.Context) ([]hypervisor.Domain, error) {
	return callWithin(ctx, t, "ListDomains", t.call, t.host.ListDomains)
}

func (t timedHost) GetDomain(ctx context.Context, uuid string) (hypervisor.Domain, error) {
	return callWithin(ctx, t, "GetDomain", t.call, func(ctx context.Context) (hypervisor.Domain, error) {
		return t.host.GetDomain(ctx, uuid)
	})
}

func (t timedHost) InspectDomain(ctx context.Context, uuid string) (hypervisor.Found, error) {
	return callWithin(ctx, t, "InspectDomain", t.call, func(ctx context.Context) (hypervisor.Found, error) {
		return t.host.InspectDomain(ctx, uuid)
	})
}

func (t timedHost) BackingFiles(ctx context.Context, uuid string) ([]string, error) {
	return callWithin(ctx, t, "BackingFiles", t.call, func(ctx context.Context) ([]string, error) {
		return t.host.BackingFiles(ctx, uuid)
	})
}

func (t timedHost) InspectDisks(ctx context.Context, uuid string) (hypervisor.Found, error) {
	return callWithin(ctx, t, "InspectDisks", t.call, func(ctx context.Context) (hypervisor.Found, error) {
		return t.host.InspectDisks(ctx, uuid)
	})
}

func (t timedHost) SampleFile(ctx context.Context, path string) (string, error) {
	return callWithin(ctx, t, "SampleFile", t.call, func(ctx context.Context) (string, error) {
		return t.host.SampleFile(ctx, path)
	})
}

func (t timedHost) CheckArrival(ctx context.Context, a hypervisor.Arrival) ([]hypervisor.Obstacle, error) {
	return callWithin(ctx, t, "CheckArrival", t.call, func(ctx context.Context) ([]hypervisor.Obstacle, error) {
		return t.host.CheckArrival(ctx, a)
	})
}

func (t timedHost) DefineDomain(ctx context.Context, def hypervisor.Definition) error {
	return t.do(ctx, "DefineDomain", t.call, func(ctx context.Context) error { return t.host.DefineDomain(ctx, def) })
}

func (t timedHost) ConfineDomain(ctx context.Context, uuid string, cpus hardware.CPUSet) error {
	return t.do(ctx, "ConfineDomain", t.call, func(ctx context.Context) error {
		return t.host.ConfineDomain(ctx, uuid, cpus)
	})
}

func (t timedHost) SetStamp(ctx context.Context, uuid string, stamp hypervisor.Stamp) error {
	return t.do(ctx, "SetStamp", t.call, func(ctx context.Context) error { return t.host.SetStamp(ctx, uuid, stamp) })
}

func (t timedHost) ShutdownDomain(ctx context.Context, uuid string) error {
	return t.do(ctx, "ShutdownDomain", t.call, func(ctx context.Context) error {
		return t.host.ShutdownDomain(ctx, uuid)
	})
}

func (t timedHost) DestroyDomain(ctx context.Context, uuid string) error {
	return t.do(ctx, "DestroyDomain", t.call, func(ctx context.Context) error {
		return t.host.DestroyDomain(ctx, uuid)
	})
}

func (t timedHost) PauseDomain(ctx context.Context, uuid string) error {
	return t.do(ctx, "PauseDomain", t.call, func(ctx context.Context) error { return t.host.PauseDomain(ctx, uuid) })
}

func (t timedHost) ResumeDomain(ctx context.Context, uuid string) error {
	return t.do(ctx, "ResumeDomain", t.call, func(ctx context.Context) error { return t.host.ResumeDomain(ctx, uuid) })
}

func (t timedHost) UndefineDomain(ctx context.Context, uuid string) error {
	return t.do(ctx, "UndefineDomain", t.call, func(ctx context.Context) error {
		return t.host.UndefineDomain(ctx, uuid)
	})
}

func (t timedHost) MeasureChanges(
	ctx context.Context, of hypervisor.Owner, disks []hypervisor.DiskCopy,
) (changes map[string]int64, err error) {
	err = t.do(ctx, "MeasureChanges", t.call, func(ctx context.Context) (err error) {
		changes, err = t.host.MeasureChanges(ctx, of, disks)
		return err
	})
	return changes, err
}

func (t timedHost) ListMarks(ctx context.Context, of hypervisor.Owner) (marks []string, err error) {
	err = t.do(ctx, "ListMarks", t.call, func(ctx context.Context) (err error) {
		marks, err = t.host.ListMarks(ctx, of)
		return err
	})
	return marks, err
}

func (t timedHost) DropMarks(ctx context.Context, of hypervisor.Owner, marks []string) error {
	return t.do(ctx, "DropMarks", t.call, func(ctx context.Context) error { return t.host.DropMarks(ctx, of, marks) })
}

func (t timedHost) EndCopy(ctx context.Context, uuid string) error {
	return t.do(ctx, "EndCopy", t.call, func(ctx context.Context) error { return t.host.EndCopy(ctx, uuid) })
}

func (t timedHost) AttachDisk(ctx context.Context, uuid string, disk hypervisor.Disk) error {
	return t.do(ctx, "AttachDisk", t.call, func(ctx context.Context) error {
		return t.host.AttachDisk(ctx, uuid, disk)
	})
}

func (t timedHost) DetachDisk(ctx context.Context, uuid, path string) error {
	return t.do(ctx, "DetachDisk", t.call, func(ctx context.Context) error {
		return t.host.DetachDisk(ctx, uuid, path)
	})
}

func (t timedHost) TuneDomain(ctx context.Context, uuid string, macs []string, was, now spec.Tuning) error {
	return t.do(ctx, "TuneDomain", t.call, func(ctx context.Context) error {
		return t.host.TuneDomain(ctx, uuid, macs, was, now)
	})
}

func (t timedHost) LimitDisk(ctx context.Context, uuid, path string, limits hypervisor.IOLimits) error {
	return t.do(ctx, "LimitDisk", t.call, func(ctx context.Context) error {
		return t.host.LimitDisk(ctx, uuid, path, limits)
	})
}

func (t timedHost) ResizeDisk(ctx context.Context, uuid, path string, bytes int64) error {
	return t.do(ctx, "ResizeDisk", t.call, func(ctx context.Context) error {
		return t.host.ResizeDisk(ctx, uuid, path, bytes)
	})
}

func (t timedHost) EnsurePool(ctx context.Context, pool hypervisor.Pool) (hypervisor.PoolInfo, error) {
	return callWithin(ctx, t, "EnsurePool", t.call, func(ctx context.Context) (hypervisor.PoolInfo, error) {
		return t.host.EnsurePool(ctx, pool)
	})
}

func (t timedHost) ListVolumes(ctx context.Context, pool hypervisor.Pool) ([]hypervisor.Volume, error) {
	return callWithin(ctx, t, "ListVolumes", t.call, func(ctx context.Context) ([]hypervisor.Volume, error) {
		return t.host.ListVolumes(ctx, pool)
	})
}

func (t timedHost) SelectVolumes(
	ctx context.Context, pool hypervisor.Pool, describe hypervisor.Selection,
) ([]hypervisor.Volume, error) {
	return callWithin(ctx, t, "ListVolumes", t.call, func(ctx context.Context) ([]hypervisor.Volume, error) {
		return t.host.SelectVolumes(ctx, pool, describe)
	})
}

func (t timedHost) GetVolume(ctx context.Context, pool hypervisor.Pool, name string) (hypervisor.Volume, error) {
	return callWithin(ctx, t, "GetVolume", t.call, func(ctx context.Context) (hypervisor.Volume, error) {
		return t.host.GetVolume(ctx, pool, name)
	})
}

func (t timedHost) CreateVolume(
	ctx context.Context, pool hypervisor.Pool, want hypervisor.VolumeSpec,
) (made hypervisor.Volume, err error) {
	create := func(ctx context.Context) (err error) {
		made, err = t.host.CreateVolume(ctx, pool, want)
		return err
	}
	// A clone in Ceph may need a copy of its parent first. A host with timeouts of its own limits each call for that.
	if pool.Type() == spec.PoolRBD && want.BackingPath != "" && t.Timeouts().Read > 0 {
		err = t.doUnbounded("CreateVolume", func() error { return create(ctx) })
	} else {
		err = t.do(ctx, "CreateVolume", t.call, create)
	}
	return made, err
}

func (t timedHost) ResizeVolume(ctx context.Context, pool hypervisor.Pool, name string, bytes int64) error {
	return t.do(ctx, "ResizeVolume", t.call, func(ctx context.Context) error {
		return t.host.ResizeVolume(ctx, pool, name, bytes)
	})
}

func (t timedHost) DeleteVolume(ctx context.Context, pool hypervisor.Pool, name string) error {
	return t.do(ctx, "DeleteVolume", t.call, func(ctx context.Context) error {
		return t.host.DeleteVolume(ctx, pool, name)
	})
}

func (t timedHost) AbortMigration(ctx context.Context, uuid string) error {
	return t.do(ctx, "AbortMigration", t.call, func(ctx context.Context) error {
		return t.host.AbortMigration(ctx, uuid)
	})
}

// FindRoute may have to wait out several addresses that don't answer.
func (t timedHost) FindRoute(ctx context.Context, req hypervisor.RouteRequest) (hypervisor.Route, error) {
	return callWithin(ctx, t, "FindRoute", 2*t.call, func(ctx context.Context) (hypervisor.Route, error) {
		return t.host.FindRoute(ctx, req)
	})
}

func (t timedHost) HurryMigration(ctx context.Context, uuid string, mode hypervisor.HurryMode) error {
	return t.do(ctx, "HurryMigration", t.call, func(ctx context.Context) error {
		return t.host.HurryMigration(ctx, uuid, mode)
	})
}

func (t timedHost) GetJob(ctx context.Context, uuid string) (hypervisor.JobProgress, error) {
	return callWithin(ctx, t, "GetJob", t.call, func(ctx context.Context) (hypervisor.JobProgress, error) {
		return t.host.GetJob(ctx, uuid)
	})
}

func (t timedHost) GetClaim(ctx context.Context) (hypervisor.Claim, error) {
	return callWithin(ctx, t, "GetClaim", t.call, t.host.GetClaim)
}

func (t timedHost) SetClaim(ctx context.Context, claim hypervisor.Claim) error {
	return t.do(ctx, "SetClaim", t.call, func(ctx context.Context) error { return t.host.SetClaim(ctx, claim) })
}

func (t timedHost) ReleaseClaim(ctx context.Context, clusterID string) error {
	return t.do(ctx, "ReleaseClaim", t.call, func(ctx context.Context) error {
		return t.host.ReleaseClaim(ctx, clusterID)
	})
}

// PeekPool forwards an optional driver method, which reads a pool's size without creating the pool.
func (t timedHost) PeekPool(ctx context.Context, pool hypervisor.Pool) (hypervisor.PoolInfo, error) {
	peeker, ok := hypervisor.As[interface {
		PeekPool(context.Context, hypervisor.Pool) (hypervisor.PoolInfo, error)
	}](t.host)
	if !ok {
		return t.EnsurePool(ctx, pool)
	}
	return callWithin(ctx, t, "PeekPool", t.call, func(ctx context.Context) (hypervisor.PoolInfo, error) {
		return peeker.PeekPool(ctx, pool)
	})
}

func (t timedHost) PlugNIC(ctx context.Context, uuid string, nic hypervisor.NIC) error {
	return t.do(ctx, "PlugNIC", t.call, func(ctx context.Context) error { return t.host.PlugNIC(ctx, uuid, nic) })
}

func (t timedHost) ChangeMedium(ctx context.Context, uuid string, drive hypervisor.Drive) error {
	return t.do(ctx, "ChangeMedium", t.call, func(ctx context.Context) error {
		return t.host.ChangeMedium(ctx, uuid, drive)
	})
}

func (t timedHost) AttachNIC(ctx context.Context, def hypervisor.Definition, mac string) error {
	return t.do(ctx, "AttachNIC", t.call, func(ctx context.Context) error { return t.host.AttachNIC(ctx, def, mac) })
}

func (t timedHost) DetachNIC(ctx context.Context, uuid, mac string) error {
	return t.do(ctx, "DetachNIC", t.call, func(ctx context.Context) error { return t.host.DetachNIC(ctx, uuid, mac) })
}

func (t timedHost) SetFilters(ctx context.Context, uuid string, nics []hypervisor.NIC) error {
	return t.do(ctx, "SetFilters", t.call, func(ctx context.Context) error {
		return t.host.SetFilters(ctx, uuid, nics)
	})
}

func (t timedHost) DropFilters(ctx context.Context, uuid string) error {
	return t.do(ctx, "DropFilters", t.call, func(ctx context.Context) error { return t.host.DropFilters(ctx, uuid) })
}

// Reserve implements hypervisor.Reserver. It makes a call for each entry that changes.
func (t timedHost) Reserve(ctx context.Context, want []hypervisor.Reservation) ([]hypervisor.Hindrance, error) {
	reserver, ok := hypervisor.As[hypervisor.Reserver](t.host)
	if !ok {
		return nil, nil
	}
	return callWithin(ctx, t, "Reserve", t.slow, func(ctx context.Context) ([]hypervisor.Hindrance, error) {
		return reserver.Reserve(ctx, want)
	})
}

// Tidy implements hypervisor.Tidier. It makes calls for each domain and pool.
func (t timedHost) Tidy(ctx context.Context) ([]string, error) {
	tidier, ok := hypervisor.As[hypervisor.Tidier](t.host)
	if !ok {
		return nil, nil
	}
	return callWithin(ctx, t, "Tidy", t.slow, tidier.Tidy)
}
