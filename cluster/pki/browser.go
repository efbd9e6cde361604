package pki

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"slices"
)

// BrowserCertificate returns, as PEM, a second certificate of the authority for browsers to trust. They don't
// implement the constraint on URIs that ties the first one to its fleet, and so reject everything that it signs. This
// one has the same key and name without that constraint. If domains are given, they replace its DNS constraint.
//
// It is valid for TLS only. If it has a DNS constraint, or networks are given, it covers no IP addresses other than
// loopback and those networks.
func (a *Authority) BrowserCertificate(domains []string, networks []*net.IPNet) ([]byte, error) {
	if err := a.checkDNSNames(domains); err != nil {
		return nil, err
	}
	template := *a.Cert
	template.SerialNumber, template.PermittedURIDomains = nil, nil // crypto/x509 picks a new serial number
	if len(domains) > 0 {
		template.PermittedDNSDomains = append(slices.Clone(domains), "localhost")
	}
	template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	if len(template.PermittedDNSDomains)+len(networks) > 0 {
		template.PermittedIPRanges = append([]*net.IPNet{
			{IP: net.IP{127, 0, 0, 0}, Mask: net.CIDRMask(8, 32)}, {IP: net.IPv6loopback, Mask: net.CIDRMask(128, 128)},
		}, networks...)
	}
	der, err := x509.CreateCertificate(rand.Reader, &template, &template, &a.Key.PublicKey, a.Key)
	if err == nil {
		_, err = x509.ParseCertificate(der) // only parsing checks the syntax of domains
	}
	if err != nil {
		return nil, fmt.Errorf("the authority's certificate for browsers: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: pemCert, Bytes: der}), nil
}
