package clustertest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/novaplan/novaplan/internal/loop"
)

// Network connects any number of Ports.
type Network struct {
	mu      sync.Mutex
	ports   map[string]*Port
	cut     map[[2]string]bool // cut links, as {from, to}
	changed chan struct{}      // closed and replaced when a link is cut or restored
	delay   func(from, to string) time.Duration
}

// New returns a network without delays.
func New() *Network {
	return &Network{ports: map[string]*Port{}, cut: map[[2]string]bool{}, changed: make(chan struct{})}
}

// SetDelay sets the function that gives the latency from one address to another. It is called for every write; nil
// means no latency.
func (n *Network) SetDelay(delay func(from, to string) time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.delay = delay
}

// Cut blocks the traffic from one address to another. The opposite direction is unaffected.
func (n *Network) Cut(from, to string) { n.update(func() { n.cut[[2]string{from, to}] = true }) }

// Restore undoes Cut.
func (n *Network) Restore(from, to string) { n.update(func() { delete(n.cut, [2]string{from, to}) }) }

// Isolate cuts an address off from all others, both ways. It still reaches itself.
func (n *Network) Isolate(address string) {
	n.update(func() {
		for other := range n.ports {
			if other != address {
				n.cut[[2]string{address, other}], n.cut[[2]string{other, address}] = true, true
			}
		}
	})
}

// Heal restores all links.
func (n *Network) Heal() { n.update(func() { clear(n.cut) }) }

func (n *Network) update(change func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change()
	close(n.changed)
	n.changed = make(chan struct{})
}

// linkState returns whether the link from one address to another is up, its latency, and a channel that is closed when
// any link changes.
func (n *Network) linkState(from, to string) (bool, time.Duration, <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	var delay time.Duration
	if n.delay != nil {
		delay = n.delay(from, to)
	}
	return !n.cut[[2]string{from, to}], delay, n.changed
}

// Port is one member's attachment to the network. It implements cluster.Network.
type Port struct {
	network   *Network
	address   string
	mu        sync.Mutex
	closed    bool
	listeners map[string]*listener // by protocol
	conns     map[*conn]struct{}
}

// Port attaches an address to the network, replacing any closed Port with that address.
func (n *Network) Port(address string) *Port {
	p := &Port{network: n, address: address, listeners: map[string]*listener{}, conns: map[*conn]struct{}{}}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.ports[address] = p
	return p
}

// Address returns the port's address.
func (p *Port) Address() string { return p.address }

// Listen returns the listener for a protocol.
func (p *Port) Listen(protocol string) net.Listener {
	l := &listener{port: p, protocol: protocol, queue: make(chan net.Conn), closed: make(chan struct{})}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.listeners[protocol] = l
	return l
}

// Dial connects to another port, or to this one.
func (p *Port) Dial(ctx context.Context, address, protocol string) (net.Conn, error) {
	for {
		there, delay, changed := p.network.linkState(p.address, address)
		back, delayBack, _ := p.network.linkState(address, p.address)
		if there && back {
			if err := sleep(ctx, delay+delayBack); err != nil {
				return nil, p.dialError(address, err)
			}
			return p.connect(ctx, address, protocol)
		}
		select {
		case <-ctx.Done():
			return nil, p.dialError(address, ctx.Err())
		case <-changed:
		}
	}
}

func (p *Port) connect(ctx context.Context, address, protocol string) (net.Conn, error) {
	p.network.mu.Lock()
	other := p.network.ports[address]
	p.network.mu.Unlock()
	l := other.listener(protocol)
	if l == nil {
		return nil, p.dialError(address, syscall.ECONNREFUSED)
	}
	near, far := newConnPair(p, other)
	select {
	case l.queue <- far:
		return near, nil
	case <-l.closed:
		return nil, errors.Join(p.dialError(address, syscall.ECONNREFUSED), near.Close(), far.Close())
	case <-ctx.Done():
		return nil, errors.Join(p.dialError(address, ctx.Err()), near.Close(), far.Close())
	}
}

func (p *Port) dialError(address string, err error) error {
	return &net.OpError{Op: "dial", Net: "memory", Addr: addr(address), Err: err}
}

// listener returns the listener for a protocol, or nil if there is none or the port is closed.
func (p *Port) listener(protocol string) *listener {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil
	}
	return p.listeners[protocol]
}

// Close ends all listeners and connections, as the death of a process does.
func (p *Port) Close() error {
	p.mu.Lock()
	p.closed = true
	listeners, conns := p.listeners, p.conns
	p.listeners, p.conns = map[string]*listener{}, map[*conn]struct{}{}
	p.mu.Unlock()
	var errs []error
	for _, l := range listeners {
		errs = append(errs, l.Close())
	}
	for c := range conns {
		errs = append(errs, c.Close())
	}
	return errors.Join(errs...)
}

type listener struct {
	port     *Port
	protocol string
	queue    chan net.Conn
	once     sync.Once
	closed   chan struct{}
}

// Accept waits for the next connection.
func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.queue:
		return c, nil
	case <-l.closed:
		return nil, fmt.Errorf("accept %s: %w", l.protocol, net.ErrClosed)
	}
}

// Close ends Accept.
func (l *listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr returns the port's address.
func (l *listener) Addr() net.Addr { return addr(l.port.address) }

type addr string

// Network implements net.Addr.
func (addr) Network() string { return "memory" }

// String implements net.Addr.
func (a addr) String() string { return string(a) }

func sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return ctx.Err()
	}
	return loop.Sleep(ctx, d)
}
