package observe_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// farHost is a hypervisor.Remote that takes its time.
type farHost struct {
	hypervisor.Host
	login, listing time.Duration
	failure        error // of the listing
}

func take(ctx context.Context, d time.Duration, err error) error {
	select {
	case <-time.After(d):
		return err
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", hypervisor.ErrUnreachable, ctx.Err())
	}
}

func (h *farHost) Connect(ctx context.Context) error { return take(ctx, h.login, nil) }
func (h *farHost) Timeouts() hypervisor.Timeouts     { return hypervisor.DefaultTimeouts() }
func (h *farHost) Disconnect()                       {}
func (h *farHost) ShowWait(hypervisor.Stage) func()  { return func() {} }
func (h *farHost) ListDomains(ctx context.Context) ([]hypervisor.Domain, error) {
	return nil, take(ctx, h.listing, h.failure)
}

func TestSlowIsNotDead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newObserver(sim.New(sim.Options{Latency: 2 * time.Second}), 1)
		near, _ := l.Open(t.Context(), l.Hosts[0])
		far := &farHost{Host: near, login: 20 * time.Second, listing: 10 * time.Minute}
		l.Open = func(context.Context, *spec.Host) (hypervisor.Host, error) { return far, nil }
		look := func() (*observed.Host, time.Duration) {
			began := time.Now()
			l.Last, _ = l.Observe(t.Context(), began)
			return l.Last.Hosts["host.h0"], time.Since(began)
		}
		if h, _ := look(); !h.Reachable {
			t.Errorf("a host that keeps answering: %s", h.Error)
		}
		far.login, far.failure = 0, &hypervisor.TimeoutError{Stage: hypervisor.Reading, After: time.Minute}
		const want = "reading its guests and networks: no answer within 1m0s, the read timeout"
		for _, longest := range []time.Duration{time.Hour, 10 * time.Second, 10 * time.Second} {
			if h, took := look(); !h.IsSlow() || h.Error != want || took > longest {
				t.Errorf("after %s: %+v", took, h)
			}
		}
		far.failure, l.Background = nil, true
		if h, _ := look(); !h.Reachable {
			t.Errorf("it doesn't come back: %s", h.Error)
		}
		far.login, l.Last.Hosts["host.h0"] = time.Hour, &observed.Host{}
		if h, took := look(); h.HasSpoken() || took > time.Second {
			t.Errorf("a host known to be silent, after %s: %+v", took, h)
		}
		far.login, l.Patient = 5*time.Second, true
		if h, _ := look(); !h.Reachable {
			t.Errorf("a host that has just been mended: %s", h.Error)
		}
	})
}
