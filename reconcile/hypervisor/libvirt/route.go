package libvirt

import (
	"errors"
	"fmt"
	"net"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// findRoute implements [hypervisor.Migration.FindRoute] on connections that serve nothing else.
func findRoute(ends routeEnds, req hypervisor.RouteRequest) (hypervisor.Route, error) {
	peer, err := parsePeer(peerURIOf(req.Dest))
	if err != nil {
		return hypervisor.Route{Address: req.Address}, fmt.Errorf("%w: %w", hypervisor.ErrRefused, err)
	}
	destroyOrphanedProbes(ends.source)
	p, err := newProber(ends)
	if err != nil {
		return hypervisor.Route{Address: req.Address}, err
	}
	tls := tlsFlag(req.Encrypted)
	route, err := p.testRoute(req.Address, tls)
	if req.Address == "" && route.Via != peer.Host && !isLoopback(peer.Host) && p.isHostnameAtFault(err) {
		route, err = p.testRoute(peer.Host, tls)
		route.Bypassed = p.hostname
	}
	route.NoPostCopy = req.PostCopy && req.Encrypted // QEMU can't combine it with parallel connections.
	if err == nil && req.PostCopy && !req.Encrypted {
		_, refusal := p.offer(route.Address, golibvirt.MigratePostcopy)
		route.NoPostCopy = errors.Is(refusal, errNotAccepted)
	}
	return route, err
}

// isLoopback reports whether a host name or address means the machine that uses it. A login to such a peer goes through
// a tunnel, which doesn't carry the data.
func isLoopback(host string) bool {
	if ip := net.ParseIP(host); ip != nil {
		return ip.IsLoopback() || ip.IsUnspecified()
	}
	name := strings.TrimSuffix(strings.ToLower(host), ".")
	switch first, _, _ := strings.Cut(name, "."); first {
	case "localhost", "localhost4", "localhost6", "ip6-localhost", "ip6-loopback":
		return true
	}
	return strings.HasSuffix(name, ".localhost")
}

// isHostnameAtFault reports whether a route failed that libvirt had derived from the destination's host name. Any other
// address is the migration_host of qemu.conf. An operator has chosen that network, so no other may replace it.
func (p *prober) isHostnameAtFault(err error) bool {
	if failure, ok := errors.AsType[*hypervisor.RouteError](err); ok {
		return failure.Via == p.hostname && failure.Fault != hypervisor.RouteNoCertificate
	}
	// libvirt refuses to advertise such a name.
	return errors.Is(err, errNotAccepted) && strings.HasPrefix(p.hostname, "localhost")
}

// testRoute tests one address. It blames TLS for a failure only if the same works without.
func (p *prober) testRoute(address string, tls golibvirt.DomainMigrateFlags) (hypervisor.Route, error) {
	via, err := p.reach(address, tls)
	route := hypervisor.Route{Address: address, Via: via, Encrypted: tls != 0}
	if tls == 0 || !errors.Is(err, errNotAccepted) && !errors.Is(err, errNotSent) {
		return route, err
	}
	retry, fault := p.reach, hypervisor.RouteNoHandshake
	if errors.Is(err, errNotAccepted) {
		retry, fault = p.offer, hypervisor.RouteNoCertificate
	}
	via, plain := retry(address, 0)
	route.Via = via
	if plain != nil {
		return route, plain
	}
	return route, &hypervisor.RouteError{Fault: fault, Via: via, Cause: err}
}

// reach sends a probe to an address, and returns a RouteError if no connection comes about.
//
// In an ordinary migration libvirt connects while it holds the domain's lock. If a firewall drops the packets, nobody
// can list the host's domains for two minutes. So the first attempt is a parallel migration, for which QEMU connects.
// Only if that fails promptly does an ordinary one follow, whose error code tells a failed connection from other
// causes.
func (p *prober) reach(address string, flags golibvirt.DomainMigrateFlags) (via string, err error) {
	via, err = p.send(address, flags|golibvirt.MigrateParallel)
	if reply.Is(err) {
		via, err = p.send(address, flags)
	}
	notConnected := reply.Matches(err, golibvirt.ErrSystemError, reply.FromRPC) // A dying QEMU has this code too.
	if errors.Is(err, errSilence) || errors.Is(err, errNotSent) && notConnected {
		return via, &hypervisor.RouteError{Fault: hypervisor.RouteUnreachable, Via: via, Cause: err}
	}
	return via, err
}
