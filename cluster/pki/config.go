package pki

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
)

// AcceptAPIConfig returns the TLS 1.3 configuration for an incoming API connection that speaks one of the protocols.
// The client may present any certificate of this authority, or none.
func (r *CertReloader) AcceptAPIConfig(protocols ...string) *tls.Config {
	return r.acceptConfig(r.current(), protocols...)
}

// AcceptMemberConfig returns the TLS 1.3 configuration for an incoming member connection. The peer must present a
// server certificate of this authority.
func (r *CertReloader) AcceptMemberConfig(protocol string) *tls.Config {
	creds := r.current()
	conf := r.acceptConfig(creds, protocol)
	conf.ClientAuth = tls.RequireAndVerifyClientCert
	conf.VerifyConnection = func(cs tls.ConnectionState) error {
		if err := r.CheckRevocation(cs); err != nil {
			return err
		}
		return checkServerRole(cs.PeerCertificates[0], creds.id.Fleet)
	}
	return conf
}

func (r *CertReloader) acceptConfig(creds *credentials, protocols ...string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, Time: r.now, NextProtos: protocols,
		Certificates: []tls.Certificate{creds.cert}, ClientCAs: creds.roots, ClientAuth: tls.VerifyClientCertIfGiven,
		SessionTicketsDisabled: true, // a resumed session would outlive its certificate
		VerifyConnection:       r.CheckRevocation,
	}
}

// DialMemberConfig returns the TLS configuration for dialling another member. The peer is authenticated by its role,
// not by its address.
func (r *CertReloader) DialMemberConfig(protocol string) *tls.Config {
	creds := r.current()
	return &tls.Config{
		MinVersion: tls.VersionTLS13, Time: r.now, NextProtos: []string{protocol},
		Certificates: []tls.Certificate{creds.cert},
		// The standard verification requires a host name. VerifyConnection performs all the other checks.
		InsecureSkipVerify: true,
		VerifyConnection: func(cs tls.ConnectionState) error {
			if err := verifyPeer(cs, creds.roots, r); err != nil {
				return err
			}
			if err := r.CheckRevocation(cs); err != nil {
				return err
			}
			return checkServerRole(cs.PeerCertificates[0], creds.id.Fleet)
		},
	}
}

// ClientConfig returns the TLS configuration for calling a server's API. The server must be dialled by a name or
// address in its certificate. Only members know about revocations, so a client trusts a stolen server certificate until
// it expires or the authority is replaced.
func (r *CertReloader) ClientConfig() *tls.Config {
	creds := r.current()
	return &tls.Config{
		MinVersion: tls.VersionTLS13, Time: r.now, RootCAs: creds.roots, Certificates: []tls.Certificate{creds.cert},
	}
}

func verifyPeer(cs tls.ConnectionState, roots *x509.CertPool, r *CertReloader) error {
	if len(cs.PeerCertificates) == 0 {
		return ErrNoIdentity
	}
	intermediates := x509.NewCertPool()
	for _, c := range cs.PeerCertificates[1:] {
		intermediates.AddCert(c)
	}
	_, err := cs.PeerCertificates[0].Verify(x509.VerifyOptions{
		Roots: roots, Intermediates: intermediates, CurrentTime: r.now(),
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	})
	return err
}

// RevokedError means that a peer presented a revoked certificate.
type RevokedError struct {
	Identity Identity
	Serial   string
}

// Error names the peer.
func (e *RevokedError) Error() string {
	return fmt.Sprintf("the certificate of %s, serial %s, was revoked: make a new one with novaplan tls cert create",
		e.Identity, e.Serial)
}

// CheckRevocation returns a *RevokedError if the peer's certificate is revoked. A peer without a certificate passes
// this check.
func (r *CertReloader) CheckRevocation(cs tls.ConnectionState) error {
	if len(cs.PeerCertificates) == 0 || !r.IsRevoked(cs.PeerCertificates[0]) {
		return nil
	}
	id, _ := FromCertificate(cs.PeerCertificates[0]) // the zero Identity is printable too
	return &RevokedError{id, Serial(cs.PeerCertificates[0])}
}

// NotServerError means that a peer on a member connection isn't a server of this fleet.
type NotServerError struct{ Identity Identity }

// Error names the peer.
func (e *NotServerError) Error() string {
	return fmt.Sprintf("%s is no server: members need certificates of novaplan tls cert create -server", e.Identity)
}

func checkServerRole(cert *x509.Certificate, fleet string) error {
	id, err := FromCertificate(cert)
	if err != nil {
		return err
	}
	if id.Role != Server || id.Fleet != fleet {
		return &NotServerError{id}
	}
	return nil
}

// CoversHost reports whether a server's certificate is valid for host, which is a DNS name or an IP address.
func CoversHost(cert *x509.Certificate, host string) bool {
	if ip := net.ParseIP(host); ip != nil && ip.IsUnspecified() {
		return true // no client dials the wildcard address
	}
	return cert.VerifyHostname(host) == nil
}

// OutsideNames returns the DNS names and addresses in a certificate, without those by which a machine calls itself.
func OutsideNames(cert *x509.Certificate) (names []string) {
	for _, name := range cert.DNSNames {
		if name != "localhost" {
			names = append(names, name)
		}
	}
	for _, ip := range cert.IPAddresses {
		if text := ip.String(); text != "127.0.0.1" && text != "::1" {
			names = append(names, text)
		}
	}
	return names
}
