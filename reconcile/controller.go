package reconcile

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/extscheduler"
	"github.com/novaplan/novaplan/reconcile/fencing"
	"github.com/novaplan/novaplan/reconcile/firmware"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/housekeeping/imagecache"
	"github.com/novaplan/novaplan/reconcile/housekeeping/marker"
	"github.com/novaplan/novaplan/reconcile/housekeeping/sweep"
	"github.com/novaplan/novaplan/reconcile/housekeeping/trash"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/internal/chore"
	"github.com/novaplan/novaplan/reconcile/internal/connections"
	"github.com/novaplan/novaplan/reconcile/internal/progress"
	"github.com/novaplan/novaplan/reconcile/internal/reach"
	"github.com/novaplan/novaplan/reconcile/merge"
	"github.com/novaplan/novaplan/reconcile/observe"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/reconcile/operation/recovery"
	"github.com/novaplan/novaplan/reconcile/remedy/resolve"
	"github.com/novaplan/novaplan/reconcile/replica"
	"github.com/novaplan/novaplan/reconcile/site"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/stack"
)

// Controller observes hosts, computes and approves plans, and executes their operations. It is safe for concurrent use.
type Controller struct {
	rec          Record
	opts         Options
	log          *slog.Logger
	driver       hypervisor.Driver
	hosts        *connections.Set
	env          *operation.Env
	feed         *progress.Feed
	loop         *loopStatus
	fencer       *fencing.Fencer
	fleet        *reach.Fleet
	site         *site.Manager
	trash        *trash.Bin
	merger       *merge.Merger
	images       *imagecache.Cache
	markers      *marker.Keeper
	sweeper      *sweep.Sweeper
	upkeep       *chore.Keeper
	resolver     *resolve.Resolver
	watchesHosts atomic.Bool // RunFencing is running

	answers extscheduler.Memory                      // the external scheduler's answers for recent plans
	loads   atomic.Pointer[map[string]observed.Load] // the last measurement; see withLoads

	cephMeter observe.CephMeter

	// The controller has three locks, and takes them in the order approving, frozen, mu.
	//
	// approving comes first because it is held longest, across observations and commits. A takeover takes frozen while
	// it holds approving, so a worker that holds frozen must not wait for approving. Both sides only try frozen, because
	// either may hold it for as long as a host hangs. Every observation takes mu, under the other two or alone, so its
	// holder takes no other lock and calls neither a host nor the record.
	mu     sync.Mutex      // guards seen and halted
	seen   *observed.Fleet // the last observation
	halted bool

	aborts       aborts
	late         sync.Map // when each host was last left out of an observation, by its address
	downloads    sync.Map // the address of each download's temporary copy, by its subject and disk
	spentCopies  sync.Map // has the addresses of the copies that no download will go on with
	openBackups  openBackups
	parkedCauses sync.Map // the error with which each open operation was last parked, by its ID
	settling     sync.Map // the IDs of the operations after which settleAutostart has yet to run

	approving   chanMutex // serialises approvals and the work that must not overlap with one
	folderLooks folderLooks
	// frozen is read-locked by each worker on a frozen instance, and write-locked by a takeover.
	frozen      sync.RWMutex
	driftStatus atomic.Pointer[drift.Status] // nil unless the drift controller is running
}

// chanMutex is a mutex that may be held across calls to hosts and the record. It is a channel because the virtual time
// of testing/synctest stands still while a goroutine waits for a sync.Mutex.
type chanMutex chan struct{}

func (l chanMutex) Lock()   { l <- struct{}{} }
func (l chanMutex) Unlock() { <-l }

