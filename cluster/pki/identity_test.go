package pki

import (
	"crypto/x509"
	"net/url"
	"strings"
	"testing"
)

func TestIdentityOfAStack(t *testing.T) {
	want := Identity{Fleet: "prod", Role: Operator, Name: "ann", Stack: "shop"}
	if got, err := FromCertificate(&x509.Certificate{URIs: []*url.URL{want.uri()}}); err != nil || got != want {
		t.Errorf("%v, %v", got, err)
	}
	// Versions without stacks take all that follows the role for the name.
	if _, name, _ := strings.Cut(want.uri().Path[1:], "/"); namePattern().MatchString(name) {
		t.Errorf("an older member would admit %q to the whole fleet", name)
	}
	for _, path := range []string{
		"/admin/ann/stack/shop", "/server/n1/stack/shop", "/viewer/ann/stack/", "/viewer/ann/stack/default",
	} {
		cert := &x509.Certificate{URIs: []*url.URL{{Scheme: scheme, Host: "prod", Path: path}}}
		if id, err := FromCertificate(cert); err == nil {
			t.Errorf("%s is taken for %v", path, id)
		}
	}
}
