package libvirt

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/dial"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/rpcconn"
)

// callSlots is the number of concurrent calls on one connection. libvirtd serves five requests per client at a time
// (max_client_requests) and stops reading beyond that. The fifth is reserved for the heartbeat.
const callSlots = 4

// session is one connection to a libvirtd with RPC on it.
type session struct {
	conn  *rpcconn.Conn
	rpc   *golibvirt.Libvirt
	slots chan struct{}
	// storageSlots keeps the calls that wait for storage from taking the last slot.
	storageSlots chan struct{}
	// heartbeatNow requests an immediate heartbeat after a call has timed out.
	heartbeatNow chan struct{}
	// listening is set once forwardEvents runs for the session.
	listening    atomic.Bool
	subscription subscription
	domains      *domainCache
	// renewNow asks the supervisor for a new session, and replaced is closed once there is one.
	renewNow chan renewal
	replaced chan struct{}
	// successor is set before replaced is closed.
	successor *session
	// listsAllBridges caches the answer of host.listsAllBridges.
	listsAllBridges atomic.Pointer[bool]

	pingTimeout  time.Duration
	unprivileged bool // the daemon is that of a user's session
}

// fixedDialer is a dialer for the RPC library that returns a connection that is already open.
type fixedDialer struct{ net.Conn }

func (f fixedDialer) Dial() (net.Conn, error) { return f.Conn, nil }

// openSession dials and logs in. ctx applies only to opening the session.
func openSession(ctx context.Context, e dial.Endpoint, opts Options) (*session, error) {
	e.Timeout = opts.DialTimeout
	s, err := logIn(ctx, e, opts)
	if errors.Is(err, dial.ErrNoHelper) {
		e.Netcat = true
		return logIn(ctx, e, opts)
	}
	return s, err
}

func logIn(ctx context.Context, e dial.Endpoint, opts Options) (*session, error) {
	dialing, cancel := context.WithTimeoutCause(ctx, opts.DialTimeout,
		&hypervisor.TimeoutError{Stage: hypervisor.Connecting, After: opts.DialTimeout})
	defer cancel()
	raw, err := opts.Dial(dialing, e)
	if err != nil && dialing.Err() != nil {
		err = fmt.Errorf("%w: %w", context.Cause(dialing), err)
	}
	if err != nil {
		return nil, err
	}
	conn := rpcconn.New(raw)
	rpc := golibvirt.NewWithDialer(fixedDialer{conn})
	login := make(chan error, 1)
	go func() { login <- rpc.ConnectToURI(golibvirt.ConnectURI(e.Remote)) }()
	answering, cancel := context.WithTimeoutCause(ctx, opts.DialTimeout+opts.CallTimeout,
		&hypervisor.TimeoutError{Stage: hypervisor.Reading, After: opts.CallTimeout})
	defer cancel()
	for wait := dialing; wait != nil; {
		select {
		case err = <-login:
			wait = nil
		case <-wait.Done():
			if wait == dialing && conn.Received() > 0 { // libvirt has spoken, so the rest is a call like any other.
				wait = answering
				continue
			}
			conn.CloseWithError(explainSilence(raw, context.Cause(wait)))
			err, wait = <-login, nil // closing the connection ends the login
		}
	}
	conn.EndLogin()
	if err != nil {
		cause := explainLoginError(e, conn, err)
		conn.Close()
		switch {
		case reply.Is(err), hypervisor.TimedOut(cause) == hypervisor.Reading:
			cause = hypervisor.WithSpeaker(cause, hypervisor.SpeakerLibvirt)
		case conn.Received() > 0, dial.IsAccepted(raw):
			cause = hypervisor.WithSpeaker(cause, hypervisor.SpeakerAddress)
		}
		return nil, cause
	}
	return &session{
		conn:         conn,
		rpc:          rpc,
		domains:      newDomainCache(),
		slots:        make(chan struct{}, callSlots),
		storageSlots: make(chan struct{}, callSlots-1),
		heartbeatNow: make(chan struct{}, 1),
		renewNow:     make(chan renewal),
		replaced:     make(chan struct{}),
		pingTimeout:  opts.HeartbeatTimeout,
		unprivileged: strings.HasSuffix(e.Remote, "/session"),
	}, nil
}

// explainSilence says how far a login had come when the wait for it ended.
func explainSilence(conn net.Conn, cause error) error {
	if dial.IsAccepted(conn) {
		return fmt.Errorf("%w: the connection is open, but libvirt is busy or hangs", cause)
	}
	return fmt.Errorf("%w: %s", cause, causesOfSilence)
}

const causesOfSilence = "the host is down, a firewall swallows the connection, or the login is slow"

