package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// conn is one caller's connection to a host. It implements hypervisor.Host.
type conn struct {
	world  *World
	host   *host
	name   string
	client string // see World.OpenAs
	direct bool   // bypasses faults and the host's condition; see World.OpenDirect
	// faultDecided is set for the follow-up calls of a method that has already been matched against the faults.
	faultDecided bool
	logins       func(context.Context, string) (hypervisor.CephLogin, error)

	closing  sync.Mutex
	closed   chan struct{}
	cleanups []func() // run by Close
}

var _ hypervisor.Host = (*conn)(nil)

// Close ends the connection; calls that wait on it have an unknown outcome.
func (c *conn) Close() error {
	c.closing.Lock()
	ending := c.cleanups
	c.cleanups = nil
	select {
	case <-c.closed:
	default:
		close(c.closed)
	}
	c.closing.Unlock()
	for _, end := range ending {
		end()
	}
	return nil
}

// onClose runs end when the connection is closed, or at once if it is closed already.
func (c *conn) onClose(end func()) {
	c.closing.Lock()
	defer c.closing.Unlock()
	select {
	case <-c.closed:
		go end()
	default:
		c.cleanups = append(c.cleanups, end)
	}
}

// none is the result of calls that only succeed or fail.
type none struct{}

// reply is the result of a call.
type reply[T any] struct {
	value T
	err   error
}

// call sends op to the host and waits for its result. op runs within one transaction, possibly long after the caller
// has returned, so it must use only data that it captured by value.
func call[T any](ctx context.Context, c *conn, method string, op func(*txn) (T, error)) (T, error) {
	var zero T
	answers := make(chan reply[T], 1)
	var run func(*txn)
	began, cause := now(), c.causeOf(ctx, method)
	run = func(t *txn) {
		t.sent, t.replyDelay = began, 0
		var value T
		var err error
		t.runAs(cause, func(t *txn) { value, err = op(t) })
		delay := t.replyDelay
		switch {
		case c.direct:
		case errors.Is(err, errAwaitsCeph):
			c.host.parked = append(c.host.parked, func(t *txn) { c.deliver(t, run) })
			return
		case errors.Is(err, errCephTimeout):
			delay, err = t.w.scaled(t.w.opts.CephWait), timeoutOf(method, err)
		}
		t.afterCommit(func() { answerLater(delay, func() { answers <- reply[T]{value, err} }) })
	}
	sent := c.send(ctx, method, run)
	if sent.err != nil {
		return zero, sent.err
	}
	if sent.lost {
		return zero, c.unknownOutcome(method, "the answer was lost")
	}
	select {
	case r := <-answers:
		return r.value, c.wrapError(method, r.err)
	default:
	}
	select {
	case r := <-answers:
		return r.value, c.wrapError(method, r.err)
	case <-ctx.Done():
		return zero, c.unknownOutcome(method, ctx.Err().Error())
	case <-sent.cut:
		return zero, c.unknownOutcome(method, "the connection was lost")
	case <-c.closed:
		return zero, c.unknownOutcome(method, "the connection was closed")
	}
}

// wrapError adds the host and method to err. While the world is broken, every call has an unknown outcome.
func (c *conn) wrapError(method string, err error) error {
	var broken error
	if c.world.journal != nil {
		c.world.mu.Lock()
		broken = c.world.broken
		c.world.mu.Unlock()
	}
	switch {
	case broken != nil:
		return c.unknownOutcome(method, broken.Error())
	case err != nil:
		return fmt.Errorf("%s: %s: %w", c.name, method, err)
	}
	return nil
}

func (c *conn) unknownOutcome(method, reason string) error {
	return fmt.Errorf("%s: %s: %w: %s", c.name, method, hypervisor.ErrUnknown, reason)
}

// sendResult is the outcome of sending a call.
type sendResult struct {
	err  error           // not sent, or refused by a fault
	lost bool            // no answer will come
	cut  <-chan struct{} // closed when the connection breaks
}

