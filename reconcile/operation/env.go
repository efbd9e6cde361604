package operation

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/dhcp"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/disk/sharedpool"
	"github.com/novaplan/novaplan/reconcile/firmware"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/timed"
	"github.com/novaplan/novaplan/reconcile/replica"
	"github.com/novaplan/novaplan/spec"
)

// Image is an image in the cache of a pool: the backing file of root disks.
type Image = disk.Image

// Progress is called with bytes done of total; total is 0 when it isn't known.
type Progress = disk.Progress

// Images provides images and config drives.
type Images interface {
	// EnsureImage makes the image usable as a backing file in the pool. It is idempotent, and two
	// callers at once fetch and upload once. Errors of the source (unreadable, wrong checksum,
	// foreign backing file) wrap ErrImage: no other host will do better.
	EnsureImage(
		ctx context.Context, host hypervisor.Host, pool hypervisor.Pool, image spec.Image, progress Progress,
	) (Image, error)
	// Find returns the image of that spec.CacheKey if the pool has it, or else hypervisor.ErrNotFound.
	Find(ctx context.Context, host hypervisor.Host, pool hypervisor.Pool, key, format string) (Image, error)
	// EnsureFile is EnsureImage for content that needn't be fetched.
	EnsureFile(
		ctx context.Context, host hypervisor.Host, pool hypervisor.Pool, file disk.File, progress Progress,
	) (Image, error)
	// PutBack fills a cached image's volume again, under the name that overlays have for it, unless it is intact.
	PutBack(ctx context.Context, host hypervisor.Host, at disk.Ref, from disk.Original, progress Progress) error
	// FetchDisk returns a disk of an image as a qcow2 file; see spec.Volume for which.
	FetchDisk(ctx context.Context, image spec.Image, which string, progress Progress) (disk.File, error)
	// ConfigDrive returns the content of the instance's config drive; nil when it has none.
	ConfigDrive(
		desired *state.Desired, instance *state.Instance, kind spec.ConfigDrive, server disk.Server,
	) (*io.SectionReader, error)
	// ProvisionerOf returns the program that user data is written for. ConfigDrive reports data that can't be read.
	ProvisionerOf(userData spec.Secret) spec.Provisioner
}

// Env holds the dependencies and caches that all operations of a controller share.
type Env struct {
	hostwork.Env
	Rounds  *replica.Rounds
	Images  Images
	Writers Writers
	Shares  *sharedpool.Guard
	Merger  hypervisor.Merger // may be nil
	Judge   Judge             // see package recovery
	// Backups are the folders of this process that may keep backups.
	Backups  backup.Folders
	Unseal   func(spec.Secret) (string, error) // opens the keys of backup stores
	Firmware *firmware.Keeper
	// DHCP maintains the entries in the hosts' libvirt networks.
	DHCP dhcp.Keeper
	// Report receives the progress of steps and transfers. It must not block.
	Report func(planner.Progress)
	// Trace, if not nil, is called before and after each step. Tests use it to inject crashes.
	Trace func(op state.Operation, step string, when TracePoint)
	Times Times
	// Uploaded, if not nil, is told of each image that a pool has got for a tenant, or for disks that are no overlays.
	Uploaded func(*state.CachedImage)
	// Disown removes from the record the cached images that the domains of a host use, before its release.
	Disown func(context.Context, spec.Address, hypervisor.Host) error
	// Vacate deletes the cached images of a host before its release, and describes the files that stay.
	Vacate func(context.Context, spec.Address) (left []string, err error)

	baselines baselineCache
	uploads   backup.UploadLine
	exposed   sync.Map // by pool path, the revision in which warnIfExposed last warned
	equal     sync.Map // set of comparison values that found no difference
	overdue   sync.Map // by overdueKey, the error of noteOverdue
	listings  sync.Map // by host, a *sharedListing
	proofs    sync.Map // by sharing, the time at which probeSharedPool last succeeded

	borrowing loop.Locks[fileKey] // held while a migration provides that file; see provideBorrowed
}

// TracePoint says whether Env.Trace is called before or after a step.
type TracePoint string

// The trace points.
const (
	Before TracePoint = "before"
	After  TracePoint = "after"
)

// Times are the timeouts and intervals of operations. Zero fields take their value from DefaultTimes.
type Times struct {
	Call     time.Duration // timeout of a short call to a host that has no longer ones of its own
	Slow     time.Duration // timeout of a pivot, and of a start or a managed save of a small guest
	Patience time.Duration // how long an unresponsive host is retried before the operation is parked
	Resend   time.Duration // interval between repeated start, shutdown or unplug requests
	Poll     time.Duration // longest interval between polls of an action in progress
	Off      time.Duration // how long a small destroyed domain may take to go off
	Stall    time.Duration // how long a migration may go without progress
	Lease    time.Duration // how long storage may keep a dead host's locks; 90 s for Linux's NFS 4 server
}

// DefaultTimes returns the times for real hosts.
func DefaultTimes() Times {
	return Times{
		Call: timed.DefaultCall, Slow: timed.DefaultSlow, Patience: time.Minute,
		Resend: 10 * time.Second, Poll: 500 * time.Millisecond, Off: 15 * time.Second,
		Stall: 5 * time.Minute, Lease: 2 * time.Minute,
	}
}

// WithDefaults returns t with its zero fields set from DefaultTimes.
func (t Times) WithDefaults() Times {
	d := DefaultTimes()
	for _, f := range []struct{ have, want *time.Duration }{
		{&t.Call, &d.Call}, {&t.Slow, &d.Slow}, {&t.Patience, &d.Patience},
		{&t.Resend, &d.Resend}, {&t.Poll, &d.Poll}, {&t.Off, &d.Off}, {&t.Stall, &d.Stall}, {&t.Lease, &d.Lease},
	} {
		if *f.have <= 0 {
			*f.have = *f.want
		}
	}
	return t
}

// CallLimits returns the timeouts of single calls to a host.
func (t Times) CallLimits() timed.Limits { return timed.Limits{Call: t.Call, Slow: t.Slow} }

// abortMigration asks a host to abort the domain's migration.
func (w *Env) abortMigration(ctx context.Context, h hypervisor.Host, uuid string, log *slog.Logger) {
	if err := h.AbortMigration(ctx, uuid); err != nil && !errors.Is(err, hypervisor.ErrState) {
		log.Warn("can't abort the migration", "error", err)
	}
}
