package libvirt

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"
	"golang.org/x/sync/semaphore"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/capsxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/dial"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/rpcconn"
	"github.com/novaplan/novaplan/spec/hardware"
)

// Driver opens libvirt hosts.
type Driver struct {
	opts         Options
	hosts        sync.Map // the latest open *host of each URI
	leaseWatches sync.Map // a *sanlock.Watch for each directory of leases
	cloneParents sync.Map // for each path, a channel that is closed once it has a clone
}

// New returns a driver.
func New(opts Options) *Driver { return &Driver{opts: opts.withDefaults()} }

var _ hypervisor.Driver = (*Driver)(nil)

// Open implements hypervisor.Driver. It fails when a URI can't be parsed; the host is dialled in the background.
func (d *Driver) Open(_ context.Context, target hypervisor.Target) (hypervisor.Host, error) {
	h, err := d.open(target)
	if err != nil {
		return nil, err
	}
	d.hosts.Store(h.uri, h)
	return h, nil
}

// borrow returns another host than the one that is called. It prefers one that is open, for its spare sessions.
func (d *Driver) borrow(target hypervisor.Target) (h *host, release func(), err error) {
	if open, ok := d.hosts.Load(target.URI); ok {
		return open.(*host), func() {}, nil
	}
	h, err = d.open(hypervisor.Target{Name: target.Name, URI: target.URI})
	return h, func() { _ = h.Close() }, err
}

func (d *Driver) open(target hypervisor.Target) (*host, error) {
	endpoint, err := dial.ParseURI(target.URI)
	if err != nil {
		return nil, fmt.Errorf("host %s: %w", target.Name, err)
	}
	if target.PeerURI != "" {
		if _, err := dial.ParseURI(target.PeerURI); err != nil {
			return nil, fmt.Errorf("host %s: peer URI: %w", target.Name, err)
		}
	}
	switch target.VirtType {
	case "", "kvm", "qemu":
	default:
		return nil, fmt.Errorf("host %s: virtualisation type %q: want kvm or qemu", target.Name, target.VirtType)
	}
	endpoint.Timeout = d.opts.DialTimeout
	h := &host{
		driver:   d,
		name:     target.Name,
		uri:      target.URI,
		virtType: target.VirtType,
		endpoint: endpoint,
		opts:     d.opts,
		poolLock: make(chan struct{}, 1),
		pools:    map[string]golibvirt.StoragePool{},
		access:   map[string]poolAccess{},
		vouched:  map[string]bool{},
	}
	h.hangs.hangs, h.hangs.waiting = map[string]hang{}, map[*storageNeed]func(hypervisor.PoolFault){}
	h.opts.Logger = h.opts.Logger.With("host", target.Name)
	h.background, h.stop = context.WithCancel(context.Background())
	h.leaseWatches = &d.leaseWatches
	h.events = newEventHub()
	h.cephLogins, h.ceph.parents, h.ceph.guests.turn = target.Ceph, &d.cloneParents, semaphore.NewWeighted(callSlots)
	h.helpers.Store(rand.Uint32())
	h.supervisor = startSupervisor(endpoint, h.opts, h.onSession)
	return h, nil
}

// host is one libvirt host.
type host struct {
	driver   *Driver
	name     string
	uri      string
	virtType string
	endpoint dial.Endpoint
	opts     Options

	supervisor *supervisor
	events     *eventHub

	// background ends with Close. Work that outlives the call that started it runs under this context.
	background context.Context
	stop       context.CancelFunc
	// ownSessions has the sessions of withOwnSession as its keys.
	ownSessions sync.Map
	spares      sync.Map // a set of *spareSession
	// longCalls is above zero while changeDomainPatiently has a call on a connection that others use.
	longCalls atomic.Int32

	jobQueries pendingJobQueries
	addresses  addressCache
	cpuMeter   cpuMeter
	info       cached[hypervisor.HostInfo]
	networks   cached[hypervisor.NetworkSurvey]
	devices    cached[[]hardware.Device]
	bootID     cached[string]
	safeguards sync.Map // the caches of readSafeguard, by question

	displayPorts sync.Map // the UUIDs of the domains that were seen with a display on the loopback
	load         cached[hypervisor.Load]
	claim        atomic.Pointer[golibvirt.Secret] // the secret that held the claim last
	stats        statsReader
	bindingsMu   sync.Mutex                       // held while deleting stale filter bindings
	platform     atomic.Pointer[capsxml.Platform] // as of the last HostInfo

	leaseWatches *sync.Map // the driver's

	ceph       cephState
	cephLogins func(ctx context.Context, pool string) (hypervisor.CephLogin, error)
	helpers    atomic.Uint32 // see helperID

	hasConnected atomic.Bool // a connector has started; see hasTunnels

	hangs storageHangs
	// endingCopiers is the set of the lasting copiers that wait for their storage in order to end.
	endingCopiers sync.Map
	busyCopiers   sync.Map // the set of the UUIDs of the lasting copiers that calls are using

	poolLock chan struct{} // a semaphore held while finding or defining a pool
	poolMu   sync.Mutex
	pools    map[string]golibvirt.StoragePool // known pools by path
	access   map[string]poolAccess            // by path
	vouched  map[string]bool                  // paths passed to VouchPool
	groups   sync.Map                         // the set of the paths of volume groups that were opened
	scanned  map[string]hypervisor.FileInfo   // files as they were throughout a scan, by path
	scans    sync.Map                         // a *poolScans for each pool's UUID

	subfolders subfolders
}

