package pki

import (
	"crypto/x509"
	"testing"
	"time"
)

func TestHostCertificates(t *testing.T) {
	now := time.Date(2030, 5, 1, 0, 0, 0, 0, time.UTC).Truncate(HostRenewal)
	req := HostRequest{Name: "kvm1", Names: []string{"kvm1.example.org", "", "fd00::1"}, Via: "10.0.0.1"}
	issue := func(secret string, generation uint64, req HostRequest, at time.Time) (*HostAuthority, Pair) {
		a, err := DeriveHostAuthority([]byte(secret), generation)
		if err != nil {
			t.Fatal(err)
		}
		pair, err := a.Issue(req, at)
		if err != nil {
			t.Fatal(err)
		}
		return a, pair
	}
	ours, first := issue("ours", 0, req, now)
	trusts := func(p Pair, name string, at time.Time) bool {
		roots := x509.NewCertPool()
		roots.AddCert(ours.Cert)
		_, err := p.Cert.Verify(x509.VerifyOptions{Roots: roots, DNSName: name, CurrentTime: at})
		return err == nil
	}
	for name, want := range map[string]bool{"kvm1.example.org": true, "fd00::1": true, "10.0.0.1": true, "kvm2": false} {
		if trusts(first, name, now.AddDate(-10, 0, 0)) != want {
			t.Errorf("for %s, the certificate is trusted: %t", name, !want)
		}
	}
	if via, expires := ReadHostCertificate(string(CertificatePEM(first.Cert.Raw))); via != req.Via ||
		expires.Sub(now) != CertificateLife {
		t.Errorf("got %q until %s", via, expires)
	}
	if a, same := issue("ours", 0, req, now.Add(HostRenewal-1)); !same.Cert.Equal(first.Cert) || !a.Cert.Equal(ours.Cert) {
		t.Error("the certificates change within their period")
	}
	_, renewed := issue("ours", 0, req, now.Add(HostRenewal))
	if late := now.Add(CertificateLife + time.Hour); !renewed.Key.Equal(first.Key) || trusts(first, "", late) ||
		!trusts(renewed, "", late) {
		t.Error("a renewal changes the key, or doesn't extend the certificate")
	}
	_, foreign := issue("theirs", 0, req, now)
	_, later := issue("ours", 1, req, now)
	if trusts(foreign, "", now) || trusts(later, "", now) {
		t.Error("the authority trusts a host of another secret or generation")
	}
	if _, other := issue("ours", 0, HostRequest{Name: "kvm2"}, now); other.Key.Equal(first.Key) {
		t.Error("two hosts have one key")
	}
}
