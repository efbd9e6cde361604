package pki

import (
	"crypto/x509"
	"net"
	"testing"
	"time"
)

func TestBrowserCertificateIsConstrained(t *testing.T) {
	a, err := NewAuthority("berlin", nil, time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	_, lan, _ := net.ParseCIDR("192.0.2.0/24")
	for _, tc := range []struct {
		networks []*net.IPNet
		ip       string
		usage    x509.ExtKeyUsage
		valid    bool
	}{
		{nil, "127.0.0.1", x509.ExtKeyUsageServerAuth, true},
		{nil, "::1", x509.ExtKeyUsageServerAuth, true},
		{nil, "127.0.0.1", x509.ExtKeyUsageCodeSigning, false},
		{nil, "192.0.2.7", x509.ExtKeyUsageServerAuth, false},
		{[]*net.IPNet{lan}, "192.0.2.7", x509.ExtKeyUsageServerAuth, true},
		{[]*net.IPNet{lan}, "2001:db8::1", x509.ExtKeyUsageServerAuth, false},
	} {
		roots, usages := x509.NewCertPool(), []x509.ExtKeyUsage{tc.usage}
		if root, err := a.BrowserCertificate([]string{"example.org"}, tc.networks); !roots.AppendCertsFromPEM(root) {
			t.Fatal(err)
		}
		leaf, err := sign(&x509.Certificate{
			NotBefore: a.Cert.NotBefore, NotAfter: a.Cert.NotAfter, ExtKeyUsage: usages,
			IPAddresses: []net.IP{net.ParseIP(tc.ip)},
		}, a)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := leaf.Cert.Verify(x509.VerifyOptions{Roots: roots, KeyUsages: usages}); (err == nil) != tc.valid {
			t.Errorf("%+v: %v", tc, err)
		}
	}
}
