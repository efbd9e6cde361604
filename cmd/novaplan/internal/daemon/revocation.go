package daemon

import (
	"context"
	"crypto/tls"

	"github.com/novaplan/novaplan/cluster/pki"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
)

// refuseRevoked makes every TLS handshake check the record's list of revoked certificates.
func (s *server) refuseRevoked() {
	if s.certs != nil {
		s.certs.SetRevocationCheck(func(serial string) bool { return s.node.State().CertificateRevoked(serial) })
	}
}

// disconnectRevoked closes the connections of revoked certificates until ctx ends, including connections accepted
// before the record was available.
func (s *server) disconnectRevoked(ctx context.Context) {
	if s.certs == nil {
		return
	}
	var known state.Map[*state.RevokedCertificate]
	var enrolled state.Map[*state.Enrolled]
	for {
		changes := s.node.Changes() // Subscribe before reading, so that no change is missed.
		if st := s.node.State(); st.RevokedCertificates != known || st.Enrolled != enrolled {
			known, enrolled = st.RevokedCertificates, st.Enrolled
			if n := s.port.CloseRevoked(); n > 0 {
				s.log.Warn("connections of revoked certificates were cut", "connections", n)
			}
		}
		select {
		case <-changes:
		case <-ctx.Done():
			return
		}
	}
}

// certificateOf returns the holder of a client certificate, unless it was revoked since the handshake.
func (s *server) certificateOf(cs tls.ConnectionState) (auth.Holder, bool) {
	id, err := pki.IdentityOf(cs)
	if err != nil || s.certs != nil && s.certs.IsRevoked(cs.PeerCertificates[0]) {
		return auth.Holder{}, false
	}
	cert := cs.PeerCertificates[0]
	s.clients.note(id, cert)
	return auth.Holder{
		Name: id.Name, Role: string(id.Role), Tenant: id.Stack, Serial: pki.Serial(cert), Expires: cert.NotAfter,
	}, true
}
