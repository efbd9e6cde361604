package transport

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"sync"
)

// connTracker tracks the open connections whose peer presented a certificate, because the certificate may be revoked
// after the handshake.
type connTracker struct {
	mu    sync.Mutex
	certs map[*trackedConn]*x509.Certificate
}

// trackedConn is the raw connection beneath TLS. Closing the TLS connection closes it too.
type trackedConn struct {
	net.Conn
	tracker *connTracker
}

// Close closes the connection and stops tracking it.
func (t *trackedConn) Close() error {
	t.tracker.mu.Lock()
	delete(t.tracker.certs, t)
	t.tracker.mu.Unlock()
	return t.Conn.Close()
}

// add tracks a connection if its peer presented a certificate.
func (c *connTracker) add(t *trackedConn, conn *tls.Conn) {
	certs := conn.ConnectionState().PeerCertificates
	if len(certs) == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.certs == nil {
		c.certs = map[*trackedConn]*x509.Certificate{}
	}
	c.certs[t] = certs[0]
}

// trackPeer tracks a connection so that CloseRevoked can find it, and then checks for revocation again. The certificate
// may have been revoked after the handshake's check, with CloseRevoked running before the connection was tracked.
func (p *Port) trackPeer(raw *trackedConn, conn *tls.Conn) error {
	p.tracker.add(raw, conn)
	return p.opts.Certs.CheckRevocation(conn.ConnectionState())
}

// find returns the connections whose certificate satisfies the predicate.
func (c *connTracker) find(match func(*x509.Certificate) bool) (found []*trackedConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for t, cert := range c.certs {
		if match(cert) {
			found = append(found, t)
		}
	}
	return found
}

// CloseRevoked closes every member and API connection whose peer's certificate is now revoked, and returns their
// number.
func (p *Port) CloseRevoked() int {
	if p.opts.Certs == nil {
		return 0
	}
	revoked := p.tracker.find(p.opts.Certs.IsRevoked)
	for _, t := range revoked {
		_ = t.Close()
	}
	return len(revoked)
}
