package daemon

import (
	"context"
	"crypto/x509"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/pki"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/fitness"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/internal/phrase"
)

// maxAdvisedNames bounds the names of a certificate in a member's status.
const maxAdvisedNames = 20

// describeCertificate implements cluster.Membership.Certificate. As long as its renewals are on time, a certificate
// ends when the authority does.
func (s *server) describeCertificate() (c cluster.CertificateInfo) {
	if s.certs == nil {
		return c
	}
	c.CertificateEnds, c.AuthorityEnds = s.certs.Expires(), s.certs.AuthorityExpires()
	if s.conf.Renewal.Enabled && time.Until(c.CertificateEnds) > s.conf.WantedCertificate().Life/3 {
		c.CertificateEnds = c.AuthorityEnds
	}
	if names := pki.OutsideNames(s.certs.Certificate()); len(names) <= maxAdvisedNames {
		c.CertificateNames = names
	}
	return c
}

const maxEndingClients = 100

// endingClients remembers the clients whose last request to this member came with a certificate that ends soon.
type endingClients struct {
	mu  sync.Mutex
	all map[pki.Identity]*x509.Certificate
}

func (e *endingClients) note(id pki.Identity, cert *x509.Certificate) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.all, id)
	if id.Role != pki.Server && time.Until(cert.NotAfter) < attention.CredentialNotice && len(e.all) < maxEndingClients {
		if e.all == nil {
			e.all = map[pki.Identity]*x509.Certificate{}
		}
		e.all[id] = cert
	}
}

// checkClients lists those certificates until they are replaced or revoked, or have long ended.
func (s *server) checkClients(context.Context) (lines []string) {
	s.clients.mu.Lock()
	defer s.clients.mu.Unlock()
	for id, cert := range s.clients.all {
		if s.certs.IsRevoked(cert) || time.Since(cert.NotAfter) > attention.CredentialNotice {
			delete(s.clients.all, id)
			continue
		}
		renew := advise.Command("tls cert create -client %s -role %s -force", id.Name, id.Role)
		if id.Stack != "" {
			renew = advise.Command("tls cert create -client %s -role %s -stack %s -force", id.Name, id.Role, id.Stack)
		}
		line := fmt.Sprintf("the certificate of %s has been in use, and is valid until %s\n"+
			"hand out a new one from %s, and then %s", id.Name, phrase.Time(cert.NotAfter), renew,
			advise.Command("tls cert revoke %s", pki.Serial(cert)))
		if attention.IsShortLived(cert.NotBefore, cert.NotAfter) {
			line = fitness.WithSeverity(wire.SeverityInfo, line)
		}
		lines = append(lines, line)
	}
	slices.Sort(lines)
	slices.Reverse(lines) // Only the first are reported, so those marked "info" come last.
	return lines
}
