package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"time"

	"github.com/novaplan/novaplan/cluster/pki"
	"github.com/novaplan/novaplan/internal/platform"
)

// Dial connects to another member, and returns once both sides have accepted each other. Both ctx and Options.Handshake
// limit the wait. Errors name the address and give advice on certificate problems.
func (p *Port) Dial(ctx context.Context, address, protocol string) (net.Conn, error) {
	conn, err := p.dial(ctx, address, protocol)
	if err != nil {
		return nil, fmt.Errorf("member %s: %w", address, pki.Explain(err))
	}
	return conn, nil
}

func (p *Port) dial(ctx context.Context, address, protocol string) (_ net.Conn, err error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	if p.opts.Certs == nil && !isLoopback(host) {
		return nil, ErrPlain
	}
	ctx, done := context.WithTimeout(ctx, p.opts.Handshake)
	defer done()
	var d net.Dialer
	dialled, err := d.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	raw := &trackedConn{dialled, &p.tracker}
	defer func() {
		if err != nil {
			_ = raw.Close()
			err = preferContextError(ctx, err)
		}
	}()
	stop := context.AfterFunc(ctx, func() { _ = raw.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	conn := net.Conn(raw)
	if p.opts.Certs != nil {
		secure := tls.Client(raw, p.opts.Certs.DialMemberConfig(protocol))
		if err := secure.HandshakeContext(ctx); isHangUp(err) {
			return nil, fmt.Errorf(
				"it hung up during the TLS handshake: is it a server without a certificate, or another program? (%w)",
				err)
		} else if err != nil {
			return nil, err
		}
		if err := p.trackPeer(raw, secure); err != nil {
			return nil, err
		}
		conn = secure
	} else if _, err := fmt.Fprintf(raw, "%c%s\n", preambleStart, protocol); err != nil {
		return nil, err
	}
	if err := awaitWelcome(conn); err != nil {
		return nil, err
	}
	if secure, ok := conn.(*tls.Conn); ok {
		conn = newMemberConn(secure)
	}
	if !stop() {
		return nil, preferContextError(ctx, ctx.Err())
	}
	return conn, nil
}

// preferContextError returns ctx's error if ctx has ended, because err is then only a consequence of that. Otherwise it
// returns err.
func preferContextError(ctx context.Context, err error) error {
	if cause := ctx.Err(); errors.Is(cause, context.DeadlineExceeded) {
		return fmt.Errorf("the other side didn't finish the handshake in time: %w", cause)
	} else if cause != nil {
		return cause
	}
	return err
}

func awaitWelcome(conn net.Conn) error {
	var b [1]byte
	switch _, err := io.ReadFull(conn, b[:]); {
	case isHangUp(err):
		return errors.New(
			"it hung up: it isn't ready for this protocol, wants TLS, or is no novaplan server of this fleet")
	case err != nil:
		return err
	case b[0] != welcomeByte:
		return errors.New("it is no novaplan server: it speaks something else, or wants TLS")
	}
	return nil
}

func isHangUp(err error) bool {
	return errors.Is(err, io.EOF) || platform.IsErrno(err, syscall.ECONNRESET)
}

// memberConn is a connection whose peer has presented a member's certificate.
type memberConn struct {
	net.Conn
	peer string
}

// Peer returns the name in the certificate at the other end.
func (c *memberConn) Peer() string { return c.peer }

func newMemberConn(conn *tls.Conn) *memberConn {
	id, err := pki.IdentityOf(conn.ConnectionState())
	if err != nil { // the dialling side has no VerifiedChains, because it verifies in VerifyConnection
		id, _ = pki.FromCertificate(conn.ConnectionState().PeerCertificates[0])
	}
	return &memberConn{conn, id.Name}
}
