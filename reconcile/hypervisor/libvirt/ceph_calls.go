package libvirt

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"
	"golang.org/x/sync/semaphore"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/rpcconn"
	"github.com/novaplan/novaplan/spec"
)

// When Ceph hangs, libvirt's calls for its pools fail after 30 s, one after the other, and those for its guests may
// never return. Five of them would silence the shared connection. So they have connections of their own, one for each
// pool and one for all guests, on each of which at most callSlots are unanswered.

// cephPatience is just below the time after which libvirt gives up on Ceph. Its errno is meaningless, so only the time
// tells a timeout from a refusal.
const cephPatience = 29 * time.Second

// cephState is what a host knows about Ceph.
type cephState struct {
	pools   sync.Map  // a *cephPool for each path
	parents *sync.Map // the driver's
	guests  cephLane
	domains sync.Map     // for each UUID, whether the domain has been seen with a disk in Ceph
	hasKeys cached[bool] // whether the host has any secret for Ceph
}

// cephLane is a connection for calls that may wait for Ceph.
type cephLane struct {
	side      sideSession
	turn      *semaphore.Weighted // of callSlots
	overdue   atomic.Int32        // counts the calls that are unanswered after their time limit
	stalledAt atomic.Int64        // in Unix nanoseconds, when a call last timed out; 0 once Ceph has answered
}

// isStalled reports whether the last call that needed Ceph has timed out, and not long ago.
func (l *cephLane) isStalled() bool {
	return time.Since(time.Unix(0, l.stalledAt.Load())) < 2*time.Minute
}

func (l *cephLane) noteStall() { l.stalledAt.Store(time.Now().UnixNano()) }

// cephCall is a kind of call for a Ceph pool.
type cephCall struct {
	kind  callKind
	local bool // libvirt doesn't ask Ceph, but needs the pool's lock
	long  bool // libvirt may hold that lock for minutes, so other calls wait here, where their time doesn't run
}

var (
	cephLookup = cephCall{local: true}
	cephRead   = cephCall{}
	cephScan   = cephCall{long: true}
	cephChange = cephCall{kind: changeCall}
	cephRemove = cephCall{kind: changeCall, long: true}
)

func isCeph(pool hypervisor.Pool) bool { return pool.Type() == spec.PoolRBD }
func isInCeph(file string) bool        { return hypervisor.TypeOf(file) == spec.PoolRBD }

// cephFault returns a PoolError that only quotes its cause, so that nobody decides by the errno.
func cephFault(fault hypervisor.PoolFault, cause any) error {
	return &hypervisor.PoolError{Fault: fault, Err: fmt.Errorf("%v", cause)}
}

// cephSilence returns the error of a call that has waited for Ceph in vain.
func cephSilence(kind callKind, cause any) error {
	if kind == readCall {
		return cephFault(hypervisor.PoolCephSilent, cause)
	}
	return &hypervisor.PoolError{Fault: hypervisor.PoolCephSilent, Err: fmt.Errorf("%w: %v", hypervisor.ErrUnknown, cause)}
}

const earlierCallWaits = "an earlier call still waits for it"

// do runs a call for the pool. It fails at once while another is overdue.
func (p *cephPool) do(ctx context.Context, c cephCall, fn func(*golibvirt.Libvirt) error) error {
	weight, limit := int64(1), p.h.opts.CallTimeout
	if c.long {
		weight, limit = callSlots, p.h.opts.MeasureTimeout
	} else if c == cephRead { // libvirt would run them one by one, each for 30 s if Ceph hangs.
		weight = callSlots - 1
	}
	if err := p.turn.Acquire(ctx, weight); err != nil {
		return p.h.blameCeph(ctx, readCall, &rpcconn.NotSentError{Err: err})
	}
	release := sync.OnceFunc(func() { p.turn.Release(weight) })
	if p.overdue.Load() > 0 {
		release()
		return cephSilence(readCall, earlierCallWaits)
	}
	if p.isStalled() && c.kind == readCall { // A late answer still shows that Ceph is back.
		limit = p.h.opts.JobTimeout
	}
	if deadline, ok := ctx.Deadline(); ok && c == cephRead {
		limit = min(limit, max(time.Until(deadline), p.h.opts.JobTimeout))
	}
	err := p.run(ctx, p.h, limit, release, func(rpc *golibvirt.Libvirt) error {
		began := time.Now()
		inTime := time.AfterFunc(limit, func() { p.overdue.Add(1); p.noteStall(); release() })
		err := fn(rpc)
		if !inTime.Stop() {
			p.overdue.Add(-1)
		}
		if reply.Is(err) && !c.local && time.Since(began) >= cephPatience {
			p.noteStall()
			return cephSilence(c.kind, err)
		}
		if err == nil && !c.local {
			p.stalledAt.Store(0)
		}
		return err
	})
	return p.h.blameCeph(ctx, c.kind, err)
}

