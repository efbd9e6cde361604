package pki

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"slices"
	"time"
)

// HostRenewal is how often a host's certificate changes. Each lasts for CertificateLife from the start of its period.
const HostRenewal = 90 * 24 * time.Hour

// Hosts' certificates are valid from long ago, because a host whose clock is behind must still take part.
var (
	hostsBegin = time.Date(1999, 1, 1, 0, 0, 0, 0, time.UTC)
	hostsEnd   = time.Date(2199, 1, 1, 0, 0, 0, 0, time.UTC)
)

// HostAuthority certifies the QEMU of hosts to each other. It signs nothing else, because every QEMU can read its
// host's key. All its keys and signatures follow from a secret, so nothing is stored, and whoever has the secret can
// tell by comparison whether a host has the right files.
type HostAuthority struct {
	Pair
	secret []byte
}

// DeriveHostAuthority returns the authority of a secret. Those of different generations don't trust each other's hosts.
func DeriveHostAuthority(secret []byte, generation uint64) (*HostAuthority, error) {
	secret, err := hkdf.Key(sha256.New, secret, nil, fmt.Sprint("generation ", generation), sha256.Size)
	if err != nil {
		return nil, err
	}
	a := &HostAuthority{secret: secret}
	a.Key, err = a.deriveKey("authority")
	if err != nil {
		return nil, err
	}
	public, err := a.Key.PublicKey.Bytes()
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject: pkix.Name{
			Organization: []string{"novaplan"}, CommonName: fmt.Sprintf("novaplan hosts %.8x", sha256.Sum256(public)),
		},
		NotAfter: hostsEnd, IsCA: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
	}
	a.Cert, err = a.sign(template, template, a.Key)
	return a, err
}

// HostRequest describes the certificate of a host, which serves both to send and to receive.
type HostRequest struct {
	Name  string   // in the spec
	Names []string // the DNS names and IP addresses that the host is known by
	// Via is the name or address at which it has received data, or "" if that isn't known yet.
	Via string
}

// Issue returns a host's certificate for the period of HostRenewal that contains now.
func (a *HostAuthority) Issue(req HostRequest, now time.Time) (Pair, error) {
	key, err := a.deriveKey("host " + req.Name)
	if err != nil {
		return Pair{}, err
	}
	template := &x509.Certificate{
		Subject:  pkix.Name{Organization: []string{"novaplan"}, OrganizationalUnit: []string{req.Name}, CommonName: req.Via},
		NotAfter: now.Truncate(HostRenewal).Add(CertificateLife),
		// Older QEMU refuses a certificate that may not encipher keys, although TLS doesn't need that.
		KeyUsage:    x509.KeyUsageDigitalSignature | x509.KeyUsageKeyEncipherment,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(append(slices.Clip(req.Names), req.Via)))) {
		if ip := net.ParseIP(name); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else if name != "" {
			template.DNSNames = append(template.DNSNames, name)
		}
	}
	cert, err := a.sign(template, a.Cert, key)
	return Pair{cert, key}, err
}

// ReadHostCertificate returns the HostRequest.Via of a certificate in PEM, and when it expires. Both are zero if the
// text is no certificate.
func ReadHostCertificate(text string) (via string, expires time.Time) {
	if block, _ := pem.Decode([]byte(text)); block != nil {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			return cert.Subject.CommonName, cert.NotAfter
		}
	}
	return "", time.Time{}
}

func (a *HostAuthority) deriveKey(owner string) (*ecdsa.PrivateKey, error) {
	raw, err := hkdf.Expand(sha256.New, a.secret, owner, sha256.Size)
	if err != nil {
		return nil, err
	}
	return ecdsa.ParseRawPrivateKey(elliptic.P256(), raw)
}

// sign completes and signs a template. Without a source of randomness, the signature is that of RFC 6979.
func (a *HostAuthority) sign(template, parent *x509.Certificate, of *ecdsa.PrivateKey) (*x509.Certificate, error) {
	serial := sha256.Sum256(fmt.Append(nil, template.Subject, template.NotAfter.Unix(), template.DNSNames,
		template.IPAddresses))
	template.SerialNumber = new(big.Int).SetBytes(serial[:16])
	template.NotBefore, template.BasicConstraintsValid = hostsBegin, true
	der, err := x509.CreateCertificate(nil, template, parent, &of.PublicKey, a.Key)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}
