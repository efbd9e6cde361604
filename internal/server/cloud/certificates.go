package cloud

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/base64"
	"encoding/pem"
	"strings"
	"time"

	"software.sslmate.com/src/go-pkcs12"

	"github.com/novaplan/novaplan/spec"
)

// The object identifiers of a subject's alternative names, and of Microsoft's user principal name among them.
var (
	oidAltNames      = asn1.ObjectIdentifier{2, 5, 29, 17}
	oidPrincipalName = asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 311, 20, 2, 3}
)

// GenerateCertificate returns a self-signed client certificate for WinRM as PEM, and its key as a PKCS #12 file without
// a password in base64: Nova's key pair of type x509. Nothing is stored; see ImportCertificate.
func GenerateCertificate(user string) (public, private string, err error) {
	key, err := rsa.GenerateKey(rand.Reader, rsaBits)
	if err != nil {
		return "", "", err
	}
	var names struct {
		Other struct {
			Type  asn1.ObjectIdentifier
			Value string `asn1:"explicit,tag:0,utf8"`
		} `asn1:"tag:0"`
	}
	names.Other.Type, names.Other.Value = oidPrincipalName, user+"@localhost" // WinRM maps it to an account.
	altNames, err := asn1.Marshal(names)
	if err != nil {
		return "", "", err
	}
	cert := &x509.Certificate{
		Subject: pkix.Name{CommonName: user}, NotBefore: time.Now(), NotAfter: time.Now().AddDate(10, 0, 0),
		ExtKeyUsage:     []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		ExtraExtensions: []pkix.Extension{{Id: oidAltNames, Value: altNames}},
	}
	cert.Raw, err = x509.CreateCertificate(rand.Reader, cert, cert, key.Public(), key)
	if err != nil {
		return "", "", err
	}
	file, err := pkcs12.LegacyDES.Encode(key, cert, nil, "") // Every Windows reads this, and there is no password.
	public = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw}))
	return public, base64.StdEncoding.EncodeToString(file), err
}

// ImportCertificate adds a key pair to the project that is an X.509 certificate in PEM.
func (v *View) ImportCertificate(ctx context.Context, name, text string) (Item[spec.Keypair], error) {
	k := spec.Keypair{PublicKey: strings.Join(strings.Fields(text), " ")}
	if _, err := x509.ParseCertificate(k.Certificate()); err != nil || len(text) > maxPublicKey {
		return Item[spec.Keypair]{}, Errorf(Invalid,
			"Keypair data is invalid: the type x509 takes one certificate in PEM, of %d bytes at most.", maxPublicKey)
	}
	return v.addKeypair(ctx, name, k.PublicKey, text, nil)
}
