package sim

import (
	"cmp"
	"context"
	"errors"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// SetSiteCertificates gives a host certificates of the site's own, from an authority of that name.
func (w *World) SetSiteCertificates(name, authority string) {
	w.transact(func(t *txn) {
		w.host(name).SiteAuthority = authority
		t.logHost(w.host(name))
	})
}

// ReadCredentials implements hypervisor.Certificates.
func (c *conn) ReadCredentials(ctx context.Context) (hypervisor.Credentials, error) {
	return call(ctx, c, "ReadCredentials", func(*txn) (hypervisor.Credentials, error) {
		if c.host.SiteAuthority != "" {
			return hypervisor.Credentials{}, hypervisor.ErrSiteCertificates
		}
		return c.host.Credentials, nil
	})
}

// WriteCredentials implements hypervisor.Certificates.
func (c *conn) WriteCredentials(ctx context.Context, credentials hypervisor.Credentials) error {
	_, err := call(ctx, c, "WriteCredentials", func(t *txn) (none, error) {
		if c.host.SiteAuthority != "" {
			return none{}, hypervisor.ErrSiteCertificates
		}
		c.host.Credentials = credentials
		t.logHost(c.host)
		return none{}, nil
	})
	return err
}

// DeleteCredentials implements hypervisor.Certificates.
func (c *conn) DeleteCredentials(ctx context.Context) error {
	_, err := call(ctx, c, "DeleteCredentials", func(t *txn) (none, error) {
		c.host.Credentials = hypervisor.Credentials{}
		t.logHost(c.host)
		return none{}, nil
	})
	return err
}

// reachReceiver is reachPeer for guests' data. If that is encrypted, both hosts need certificates of one authority.
func (w *World) reachReceiver(h *host, dest hypervisor.Target, encrypted bool) (*host, error) {
	peer, err := w.reachPeer(h, cmp.Or(dest.PeerURI, dest.URI))
	switch {
	case err != nil || !encrypted:
		return peer, err
	case peer.authority() == "":
		return nil, &hypervisor.RouteError{Fault: hypervisor.RouteNoCertificate, Cause: errors.New("there are none")}
	case peer.authority() != h.authority():
		return nil, &hypervisor.RouteError{
			Fault: hypervisor.RouteNoHandshake, Via: peer.name, Cause: errors.New("the hosts trust different authorities"),
		}
	}
	return peer, nil
}

func (h *host) authority() string { return cmp.Or(h.SiteAuthority, h.Credentials.Authority) }
