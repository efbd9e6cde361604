package transport

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"sync"
)

// live are the connections whose other end has shown a certificate: they outlast the handshake in which it was
// verified.
type live struct {
	mu  sync.Mutex
	all map[*tracked]*x509.Certificate
}

// tracked is a connection below TLS, which closes it.
type tracked struct {
	net.Conn
	in *live
}

// Close closes the connection, and forgets it.
func (t *tracked) Close() error {
	t.in.mu.Lock()
	delete(t.in.all, t)
	t.in.mu.Unlock()
	return t.Conn.Close()
}

// shown notes whose certificate is at the other end.
func (l *live) shown(t *tracked, conn *tls.Conn) {
	certs := conn.ConnectionState().PeerCertificates
	if len(certs) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.all == nil {
		l.all = map[*tracked]*x509.Certificate{}
	}
	l.all[t] = certs[0]
}

// shown notes whose certificate is at the other end, so that CutRevoked finds the connection, and looks once more
// whether it is revoked: it may have become so since the handshake looked, and CutRevoked have passed before the note.
func (p *Port) shown(raw *tracked, conn *tls.Conn) error {
	p.live.shown(raw, conn)
	return p.opts.Keeper.NotRevoked(conn.ConnectionState())
}

// of returns the connections with certificates that are chosen.
func (l *live) of(chosen func(*x509.Certificate) bool) (found []*tracked) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for t, cert := range l.all {
		if chosen(cert) {
			found = append(found, t)
		}
	}
	return found
}

// CutRevoked closes every connection, of members and of the API, whose other end came with a certificate that is
// revoked by now, and returns how many there were.
func (p *Port) CutRevoked() int {
	if p.opts.Keeper == nil {
		return 0
	}
	cut := p.live.of(p.opts.Keeper.Revoked)
	for _, t := range cut {
		_ = t.Close()
	}
	return len(cut)
}
