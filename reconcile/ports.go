package reconcile

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/task"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// Record is the replicated record as the controller needs it. A read-only record fails in Propose and has Term 0, which
// permits only observing and planning.
type Record interface {
	hostwork.Record
	// ProposeAll proposes several commands in order, more cheaply than one by one.
	ProposeAll(ctx context.Context, commands ...state.Command) ([]state.Result, error)
	// Changes returns a channel that is closed when the state changes. Call it before State to miss no change.
	Changes() <-chan struct{}
}

// Sizes looks up the sizes of images before they are fetched. The sizes are only displayed, so an error just means
// "unknown". It is called concurrently, and must not take longer than an observation of the hosts.
type Sizes interface {
	// SizeOf returns the size of the image in bytes, or 0 if it is unknown.
	SizeOf(ctx context.Context, image spec.Image) (int64, error)
}

// Cluster is the servers, as one of them sees them.
type Cluster interface {
	// Servers asks the voters where they run.
	Servers(ctx context.Context) plan.Servers
	TransferLeadership(ctx context.Context, name string) error
	// WasLeaderless reports whether this server has known no earlier leader lately, as after a loss of power.
	WasLeaderless() bool
}

// Options configure a Controller. Zero fields have defaults.
type Options struct {
	Images  operation.Images // if nil, the controller can only observe and plan
	Sizes   Sizes            // if nil, plans show no image sizes
	Cluster Cluster          // nil without a server
	// Tasks is the table in which the controller runs its tasks. By default it has one of its own.
	Tasks *task.Table
	// Prefetch gets images ready before their operations start. If it is nil, that is a step of those.
	Prefetch operation.Prefetcher
	// SweepSources, if not nil, removes what this machine keeps of the sources of volumes, as far as that is unneeded.
	SweepSources func()
	// CheckSource, if not nil, refuses the URLs that tenants may not use.
	CheckSource func(url string) error
	// Switches operates the hosts' fence devices. If it is nil, none works.
	Switches hypervisor.Switches
	// Blocklist shuts fenced hosts out of Ceph. If it is nil, their guests there wait until their power is off.
	Blocklist hypervisor.Blocklist
	// Unseal opens their options and the keys of Ceph pools. It defaults to the Open of Images.
	Unseal func(spec.Secret) (string, error)
	// Seal seals the copies of guests' UEFI variables and TPM state. If it is nil, none are made.
	Seal func(string) (spec.Secret, error)
	// UnsealFormer lets a takeover open such copies with the key of the cluster that made them. It may be nil.
	UnsealFormer func(cluster string, s spec.Secret) (string, error)
	// HostSecret returns the secret from which the certificates of the hosts' QEMU follow. Without it, each controller
	// gives the hosts new ones.
	HostSecret func() ([]byte, error)
	// Backups are the folders of this process that may keep backups.
	Backups backup.Folders
	// Contents returns the SHA-256 of an image of an offered spec, fetching the image if necessary. If it is nil,
	// offers must bring their own digests.
	// Concurrent calls for one image should share the download.
	Contents func(context.Context, spec.Image) (string, error)
	// SparseContents is Contents for a sparse digest. It is set if that is.
	SparseContents func(context.Context, spec.Image) (string, error)
	Endpoint       string        // address of this cluster's API, written into claims
	Parallelism    int           // limit on running operations, on top of the record's limits; default 10
	ParallelHosts  int           // limit on hosts that are queried at once; default 64
	Attempts       int           // number of hosts on which a create or migration is tried; default 3
	Retry          time.Duration // interval between retries of a parked operation; default 30 s
	Connect        time.Duration // least wait for a backup folder or a check of a host; default 5 s
	Times          operation.Times
	Log            *slog.Logger
	// Trace is called before and after each step; see operation.Env.
	Trace func(op state.Operation, step string, when operation.TracePoint)
	// TracePlan is called with each approved plan and the observation that it rests on, just before it is committed.
	TracePlan func(request string, plan *plan.Plan, seen *observed.Fleet)
}

func (o Options) withDefaults() Options {
	if o.Tasks == nil {
		o.Tasks = &task.Table{}
	}
	if o.Parallelism <= 0 {
		o.Parallelism = 10
	}
	if o.Attempts <= 0 {
		o.Attempts = 3
	}
	if o.Retry <= 0 {
		o.Retry = 30 * time.Second
	}
	if o.ParallelHosts <= 0 {
		o.ParallelHosts = 64
	}
	if o.Connect <= 0 {
		o.Connect = 5 * time.Second
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.SweepSources == nil {
		o.SweepSources = func() {}
	}
	if o.Images == nil {
		o.Images = noImages{}
	}
	if images, ok := o.Images.(Images); ok && o.Unseal == nil {
		o.Unseal = images.Open
	}
	return o
}

// unseal returns the text of a secret, for which it needs open only if the secret is sealed.
func unseal(open func(spec.Secret) (string, error), s spec.Secret) (string, error) {
	if plain, ok := s.Plain(); ok || s.IsZero() {
		return plain, nil
	}
	if open == nil {
		return "", errors.New("no secrets key is configured")
	}
	return open(s)
}

// Errors that callers can test for.
var (
	// ErrNotLeader means that this process doesn't lead, so it may not change anything.
	ErrNotLeader = commit.ErrNotLeader
	// ErrOldCopy means that the hosts were changed in an epoch that this record doesn't know.
	ErrOldCopy = errors.New("this record is an old copy")
	// ErrReadOnly means that this process can't write the record.
	ErrReadOnly = errors.New("the record is read-only")
)
