package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/novaplan/novaplan/cluster/pki"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/timed"
	"github.com/novaplan/novaplan/reconcile/observe"
	"github.com/novaplan/novaplan/spec"
)

const plainFix = `or send guests' memory and disks unencrypted: native_tls = "never" in the migration block`

// checkCertificates completes the check of a route on which TLS fails. That is no fault if the next move will place
// certificates. The doctor places none, because its user may be a viewer, and may name any machine as a host.
func (c *checker) checkCertificates(
	ctx context.Context, p planner.Check, source hypervisor.Host, from, to *spec.Host, failure *hypervisor.RouteError,
) planner.Check {
	p.Detail = failure.Error()
	var placed [2]hypervisor.Credentials
	for i, s := range []*spec.Host{from, to} {
		has, obstacle, fix := c.inspectCertificates(ctx, s)
		placed[i] = has
		if obstacle != "" {
			p.Detail, p.Fix = p.Detail+"; "+obstacle, p.Fix+fix+"\n"
		}
	}
	if p.Fix == "" && shouldWork(placed[0], placed[1], failure.Via) {
		p.Fix = fmt.Sprintf("on %s and %s, see that the clock is right, and that QEMU takes its certificates from %s, "+
			"or else finds yours: grep '^[a-z]*_tls_' /etc/libvirt/qemu.conf; ls -l /etc/pki/libvirt-migrate\n",
			from.Name, to.Name, hypervisor.CertificateFolder)
	}
	if p.Fix != "" {
		p.Fix += plainFix
		return p
	}
	req := hostwork.RouteRequest(&c.Spec.Migration, from, to)
	req.Encrypted, req.PostCopy = false, false
	route, err := source.FindRoute(ctx, req)
	if unreachable, proven := errors.AsType[*hypervisor.RouteError](err); proven {
		p.Detail, p.Fix = unreachable.Error(), c.routeFix(from, to, unreachable)
	} else if err != nil {
		p.Detail = "the login works, but the data connection is untested: " + err.Error()
	} else {
		route.Encrypted = true
		p.Status = planner.CheckOK
		p.Detail = describeRoute(cmp.Or(to.PeerURI, to.URI), route) + "; the next move places certificates"
	}
	return p
}

// shouldWork reports whether two hosts have novaplan's certificates as a move between them would leave them.
func shouldWork(source, dest hypervisor.Credentials, via string) bool {
	isWhole := func(c hypervisor.Credentials) bool {
		_, expires := pki.ReadHostCertificate(c.Certificate)
		return c.Authority != "" && c.Key != "" && expires.After(time.Now())
	}
	named, _ := pki.ReadHostCertificate(dest.Certificate)
	return isWhole(source) && isWhole(dest) && source.Authority == dest.Authority && named == via
}

// inspectCertificates returns what novaplan has placed on a host, or what keeps it from that, with the advice.
func (c *checker) inspectCertificates(
	ctx context.Context, s *spec.Host,
) (placed hypervisor.Credentials, obstacle, fix string) {
	const folder = hypervisor.CertificateFolder
	install := fmt.Sprintf("install -D -m 600 -t %s ca-cert.pem server-cert.pem server-key.pem client-cert.pem "+
		"client-key.pem && chown -R %s %[1]s", folder, c.advice(s).QEMUOwner())
	h, err := c.hosts.Connect(ctx, s)
	if err == nil {
		h = timed.Wrap(h, timed.Limits{})
		placed, err = h.ReadCredentials(ctx)
	}
	switch {
	case errors.Is(err, hypervisor.ErrSiteCertificates):
		return placed, s.Name + " has the site's own certificates", fmt.Sprintf("on %s, move the files in %s away, so that "+
			"novaplan places its own, or give all hosts valid ones from one CA that libvirt doesn't trust: %s",
			s.Name, folder, install)
	case err != nil:
		return placed, err.Error(), fmt.Sprintf("on %s, let libvirt read and write %s", s.Name, folder)
	}
	if info, err := observe.PeekPool(ctx, h, hypervisor.Pool{Path: folder}); err == nil && info.ReadOnly {
		return placed, s.Name + " has " + folder + " read-only", fmt.Sprintf("on %s, make %s writable, or give all hosts "+
			"certificates from one CA that libvirt doesn't trust: %s", s.Name, folder, install)
	}
	return placed, "", ""
}