var _ hypervisor.Host = (*host)(nil)

var _ hypervisor.Remote = (*host)(nil)

// Connect implements hypervisor.Remote.
func (h *host) Connect(ctx context.Context) error {
	_, err := h.supervisor.session(ctx)
	return h.failRead("connect", err)
}

// Timeouts implements hypervisor.Remote.
func (h *host) Timeouts() hypervisor.Timeouts { return h.opts.timeouts() }

// ShowWait implements hypervisor.Remote.
func (h *host) ShowWait(stage hypervisor.Stage) (done func()) {
	if h.opts.ShowWait == nil {
		return func() {}
	}
	return h.opts.ShowWait(h.name, stage)
}

// Close implements hypervisor.Host.
func (h *host) Close() error {
	h.driver.hosts.CompareAndDelete(h.uri, h)
	h.leaveSubfolders()
	h.stop()
	for own := range h.ownSessions.Range {
		own.(*session).close(errClosed) // the program may exit next, and must not cut a stream off
	}
	h.supervisor.close()
	h.events.close()
	return nil
}

// do runs one RPC call on the shared connection. If the call only reads and finds the session stale, fn runs again on a
// new one.
func (h *host) do(ctx context.Context, fn func(rpc *golibvirt.Libvirt) error) error {
	return h.doWithTimeout(ctx, h.opts.callTimeout(ctx), fn)
}

func (h *host) doWithTimeout(ctx context.Context, limit time.Duration, fn func(rpc *golibvirt.Libvirt) error) error {
	if ctx.Value(apartKey{}) != nil {
		return h.doApart(ctx, limit, fn)
	}
	if need, ok := ctx.Value(storageNeedKey{}).(storageNeed); ok {
		return h.doWatched(ctx, need, limit, fn)
	}
	return h.doShared(ctx, limit, fn)
}

func (h *host) doShared(ctx context.Context, limit time.Duration, fn func(rpc *golibvirt.Libvirt) error) error {
	for repeats := 0; ; {
		s, err := h.supervisor.session(ctx)
		if err != nil {
			return err
		}
		err = s.do(ctx, limit, fn)
		if notSent, ok := errors.AsType[*rpcconn.NotSentError](err); ok && errors.Is(notSent, errReplaced) {
			continue
		}
		stale, ok := errors.AsType[*staleError](err)
		if !ok || repeats > 0 || !s.renew(ctx, stale.cause.Subdriver) || !stale.repeatable {
			return err
		}
		repeats++
	}
}

// query runs one RPC call on the shared connection and returns its result. A result that arrives after the wait has
// ended is dropped.
func query[T any](ctx context.Context, h *host, fn func(rpc *golibvirt.Libvirt) (T, error)) (T, error) {
	return queryWithin(ctx, h, h.opts.callTimeout(ctx), fn)
}

// queryWithin is query with a time limit of its own.
func queryWithin[T any](
	ctx context.Context, h *host, limit time.Duration, fn func(rpc *golibvirt.Libvirt) (T, error),
) (T, error) {
	answer := make(chan T, 1)
	err := h.doWithTimeout(ctx, limit, func(rpc *golibvirt.Libvirt) error {
		value, err := fn(rpc)
		if err == nil {
			answer <- value
		}
		return err
	})
	if err != nil {
		var none T
		return none, err
	}
	return <-answer, nil
}

// cancelPolicy determines what happens to a long call when its context ends.
type cancelPolicy int

const (
	closeOnCancel    cancelPolicy = iota // close the connection, which interrupts the call
	continueOnCancel                     // let the call finish in the background
)

// withOwnSession runs fn, one long RPC call, on a dedicated connection that is closed when fn returns. If ctx ends
// first, it returns a lostError at once, and onCancel decides the fate of the call.
func (h *host) withOwnSession(ctx context.Context, onCancel cancelPolicy, fn func(s *session) error) error {
	began := time.Now()
	own, err := openSession(ctx, h.endpoint, h.opts)
	if err != nil {
		return &rpcconn.NotSentError{Err: err}
	}
	done := make(chan error, 1)
	h.ownSessions.Store(own, nil)
	stop := context.AfterFunc(h.background, func() { own.close(errClosed) })
	go func() {
		err := own.classify(fn(own))
		stop()
		own.close(errClosed)
		h.ownSessions.Delete(own)
		done <- err
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		if onCancel == closeOnCancel {
			own.close(ctx.Err())
		}
		return &lostError{endOfWait(ctx, began)}
	}
}
