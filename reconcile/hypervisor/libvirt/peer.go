package libvirt

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/dial"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// CheckPeer implements hypervisor.Facts. libvirt has no call that only logs in to a peer, so this starts a migration
// that can't succeed: an offline migration of a temporary probe domain, with a destination XML that describes a
// different domain. libvirtd logs in to the peer, queries its features, compares the definitions and stops. Nothing is
// sent that could define or start a domain on the peer.
//
// This checks name resolution, port, host key or certificate, and login as this host's libvirtd performs them. It
// leaves the way of the data to FindRoute. A probe left behind by a crash is hidden from ListDomains and
// removed by the next check of the same peer.
func (h *host) CheckPeer(ctx context.Context, peerURI string) error {
	action := "log in to " + peerURI
	if _, err := parsePeer(peerURI); err != nil {
		return h.failAs(action, hypervisor.ErrRefused, "%v", err)
	}
	id := uuid.NewSHA1(poolNamespace, []byte("probe "+peerURI))
	dom := golibvirt.Domain{Name: probePrefix + id.String()[:8], UUID: golibvirt.UUID(id), ID: -1}
	if err := h.defineXML(ctx, domainxml.ProbeXML(dom.Name, id.String())); err != nil {
		return h.failRead(action, err)
	}
	err := h.withOwnSession(ctx, continueOnCancel, func(s *session) error { return probeLogin(s, dom, peerURI) })
	cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), h.opts.CallTimeout)
	defer cancel()
	undefineErr := h.do(cleanup, func(rpc *golibvirt.Libvirt) error { return rpc.DomainUndefineFlags(dom, 0) })
	if err == nil && undefineErr != nil && !isNotFound(undefineErr) {
		h.opts.Logger.Warn("a probe domain is left behind", "name", dom.Name, "error", undefineErr)
	}
	return h.failRead(action, err)
}

// probeLogin returns nil if the host of a session can log in to a peer.
func probeLogin(s *session, dom golibvirt.Domain, peerURI string) error {
	return judgeLogin(peerURI, func(uri string) error { return migrateProbe(s, dom, uri) })
}

// judgeLogin makes a second probe if the result of the first may have been overwritten. libvirtd closes its connection
// to the peer after it has set the probe's error, and the peer then hangs up. If libvirtd notices that in time, the
// hangup replaces the error. On a busy host this can happen every time, and it looks like a peer without a libvirtd.
func judgeLogin(peerURI string, probe func(uri string) error) error {
	err := probe(peerURI)
	// A login that ssh refuses gives ECONNRESET. It isn't repeated, because fail2ban counts it.
	answer, _ := reply.From(err)
	hungUp := answer.IsConnectionBroken() && (answer.Code != golibvirt.ErrSystemError || answer.Errno == reply.EIO)
	if hungUp && hadLoggedIn(peerURI, probe) {
		return nil
	}
	return err
}

// hadLoggedIn reports whether a peer hung up after the login. It probes a URI with an unknown path, which the peer's
// libvirtd refuses once the login has worked. That answer is never overwritten, because no connection is left to close.
func hadLoggedIn(peerURI string, probe func(uri string) error) bool {
	uri, err := url.Parse(peerURI)
	if err != nil {
		return false
	}
	// Over ssh, any other path leads to the system's daemon, so a session's probe can only be repeated.
	if uri.Scheme == "qemu+ssh" && uri.Path == "/session" {
		return probe(peerURI) == nil
	}
	uri.Path = "/novaplan-login-check" // The peer's log shows it.
	err = probe(uri.String())
	// libvirt 7.0 reports every failure to open a connection as ErrOperationFailed. The first probe had another code
	// there, so its connection had been opened.
	return reply.Matches(err, golibvirt.ErrInternalError, reply.FromNone) ||
		reply.Matches(err, golibvirt.ErrOperationFailed, reply.FromQEMU)
}

// migrateProbe attempts the migration. It returns nil if libvirtd failed on comparing the definitions, which happens
// only after a successful login.
func migrateProbe(s *session, dom golibvirt.Domain, peerURI string) error {
	another := domainxml.ProbeXML(dom.Name, uuid.NewSHA1(uuid.UUID(dom.UUID), []byte("another")).String())
	_, err := s.rpc.DomainMigratePerform3Params(dom, golibvirt.OptString{peerURI},
		[]golibvirt.TypedParam{textParam(golibvirt.MigrateParamDestXML, another)}, nil,
		golibvirt.MigratePeer2peer|golibvirt.MigrateOffline|golibvirt.MigratePersistDest)
	switch {
	case hasErrorCode(err, golibvirt.ErrConfigUnsupported):
		return nil
	case err == nil:
		return errors.New("the probe was migrated, which should be impossible")
	case hasErrorCode(err, golibvirt.ErrOperationFailed), hasErrorCode(err, golibvirt.ErrSystemError):
		return fmt.Errorf("%w: %w", hypervisor.ErrRefused, err)
	}
	return err
}

// routeTimeout is how long one QEMU may take to connect to another.
const routeTimeout = 15 * time.Second

// FindRoute implements hypervisor.Migration. It uses a dedicated connection to each host. If ctx ends, that to
// the source stays open until its probe is removed.
func (h *host) FindRoute(ctx context.Context, req hypervisor.RouteRequest) (hypervisor.Route, error) {
	action, untested := "test the route to "+req.Dest.Name, hypervisor.Route{Address: req.Address}
	endpoint, err := dial.ParseURI(req.Dest.URI)
	if err != nil {
		return untested, h.failAs(action, hypervisor.ErrRefused, "%v", err)
	}
	dest, err := openSession(ctx, endpoint, h.opts)
	if err != nil {
		return untested, h.failRead(action, err)
	}
	defer dest.close(errClosed)
	found := make(chan hypervisor.Route, 1)
	err = h.withOwnSession(ctx, continueOnCancel, func(s *session) error {
		ends := routeEnds{source: s.rpc, dest: dest.rpc, patience: min(h.opts.DialTimeout, h.opts.stretch(routeTimeout))}
		route, err := findRoute(ends, req)
		found <- route
		return err
	})
	select {
	case route := <-found:
		return route, h.failRead(action, err)
	default:
		return untested, h.failRead(action, err)
	}
}
