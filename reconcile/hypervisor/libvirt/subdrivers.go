package libvirt

import (
	"context"
	"errors"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

// On a modular host, virtproxyd passes all calls on to virtqemud, which passes some on to virtstoraged and its kin.
// They open these connections once for each client and never renew them. When a daemon restarts, the session is
// therefore stale: it answers, but fails every call for that daemon until it is replaced.

var errReplaced = errors.New("the connection was renewed after a restart of one of libvirt's daemons")

// staleError is the error of a call on a stale session. It doesn't wrap libvirt's reply, which callers would take for
// proof that the call has failed.
type staleError struct {
	cause      *hypervisor.SubdriverError
	repeatable bool
}

func (e *staleError) Error() string { return e.cause.Error() }
func (e *staleError) Unwrap() error { return e.cause }

// classifyReply returns a reply unchanged unless it comes from a daemon that failed to pass the call on.
func (s *session) classifyReply(err error) error {
	answer, _ := reply.From(err)
	cause := &hypervisor.SubdriverError{Subdriver: answer.Subdriver, Detail: answer.Message}
	broken := answer.IsConnectionBroken()
	switch {
	case answer.IsSubdriverMissing(), broken && s.unprivileged && answer.Subdriver == hypervisor.SubdriverNWFilter:
		cause.Missing = true
		return cause
	case !broken:
		return err
	case !s.reachesQEMUDriver():
		cause.Subdriver = hypervisor.SubdriverQEMU
	case answer.Subdriver == hypervisor.SubdriverQEMU:
		return err // The driver itself reports that it has lost a helper, such as virtlogd or a migration's peer.
	}
	return &lostError{&staleError{cause, answer.Repeatable}}
}

func (s *session) reachesQEMUDriver() bool {
	done := make(chan error, 1)
	go func() { done <- ping(s.rpc) }()
	select {
	case err := <-done:
		return err == nil
	case <-time.After(s.pingTimeout):
		return false
	}
}

func isSubdriverMissing(err error) bool {
	failure, ok := errors.AsType[*hypervisor.SubdriverError](err)
	return ok && failure.Missing && failure.Subdriver != hypervisor.SubdriverQEMU
}

// renewal is a request to replace a session that has lost a subdriver.
type renewal struct {
	subdriver hypervisor.Subdriver
	done      chan struct{}
}

// renew asks the supervisor to replace its stale session s, and reports whether the next call will use another.
func (s *session) renew(ctx context.Context, subdriver hypervisor.Subdriver) bool {
	request := renewal{subdriver, make(chan struct{})}
	for requests := s.renewNow; ; requests = nil {
		select {
		case requests <- request:
		case <-request.done:
			return s.isReplaced()
		case <-s.replaced:
			return true
		case <-s.done():
			return true
		case <-ctx.Done():
			return false
		}
	}
}

func (s *session) isReplaced() bool {
	select {
	case <-s.replaced:
		return true
	default:
		return false
	}
}

// replace returns the session to use instead of a stale one. That is the stale one itself if there can be no other yet,
// because it still serves the other subdrivers. Migrations, transfers and consoles have their own sessions.
func (s *supervisor) replace(stale *session, subdriver hypervisor.Subdriver) *session {
	if !s.renewals.allow(subdriver, time.Now()) {
		return stale
	}
	fresh, err := openSession(s.ctx, s.endpoint, s.opts)
	if err != nil {
		s.opts.Logger.Debug("dial failed", "uri_host", s.endpoint.Host, "error", err)
		return stale
	}
	s.opts.Logger.Info("connected again, because a driver of libvirt has restarted or hangs", "driver", subdriver)
	s.update(func() { s.live = fresh })
	stale.successor = fresh
	close(stale.replaced)
	s.onSession(fresh, true)
	go stale.closeWhenIdle(s.ctx)
	go stale.endWith(fresh)
	return fresh
}

// closeWhenIdle closes a replaced session once no caller waits for a reply on it, or when ctx ends.
func (s *session) closeWhenIdle(ctx context.Context) {
	for range callSlots {
		select {
		case s.slots <- struct{}{}:
		case <-ctx.Done():
		}
	}
	s.close(errReplaced)
}

// A subdriver may cause renewalBurst renewals at once, and then one in each renewalInterval. A daemon that crashes
// whenever it starts would otherwise cause a login for every call.
const (
	renewalBurst    = 3
	renewalInterval = time.Minute
)

// renewalLimiter is a token bucket for each subdriver, stored as the time at which it is full again.
type renewalLimiter map[hypervisor.Subdriver]time.Time

func (l renewalLimiter) allow(subdriver hypervisor.Subdriver, now time.Time) bool {
	refill := max(l[subdriver].Sub(now), 0) + renewalInterval
	if refill > renewalBurst*renewalInterval {
		return false
	}
	l[subdriver] = now.Add(refill)
	return true
}

var _ hypervisor.Modular = (*host)(nil)

// CheckSubdriver implements hypervisor.Modular.
func (h *host) CheckSubdriver(ctx context.Context, subdriver hypervisor.Subdriver) error {
	return h.failRead("check a driver", h.pingSubdriver(ctx, subdriver))
}

// pingSubdriver makes a cheap call that the subdriver serves. A refusal counts as an answer.
func (h *host) pingSubdriver(ctx context.Context, subdriver hypervisor.Subdriver) error {
	if subdriver == hypervisor.SubdriverStorage {
		ctx = forNewPool(ctx, bootMarkDir)
	}
	_, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (int32, error) {
		switch subdriver {
		case hypervisor.SubdriverStorage: // Counting the pools would wait for each of them.
			_, err := rpc.StoragePoolLookupByName(storagexml.BootMark)
			return 0, err
		case hypervisor.SubdriverSecret:
			return rpc.ConnectNumOfSecrets()
		case hypervisor.SubdriverNetwork:
			return rpc.ConnectNumOfNetworks()
		case hypervisor.SubdriverInterface:
			return rpc.ConnectNumOfInterfaces()
		case hypervisor.SubdriverNWFilter:
			return rpc.ConnectNumOfNwfilters()
		case hypervisor.SubdriverNodeDev:
			return rpc.NodeNumOfDevices(nil, 0)
		}
		return 0, ping(rpc)
	})
	if reply.Is(err) {
		return nil
	}
	return err
}
