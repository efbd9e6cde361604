package transport

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"time"

	"github.com/novaplan/novaplan/cluster/pki"
	"github.com/novaplan/novaplan/internal/loop"
)

// These bytes identify the kind of a connection and acknowledge it.
const (
	preambleStart     = 0x00 // starts a member's plain-text preamble: NUL, protocol, newline
	tlsHandshakeStart = 0x16 // starts a TLS handshake
	welcomeByte       = 0x01 // sent by a member that has accepted another member's connection
)

// maxPreamble is the maximum length of a preamble in bytes.
const maxPreamble = 64

// The protocols of the API, as TLS negotiates them.
const (
	http1 = "http/1.1"
	http2 = "h2"
)

// After an error such as too many open files, the accept loop backs off within these limits.
const (
	minAcceptBackoff = 5 * time.Millisecond
	maxAcceptBackoff = time.Second
)

func (p *Port) acceptLoop() {
	failures := 0
	for {
		conn, err := p.socket.Accept()
		if err == nil {
			failures = 0
			p.count(func(s *Stats) *uint64 { return &s.Accepted })
			p.admit(conn)
			continue
		}
		if p.ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
			return
		}
		p.opts.Log.Error("can't accept connections", "error", err)
		failures++
		if loop.Sleep(p.ctx, loop.Delay(failures, minAcceptBackoff, maxAcceptBackoff)) != nil {
			return
		}
	}
}

func (p *Port) admit(conn net.Conn) {
	release, first := p.limiter.acquire(conn.RemoteAddr())
	if release == nil {
		if first {
			p.opts.Log.Warn("too many connections send no data: new ones are refused",
				"from", conn.RemoteAddr().String())
		}
		p.count(func(s *Stats) *uint64 { return &s.Refused })
		_ = conn.Close()
		return
	}
	p.serving.Go(func() {
		defer release()
		conn := &trackedConn{conn, &p.tracker}
		ctx, done := context.WithTimeout(p.ctx, p.opts.Handshake)
		defer done()
		if err := p.route(ctx, conn); err != nil {
			p.count(func(s *Stats) *uint64 { return &s.Failed })
			p.logRefusal(conn, err)
			_ = conn.Close()
		}
	})
}

// logRefusal logs why a connection was refused. It uses the debug level for peers that simply disconnected, for members
// that dial before this one is ready, and for repeats.
func (p *Port) logRefusal(conn net.Conn, err error) {
	from := conn.RemoteAddr().String()
	p.mu.Lock()
	ready := len(p.members) > 0
	p.mu.Unlock()
	if !ready || errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) || errors.Is(err, context.Canceled) {
		p.opts.Log.Debug("connection ended early", "from", from, "error", err)
		return
	}
	reason := pki.Explain(err)
	level := slog.LevelInfo
	if p.suppressRepeat(conn.RemoteAddr(), fmt.Sprint(reason)) {
		level = slog.LevelDebug
	}
	p.opts.Log.Log(context.Background(), level, "connection refused", "from", from, "error", reason)
}

// A member with a wrong certificate retries several times a second, so each pair of host and reason is logged only once
// per interval.
const (
	refusalLogInterval = time.Minute
	maxLoggedRefusals  = 1000
)

func (p *Port) suppressRepeat(from net.Addr, reason string) bool {
	host, _, _ := net.SplitHostPort(from.String())
	key, now := host+" "+reason, time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Sub(p.loggedAt[key]) < refusalLogInterval {
		return true
	}
	if p.loggedAt == nil || len(p.loggedAt) >= maxLoggedRefusals {
		p.loggedAt = map[string]time.Time{}
	}
	p.loggedAt[key] = now
	return false
}