// explainLoginError returns the most useful error for a failed login: libvirt's reply, or else the reason why the
// connection ended.
func explainLoginError(e dial.Endpoint, conn *rpcconn.Conn, err error) error {
	overSocket := e.Transport == dial.TransportUnix || e.Transport == dial.TransportSSH
	switch answer, answered := reply.From(err); {
	case overSocket && reply.HasCode(err, golibvirt.ErrAuthFailed, golibvirt.ErrAuthUnavailable):
		return fmt.Errorf("polkit doesn't let this user manage libvirt; on the host: usermod -aG libvirt USER (%w)",
			err)
	case reply.HasCode(err, golibvirt.ErrAuthFailed, golibvirt.ErrRPC):
		return fmt.Errorf("libvirt wants an authentication that is not supported here (SASL); "+
			"use qemu+ssh or qemu+tls (%w)", err)
	case answer.Code == golibvirt.ErrNoConnect, answer.IsSocketDead(), answer.IsConnectionBroken():
		return &hypervisor.SubdriverError{
			Subdriver: hypervisor.SubdriverQEMU, Missing: !answer.IsConnectionBroken(), Detail: answer.Message,
		}
	case answered:
		return err
	}
	if cause := conn.Err(); cause != nil && !errors.Is(cause, net.ErrClosed) {
		return cause
	}
	return err
}

// close ends the session. Its pending calls fail with cause.
func (s *session) close(cause error) {
	s.conn.AwaitStreamOpen()
	s.conn.AbortStream()
	s.conn.CloseWithError(cause)
}

// stream makes a call that opens a stream, and returns when the stream has ended. A session carries one stream at a
// time.
func (s *session) stream(call func(rpc *golibvirt.Libvirt) error) error {
	if err := s.conn.BeginStreamOpen(); err != nil {
		return err
	}
	defer s.conn.EndStreamOpen()
	return call(s.rpc)
}

// finishStream ends a stream of which all has been sent or received, so that the session can carry the next. libvirtd
// keeps its descriptors until then. If it doesn't confirm the end, the session is closed.
func (s *session) finishStream() {
	if !s.conn.FinishStream() {
		s.close(errClosed)
	}
}

// done returns a channel that is closed when the session has ended.
func (s *session) done() <-chan struct{} { return s.conn.Done() }

// do runs fn, which makes one RPC call, and waits for at most limit. A request can't be cancelled, so if the wait ends
// first, fn continues in the background until the reply arrives or the session ends.
func (s *session) do(ctx context.Context, limit time.Duration, fn func(rpc *golibvirt.Libvirt) error) error {
	received := s.conn.Received()
	err := s.runInSlot(ctx, limit, fn)
	if errors.Is(err, context.DeadlineExceeded) && s.conn.Err() == nil && s.conn.Received() > received {
		return hypervisor.WithSpeaker(err, hypervisor.SpeakerLibvirt)
	}
	return err
}

// runInSlot is run in a slot. A call that waits for storage keeps it until it is answered, so that
// such calls can never silence the heartbeat.
func (s *session) runInSlot(ctx context.Context, limit time.Duration, fn func(rpc *golibvirt.Libvirt) error) error {
	if ctx.Value(storageNeedKey{}) == nil {
		if err := s.acquire(ctx, s.slots); err != nil {
			return err
		}
		defer func() { <-s.slots }()
		return s.run(ctx, limit, fn)
	}
	if err := s.acquire(ctx, s.storageSlots); err != nil {
		return err
	}
	if err := s.acquire(ctx, s.slots); err != nil {
		<-s.storageSlots
		return err
	}
	endCall := sync.OnceFunc(func() {
		<-s.slots
		<-s.storageSlots
	})
	err := s.run(ctx, limit, func(rpc *golibvirt.Libvirt) error {
		defer endCall()
		return fn(rpc)
	})
	if !errors.As(err, new(*lostError)) {
		endCall()
	}
	return err
}

// acquire waits for one of the connection's slots.
func (s *session) acquire(ctx context.Context, slots chan struct{}) error {
	select {
	case slots <- struct{}{}:
		return nil
	default:
	}
	select {
	case slots <- struct{}{}:
		return nil
	case <-ctx.Done():
		return &rpcconn.NotSentError{Err: ctx.Err()}
	case <-s.replaced:
		return &rpcconn.NotSentError{Err: errReplaced}
	case <-s.done():
		return &rpcconn.NotSentError{Err: s.conn.Err()}
	}
}

// run is do without a slot, for the heartbeat.
func (s *session) run(ctx context.Context, limit time.Duration, fn func(rpc *golibvirt.Libvirt) error) error {
	if err := ctx.Err(); err != nil {
		return &rpcconn.NotSentError{Err: err}
	}
	if cause := s.conn.Err(); cause != nil {
		return &rpcconn.NotSentError{Err: cause}
	}
	done := make(chan error, 1)
	go func() { done <- s.classify(fn(s.rpc)) }()
	began, timer := time.Now(), time.NewTimer(limit)
	defer timer.Stop()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return &lostError{endOfWait(ctx, began)}
	case <-timer.C:
		select {
		case s.heartbeatNow <- struct{}{}:
		default:
		}
		return &lostError{&hypervisor.TimeoutError{Stage: hypervisor.StageOf(ctx), After: limit}}
	}
}
