package cloud

import (
	"cmp"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"strings"

	"golang.org/x/crypto/ssh"

	"github.com/novaplan/novaplan/spec"
)

// AttrPasswordCleared is set once a client has asked that EncryptedPassword show nothing any more.
const AttrPasswordCleared = "password_cleared"

// Password is the administrator's password of a new system. The zero value has a Windows guest get a random one.
type Password struct {
	Text   string
	Chosen bool // by the client
}

// NewPassword returns the password that a client has chosen, or a random one for "". That has capitals, small letters
// and digits, because Windows Server refuses a password with fewer kinds of characters.
func NewPassword(chosen string) Password {
	if chosen != "" {
		return Password{Text: chosen, Chosen: true}
	}
	for {
		const digits = "234567"
		text := rand.Text()
		upper, lower := text[:7], strings.ToLower(text[7:14])
		if strings.Trim(upper, digits) != "" && strings.Trim(lower, digits) != "" &&
			strings.ContainsAny(text[:14], digits) {
			return Password{Text: upper + lower}
		}
	}
}

// sealPassword returns the password that a new system gets, or zero. Only Windows gets one that nobody has chosen. If
// it can't be sealed, a request fails only if the client counts on it to log in to Windows.
func (v *View) sealPassword(p Password, isWindows bool) (spec.Secret, error) {
	switch {
	case !isWindows && !p.Chosen:
		return spec.Secret{}, nil
	case len(p.Text) > MaxText:
		return spec.Secret{}, Errorf(Invalid, "A password has %d bytes at most.", MaxText)
	}
	sealed, err := v.Sealer.Seal(cmp.Or(p.Text, NewPassword("").Text))
	if err != nil && !(isWindows && p.Chosen) {
		return spec.Secret{}, nil
	}
	return sealed, err
}

// bootsWindows reports whether the system of a launch, which setSystem has accepted, is Windows.
func (v *View) bootsWindows(l *Launch, in *spec.Instance) bool {
	if boot := l.boot(); boot != nil {
		c, _ := v.contentOfAttachment(boot)
		return spec.SaysWindows(c.properties())
	}
	return in.IsWindows(v.State.Desired.Index.Images[in.Image])
}

// EncryptedPassword returns a server's password as Nova and EC2 show it: encrypted for the RSA key of its key pair, in
// base64. It returns "" if there is no such password or key. No route shows a folder's secrets.
func (v *View) EncryptedPassword(s *Server) (string, error) {
	in := s.Block()
	key := rsaKeyOf(v.State.Desired.Index.Keypairs[in.Keypair])
	if key == nil || in.AdminPass.IsZero() || !s.showsPassword || !v.State.OwnedByAPI(s.Address.Tenant()) ||
		s.Attribute(AttrPasswordCleared) != "" {
		return "", nil
	}
	text, err := v.Opener.Open(in.AdminPass)
	if err != nil {
		return "", err
	}
	text = cmp.Or(in.Metadata[spec.AdminPassKey], text)
	//lint:ignore SA1019 The clients of both APIs decrypt nothing else.
	encrypted, err := rsa.EncryptPKCS1v15(rand.Reader, key, []byte(text))
	if err != nil {
		return "", Errorf(Invalid, "The password can't be encrypted for the server's key pair: %v.", err)
	}
	return base64.StdEncoding.EncodeToString(encrypted), nil
}

// rsaKeyOf returns the key of a key pair or its certificate, or nil if it has none for RSA. pair may be nil.
func rsaKeyOf(pair *spec.Keypair) *rsa.PublicKey {
	if pair == nil {
		return nil
	}
	var public any
	if certificate, err := x509.ParseCertificate(pair.Certificate()); err == nil {
		public = certificate.PublicKey
	} else if key, _, _, _, err := ssh.ParseAuthorizedKey([]byte(pair.PublicKey)); err == nil {
		if key, ok := key.(ssh.CryptoPublicKey); ok {
			public = key.CryptoPublicKey()
		}
	}
	key, _ := public.(*rsa.PublicKey)
	return key
}
