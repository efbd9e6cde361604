package transport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/pki"
)

// Options configures Listen. Zero fields have defaults.
type Options struct {
	Certs     *pki.CertReloader // the member's certificate; nil: plain text, on loopback addresses only
	Advertise string            // host:port that others dial; "": the listening address
	Log       *slog.Logger      // nil: none
	Handshake time.Duration     // time allowed for a connection's handshake; 0: 10 s
	HalfOpen  int               // limit on connections in their handshake; 0: 512
	PerHost   int               // the same limit for each non-loopback address; 0: 64
}

// Callers can test for these errors of Listen and Dial.
var (
	ErrPlain     = errors.New("only loopback addresses can do without TLS")
	ErrAdvertise = errors.New("others can't reach this address")
)

// Port is an open port. It is safe for concurrent use.
type Port struct {
	opts      Options
	socket    net.Listener
	advertise string
	limiter   *halfOpenLimiter
	api       *listener
	tracker   connTracker

	ctx     context.Context // ends with the port
	cancel  context.CancelFunc
	serving sync.WaitGroup

	mu       sync.Mutex
	members  map[string]*listener
	stats    Stats
	loggedAt map[string]time.Time // when each refusal was last logged, by host and reason
}

// Stats counts the connections since the port was opened.
type Stats struct {
	Accepted uint64 // all incoming connections
	Failed   uint64 // those whose handshake failed or timed out
	Refused  uint64 // those closed at once because too many were half open
	HalfOpen int    // those in their handshake now
}

// Listen opens a port at host:port, where port 0 picks a free one. It returns ErrPlain for a non-loopback address
// without Options.Certs, and ErrAdvertise if the advertised address couldn't be dialled.
func Listen(address string, opts Options) (*Port, error) {
	opts.setDefaults()
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, fmt.Errorf("address %s: %w", address, err)
	}
	if opts.Certs == nil && !isLoopback(host) {
		return nil, fmt.Errorf("address %s: %w: give the server a certificate (novaplan tls), "+
			"or let it listen on 127.0.0.1", address, ErrPlain)
	}
	socket, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	p := &Port{
		opts: opts, socket: socket, members: map[string]*listener{},
		limiter: newHalfOpenLimiter(opts.HalfOpen, opts.PerHost),
	}
	p.advertise, err = p.resolveAdvertise()
	if err != nil {
		return nil, errors.Join(err, socket.Close())
	}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.api = newListener(p, "")
	if opts.Certs == nil {
		opts.Log.Warn("plain text: everybody on this machine can read and take part", "address", socket.Addr().String())
	}
	p.serving.Go(p.acceptLoop)
	return p, nil
}

func (o *Options) setDefaults() {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	o.Handshake = cmp.Or(o.Handshake, 10*time.Second)
	o.HalfOpen = cmp.Or(o.HalfOpen, 512)
	o.PerHost = cmp.Or(o.PerHost, 64)
}

// resolveAdvertise returns the address to advertise, with port 0 replaced by the port that was opened.
func (p *Port) resolveAdvertise() (string, error) {
	_, opened, _ := net.SplitHostPort(p.socket.Addr().String())
	address := p.opts.Advertise
	if address == "" {
		address = p.socket.Addr().String()
	}
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return "", fmt.Errorf("advertise %s: %w", address, err)
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		return "", fmt.Errorf("advertise %s: %w: name the address that other members dial", address, ErrAdvertise)
	}
	if port == "0" {
		port = opened
	}
	return net.JoinHostPort(host, port), nil
}

// isLoopback reports whether host is a loopback address or "localhost".
func isLoopback(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// Address returns the advertised address, which other members dial.
func (p *Port) Address() string { return p.advertise }

// LocalAddr returns the address that the port listens on.
func (p *Port) LocalAddr() net.Addr { return p.socket.Addr() }

// API returns the listener for HTTP connections. With TLS it yields a *tls.Conn whose handshake is complete and whose
// negotiated protocol gives the HTTP version.
func (p *Port) API() net.Listener { return p.api }

// Listen returns the listener for a member protocol. Connections with that protocol are refused before this call and
// after the listener is closed.
func (p *Port) Listen(protocol string) net.Listener {
	p.mu.Lock()
	defer p.mu.Unlock()
	l := newListener(p, protocol)
	p.members[protocol] = l
	return l
}

func (p *Port) memberListener(protocol string) *listener {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.members[protocol]
}

// Stats returns the current counters.
func (p *Port) Stats() Stats {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.stats
	s.HalfOpen = p.limiter.count()
	return s
}

func (p *Port) count(field func(*Stats) *uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	*field(&p.stats)++
}

// Close closes the port and all connections that no listener has returned yet. The others must be closed by their
// users.
func (p *Port) Close() error {
	p.cancel()
	err := p.socket.Close()
	p.serving.Wait()
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}