// send admits a call and delivers it to the host, where run takes effect now or later.
func (c *conn) send(ctx context.Context, method string, run func(*txn)) sendResult {
	if err := c.passHolds(ctx, method); err != nil {
		return sendResult{err: err}
	}
	var s sendResult
	c.world.transact(func(t *txn) {
		var f Fault
		f, s = c.admit(ctx, t, method)
		if s.err != nil || f.Kind == Drop {
			return
		}
		delay := t.w.scaled(t.w.opts.Latency)
		if f.Kind == Delay || f.Kind == Late {
			delay += f.After
		}
		c.deliverAt(t, t.now.Add(delay), run)
	})
	return s
}

// admit checks that a call can be sent and picks the fault that applies to it, if any.
func (c *conn) admit(ctx context.Context, t *txn, method string) (Fault, sendResult) {
	unreachable := func(reason string) (Fault, sendResult) {
		return Fault{}, sendResult{err: fmt.Errorf("%s: %s: %w: %s", c.name, method, hypervisor.ErrUnreachable, reason)}
	}
	select {
	case <-c.closed:
		return unreachable("the connection is closed")
	default:
	}
	switch {
	case ctx.Err() != nil:
		return unreachable(ctx.Err().Error())
	case t.w.closed:
		return unreachable("the simulation has ended")
	case t.w.broken != nil:
		return unreachable(t.w.broken.Error())
	case c.direct:
		return Fault{}, sendResult{} // a direct connection never breaks
	case c.host.Condition == Down || c.host.Condition == Cut || slices.Contains(c.host.cutClients, c.client):
		return unreachable("no answer")
	case hypervisor.RequiredBoot(ctx) != "" && hypervisor.RequiredBoot(ctx) != c.host.bootID():
		return unreachable("the host was rebooted")
	case c.faultDecided:
		return Fault{}, sendResult{cut: c.host.cut}
	}
	f := t.w.callFault(c.name, method)
	if c.host.StorageHung && slices.Contains(readsThroughPools, method) {
		f = Fault{Kind: Fail, Err: errStorageHung}
	}
	s := sendResult{cut: c.host.cut, lost: f.Kind == Lose || f.Kind == Late || f.Kind == Drop}
	if f.Kind == Fail {
		s.err = fmt.Errorf("%s: %s: %w", c.name, method, f.failure())
	}
	return f, s
}

// deliverAt delivers a call to the host's libvirtd at the given time, unless the host loses power first.
func (c *conn) deliverAt(t *txn, at time.Time, run func(*txn)) {
	if at.After(t.now) {
		boot := c.host.powerLosses
		t.w.schedule.Add(at, func(t *txn) {
			if c.direct || c.host.powerLosses == boot {
				c.deliver(t, run)
			}
		})
		return
	}
	c.deliver(t, run)
}

// deliver runs a call, or queues it while libvirtd hangs. A host without power loses it.
func (c *conn) deliver(t *txn, run func(*txn)) {
	switch h := c.host; {
	case h.Condition == Down && !c.direct:
	case h.Condition == Hung && !c.direct:
		h.queue = append(h.queue, run)
	default:
		run(t)
	}
}

// answerLater calls answer after d.
func answerLater(d time.Duration, answer func()) {
	if d <= 0 {
		answer()
		return
	}
	time.AfterFunc(d, answer)
}

// sleep waits for d. It returns ErrUnknown if ctx or the connection ends first.
func (c *conn) sleep(ctx context.Context, method string, cut <-chan struct{}, d time.Duration) error {
	if d <= 0 {
		select {
		case <-cut:
			return c.unknownOutcome(method, "the connection was lost")
		default:
			return nil
		}
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return c.unknownOutcome(method, ctx.Err().Error())
	case <-cut:
		return c.unknownOutcome(method, "the connection was lost")
	case <-c.closed:
		return c.unknownOutcome(method, "the connection was closed")
	}
}