// route determines a connection's protocol and hands it to the matching listener. After an error the caller closes the
// connection.
func (p *Port) route(ctx context.Context, raw *trackedConn) error {
	stop := context.AfterFunc(ctx, func() { _ = raw.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	var (
		conn net.Conn
		to   *listener
		err  error
	)
	if p.opts.Certs == nil {
		conn, to, err = p.routePlain(raw)
	} else {
		conn, to, err = p.routeTLS(ctx, raw)
	}
	if err != nil {
		return preferContextError(ctx, err)
	}
	if to != p.api {
		if _, err := conn.Write([]byte{welcomeByte}); err != nil {
			return preferContextError(ctx, err)
		}
	}
	if !stop() {
		return preferContextError(ctx, ctx.Err())
	}
	if !to.deliver(ctx, conn) {
		return fmt.Errorf("protocol %q: no listener accepts connections", to.protocol)
	}
	return nil
}

func (p *Port) routeTLS(ctx context.Context, raw *trackedConn) (net.Conn, *listener, error) {
	conn := tls.Server(raw, &tls.Config{GetConfigForClient: p.configFor})
	if err := conn.HandshakeContext(ctx); err != nil {
		answerPlainHTTP(err)
		return conn, nil, err
	}
	if err := p.trackPeer(raw, conn); err != nil {
		return conn, nil, err
	}
	switch protocol := conn.ConnectionState().NegotiatedProtocol; protocol {
	case "", http1, http2:
		return conn, p.api, nil
	default:
		if l := p.memberListener(protocol); l != nil {
			return newMemberConn(conn), l, nil
		}
		return conn, nil, fmt.Errorf("protocol %s: %w", protocol, net.ErrClosed)
	}
}

// configFor chooses the TLS configuration by the protocols that the client offers. Member protocols require a
// certificate, and the API doesn't.
func (p *Port) configFor(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	for _, protocol := range hello.SupportedProtos {
		if p.memberListener(protocol) != nil {
			return p.opts.Certs.AcceptMemberConfig(protocol), nil
		}
	}
	return p.opts.Certs.AcceptAPIConfig(http2, http1), nil
}

// answerPlainHTTP sends a hint to use https to a client that spoke plain HTTP to the TLS port.
func answerPlainHTTP(err error) {
	var header tls.RecordHeaderError
	if !errors.As(err, &header) || header.Conn == nil {
		return
	}
	for _, method := range []string{"GET", "POST", "PUT", "HEAD", "OPTIO", "DELET", "PATCH"} {
		if bytes.HasPrefix(header.RecordHeader[:], []byte(method)) {
			_, _ = io.WriteString(header.Conn,
				"HTTP/1.0 400 Bad Request\r\nContent-Type: text/plain\r\n\r\nThis port speaks TLS: use https.\n")
			return
		}
	}
}

func (p *Port) routePlain(conn net.Conn) (net.Conn, *listener, error) {
	r := bufio.NewReaderSize(conn, maxPreamble)
	first, err := r.Peek(1)
	if err != nil {
		return conn, nil, err
	}
	switch first[0] {
	case tlsHandshakeStart:
		return conn, nil,
			errors.New("a client used TLS, and this server has no certificate: give it one, or call it with http://")
	case preambleStart:
	default:
		return &peekedConn{conn, r}, p.api, nil
	}
	line, err := r.ReadSlice('\n')
	if err != nil {
		return conn, nil, fmt.Errorf("preamble: %w", err)
	}
	protocol := string(line[1 : len(line)-1])
	if l := p.memberListener(protocol); l != nil {
		return &peekedConn{conn, r}, l, nil
	}
	return conn, nil, fmt.Errorf("protocol %q: %w", protocol, net.ErrClosed)
}

// peekedConn is a connection whose first bytes are already buffered.
type peekedConn struct {
	net.Conn
	r *bufio.Reader
}

// Read returns the buffered bytes first, and then reads from the connection.
func (c *peekedConn) Read(b []byte) (int, error) {
	if c.r != nil && c.r.Buffered() > 0 {
		return c.r.Read(b)
	}
	c.r = nil
	return c.Conn.Read(b)
}