// New returns a controller for rec that reaches hosts through drv. It starts nothing by itself. Close releases its
// connections.
func New(rec Record, drv hypervisor.Driver, opts Options) *Controller {
	opts = opts.withDefaults()
	c := &Controller{
		rec: rec, opts: opts, log: opts.Log, feed: progress.NewFeed(),
		loop:      newLoopStatus(),
		driver:    drv,
		approving: make(chanMutex, 1),
	}
	c.hosts = connections.New(rec, drv, c.unseal)
	c.fleet = &reach.Fleet{
		Record: rec, Log: opts.Log, Limits: opts.Times.CallLimits(), Parallel: opts.ParallelHosts,
		Approving: c.approving,
		Open:      c.hosts.Host, LastObservation: c.LastObservation,
		Pools: func(st state.State) []spec.Pool { return c.poolsToObserve(st, nil) },
	}
	c.site = site.New(site.Env{
		Fleet: c.fleet, Changes: rec.Changes, Servers: c.Servers, Abort: c.AbortOperation, ParkedCause: c.ParkedCause,
		FreezeStrays: c.hosts.Guard.FreezeStrays,
	})
	c.images = &imagecache.Cache{Fleet: c.fleet}
	c.markers = &marker.Keeper{Fleet: c.fleet, Guard: c.hosts.Guard}
	c.sweeper = &sweep.Sweeper{Fleet: c.fleet, Relocate: c.relocateInstance}
	images, times := operation.AbortableImages(opts.Images), opts.Times.WithDefaults()
	c.env = &operation.Env{
		Env: hostwork.Env{
			Record: rec, Hosts: c.hosts, Endpoint: opts.Endpoint, Log: opts.Log, Limits: times.CallLimits(),
			PutBack: images.PutBack, HasSuccessor: c.hasSuccessor, HostSecret: opts.HostSecret,
			SettleAutostart: c.switchAutostart,
		},
		Judge: recovery.Judge, Images: images, Report: c.feed.Send, Trace: opts.Trace, Times: opts.Times,
		Uploaded: c.images.NoteUpload, Disown: c.images.Disown, Vacate: c.vacate,
		Backups: opts.Backups, Unseal: c.unseal, Shares: c.hosts.Guard,
	}
	c.env.Merger, _ = c.driver.(hypervisor.Merger)
	c.env.Rounds = replica.New(&c.env.Env, times.Stall)
	c.env.Firmware = &firmware.Keeper{
		State: rec.State, Commit: c.env.Commit, Seal: opts.Seal, Unseal: c.unseal, UnsealFormer: opts.UnsealFormer,
	}
	c.sweeper.Salvage = c.env.Firmware.Salvage
	c.upkeep = &chore.Keeper{Fleet: c.fleet, Firmware: c.env.Firmware}
	c.merger = &merge.Merger{Fleet: c.fleet, Env: c.env, Relabel: c.upkeep.SyncLabels}
	c.trash = &trash.Bin{Fleet: c.fleet, IsRead: c.isDownloading, Merge: c.merger.Run}
	c.fencer = fencing.New(fencing.Env{
		Record: rec, Fleet: fleetAdapter{hostsAdapter{c}}, Switches: opts.Switches, Unseal: c.unseal, Log: opts.Log,
		Blocklist:     opts.Blocklist,
		WasLeaderless: func() bool { return opts.Cluster != nil && opts.Cluster.WasLeaderless() },
	})
	c.resolver = resolve.New(c.fleet, c.env)
	c.env.Writers = writersAdapter{c.fencer, c}
	return c
}

func (c *Controller) unseal(s spec.Secret) (string, error) { return unseal(c.opts.Unseal, s) }

// State returns the current state of the record.
func (c *Controller) State() state.State { return c.rec.State() }

// Close closes the connections to all hosts. Guests and migrations continue.
func (c *Controller) Close() error { return c.hosts.Close() }

// Halt stops starting operations. Running operations finish, and the others stay pending in the record.
func (c *Controller) Halt() {
	c.mu.Lock()
	c.halted = true
	c.mu.Unlock()
	c.loop.wake()
}

func (c *Controller) isHalted() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.halted
}

// Follow delivers the progress of operations until ctx ends, and then closes the channel. A slow reader may miss
// progress, but never the end of an operation.
func (c *Controller) Follow(ctx context.Context) <-chan planner.Progress { return c.feed.Follow(ctx) }

// Transfer returns the latest report of the copy that an operation is making, or nil.
func (c *Controller) Transfer(id string) *planner.Progress { return c.feed.Transfer(id) }

// specOrCurrent returns given if it is not nil, or else the applied spec, or else an empty spec.
func (c *Controller) specOrCurrent(given *spec.Spec) *spec.Spec {
	if given != nil {
		return given
	}
	if st := c.rec.State(); st.Desired != nil {
		return st.Desired.Spec
	}
	return &spec.Spec{}
}

// wholeWith returns the blocks of all stacks, with those of part's stack taken from part, which may be nil.
func (c *Controller) wholeWith(part *spec.Spec) *spec.Spec {
	whole := c.rec.State().Whole()
	if part == nil || len(stack.CheckPart(part)) > 0 {
		return whole
	}
	return stack.Replace(whole, part)
}

func (c *Controller) checkLeader() error {
	if c.rec.Term() == 0 {
		return fmt.Errorf("%w: nothing can be carried out from here", ErrNotLeader)
	}
	return nil
}