// askCeph is cephPool.do for a call with a result.
func askCeph[T any](ctx context.Context, p *cephPool, c cephCall, fn func(*golibvirt.Libvirt) (T, error)) (T, error) {
	var value, none T
	if err := p.do(ctx, c, func(rpc *golibvirt.Libvirt) (err error) { value, err = fn(rpc); return err }); err != nil {
		return none, err
	}
	return value, nil
}

// run makes a call on the lane, and calls ended once libvirt no longer works on it. The connection has no heartbeat, so
// it ends with the shared one.
func (l *cephLane) run(
	ctx context.Context, h *host, limit time.Duration, ended func(), fn func(*golibvirt.Libvirt) error,
) error {
	s, err := l.side.connectBeside(ctx, h, limit)
	if err != nil {
		ended()
		return err
	}
	var began atomic.Bool
	err = s.run(ctx, limit, func(rpc *golibvirt.Libvirt) error {
		began.Store(true)
		defer ended()
		return fn(rpc)
	})
	if errors.As(err, new(*rpcconn.NotSentError)) && !began.Load() {
		ended()
	}
	if errors.As(err, new(*staleError)) {
		s.close(err)
	}
	return err
}

// blameCeph turns a timeout into a PoolError if the host itself answers.
func (h *host) blameCeph(ctx context.Context, kind callKind, err error) error {
	if !errors.Is(err, context.DeadlineExceeded) || hypervisor.TimedOut(err) == hypervisor.Connecting {
		return err
	}
	if !h.isAnswering(context.WithoutCancel(ctx)) {
		return err
	}
	return cephSilence(kind, err)
}

type apartKey struct{}

// apartIfOnCeph returns a context whose calls avoid the shared connection, if a domain has a disk in Ceph or is about
// to open one.
func (h *host) apartIfOnCeph(ctx context.Context, id string, files ...string) context.Context {
	if h.isOnCeph(id) || slices.ContainsFunc(files, isInCeph) {
		return context.WithValue(ctx, apartKey{}, true)
	}
	return ctx
}

func (h *host) isOnCeph(id string) bool {
	onCeph, _ := h.ceph.domains.Load(id)
	return onCeph == true
}

func (h *host) hasGuestsOnCeph() bool {
	for _, onCeph := range h.ceph.domains.Range {
		if onCeph == true {
			return true
		}
	}
	return false
}

// doApart is host.doWithTimeout for the contexts of apartIfOnCeph.
func (h *host) doApart(ctx context.Context, limit time.Duration, fn func(*golibvirt.Libvirt) error) error {
	lane := &h.ceph.guests
	waiting, cancel := context.WithTimeout(ctx, h.opts.MeasureTimeout)
	defer cancel()
	if err := lane.turn.Acquire(waiting, 1); err != nil {
		return h.blameCeph(ctx, readCall, &rpcconn.NotSentError{Err: err})
	}
	return h.blameCeph(ctx, changeCall, lane.run(ctx, h, limit, func() { lane.turn.Release(1) }, fn))
}

// isCephStalled reports whether the last call for some pool has timed out.
func (h *host) isCephStalled() bool {
	for _, p := range h.ceph.pools.Range {
		if p.(*cephPool).isStalled() {
			return true
		}
	}
	return false
}

// hasCephKeys reports whether any guest of the host could log in to Ceph. It asks once in a while.
func (h *host) hasCephKeys(ctx context.Context) bool {
	has, _ := h.ceph.hasKeys.get(hypervisor.WithMaxAge(ctx, accessLifetime), h, func(ctx context.Context) (bool, error) {
		secrets, _ := queryWithin(ctx, h, h.opts.JobTimeout, func(rpc *golibvirt.Libvirt) ([]golibvirt.Secret, error) {
			secrets, _, err := rpc.ConnectListAllSecrets(1, 0)
			return secrets, err
		})
		return slices.ContainsFunc(secrets, func(s golibvirt.Secret) bool {
			return s.UsageType == int32(golibvirt.SecretUsageTypeCeph) && s.UsageID != claimUsage
		}), nil
	})
	return has
}

// mayBeOnCeph is isOnCeph, and also true for a domain that hasn't been read yet on a host with keys.
func (h *host) mayBeOnCeph(ctx context.Context, dom golibvirt.Domain) bool {
	onCeph, known := h.ceph.domains.Load(uuidText(dom.UUID))
	return onCeph == true || !known && h.hasCephKeys(ctx)
}

// forgetUnlisted bounds the memory of cephState.domains.
func (c *cephState) forgetUnlisted(listed []golibvirt.DomainStatsRecord) {
	exists := map[any]bool{}
	for _, r := range listed {
		exists[uuidText(r.Dom.UUID)] = true
	}
	for id := range c.domains.Range {
		if !exists[id] {
			c.domains.Delete(id)
		}
	}
}
