package cloud

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha1"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"maps"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// The types of keys that GenerateKey makes, in EC2's words.
const (
	KeyRSA     = "rsa"
	KeyED25519 = "ed25519"
)

const (
	rsaBits      = 2048     // of a generated key, as in Nova and EC2
	leastRSABits = 1024     // OpenSSH's minimum, for an imported key
	maxPublicKey = 16 << 10 // bytes
	// attrKeyAsSent is the public key with its line ends. Terraform replaces a key pair that reads back differently.
	attrKeyAsSent = "public_key"
)

// GenerateKey returns a new key: the public one as a line of authorized_keys without a comment, and the private one as
// PEM, which is PKCS #1 for RSA and OpenSSH's format for Ed25519. Nothing is stored; see ImportKeypair.
func GenerateKey(keyType string) (public, private string, err error) {
	var key any
	var block *pem.Block
	switch keyType {
	case KeyRSA:
		var made *rsa.PrivateKey
		if made, err = rsa.GenerateKey(rand.Reader, rsaBits); err == nil {
			key, block = made, &pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(made)}
		}
	case KeyED25519:
		if _, key, err = ed25519.GenerateKey(rand.Reader); err == nil {
			block, err = ssh.MarshalPrivateKey(key, "")
		}
	default:
		err = Errorf(Invalid, "A key is of type %s or %s, not %.40q.", KeyRSA, KeyED25519, keyType)
	}
	if err != nil {
		return "", "", err
	}
	signer, err := ssh.NewSignerFromKey(key)
	if err != nil {
		return "", "", err
	}
	public = strings.TrimSpace(string(ssh.MarshalAuthorizedKey(signer.PublicKey())))
	return public, string(pem.EncodeToMemory(block)), nil
}

// ParsePublicKey returns the key of a line of authorized_keys, or nil. A folder's key pair may be damaged.
func ParsePublicKey(line string) ssh.PublicKey {
	key, _, _, _, _ := ssh.ParseAuthorizedKey([]byte(line))
	return key
}

// Fingerprint returns Nova's fingerprint of a key pair, the MD5 sum of the public key, or "" if that is damaged. That
// of a certificate is its SHA-1 sum.
func Fingerprint(k *spec.Keypair) string {
	if der := k.Certificate(); der != nil {
		return strings.ReplaceAll(fmt.Sprintf("% x", sha1.Sum(der)), " ", ":")
	}
	if key := ParsePublicKey(k.PublicKey); key != nil {
		return ssh.FingerprintLegacyMD5(key)
	}
	return ""
}

// PublicKeyAsSent returns the public key of a key pair as the client has sent it.
func PublicKeyAsSent(k Item[spec.Keypair]) string {
	return cmp.Or(k.Attribute(attrKeyAsSent), k.Block.PublicKey)
}

// readPublicKey returns the key's line. Clients can't be warned, so it also refuses what the language only warns of,
// except for short RSA keys, which most guests accept.
func readPublicKey(text string) (string, error) {
	if len(text) > maxPublicKey {
		return "", Errorf(Invalid, "Keypair data is invalid: a public key has %d bytes at most.", maxPublicKey)
	}
	line, refusal, warning := lang.ReadPublicKey(text)
	if key, ok := ParsePublicKey(line).(ssh.CryptoPublicKey); ok && strings.HasPrefix(line, ssh.KeyAlgoRSA+" ") {
		if r, ok := key.CryptoPublicKey().(*rsa.PublicKey); ok && r.N.BitLen() >= leastRSABits {
			warning = ""
		}
	}
	if why := cmp.Or(refusal, warning); why != "" {
		return "", Errorf(Invalid, "Keypair data is invalid: %s", why)
	}
	return line, nil
}

// KeypairsByName returns the key pairs that the project can name, in order of name. Its own hide shared ones.
func (v *View) KeypairsByName() Items[spec.Keypair] {
	byName := map[string]Item[spec.Keypair]{}
	for _, k := range v.Keypairs() {
		if _, taken := byName[k.Name]; !taken || k.Address.Tenant() == v.Tenant {
			byName[k.Name] = k
		}
	}
	return slices.SortedFunc(maps.Values(byName),
		func(a, b Item[spec.Keypair]) int { return cmp.Compare(a.Name, b.Name) })
}

// Keypair returns the key pair with a name.
func (v *View) Keypair(name string) (Item[spec.Keypair], error) {
	return v.Keypairs().Named("Keypair", name, v.Tenant)
}

// ImportKeypair adds a key pair to the project. attributes may be nil.
func (v *View) ImportKeypair(
	ctx context.Context, name, publicKey string, attributes map[string]string,
) (Item[spec.Keypair], error) {
	line, err := readPublicKey(publicKey)
	if err != nil {
		return Item[spec.Keypair]{}, err
	}
	return v.addKeypair(ctx, name, line, publicKey, attributes)
}

// addKeypair stores a key that has been checked. line is for the block, and asSent is what clients read back.
func (v *View) addKeypair(
	ctx context.Context, name, line, asSent string, attributes map[string]string,
) (Item[spec.Keypair], error) {
	if err := CheckPlainName("name", name); err != nil {
		return Item[spec.Keypair]{}, err
	}
	err := v.Edit(ctx, func() ([]state.Put, error) {
		if k, err := v.Keypair(name); err == nil && k.Address.Tenant() == v.Tenant {
			return nil, Errorf(Conflict, "Key pair '%s' already exists.", name).Because(Duplicate)
		}
		p := v.NewUniqueObject(v.Tenant, "keypair", name)
		p.Block.Keypair, p.Attributes = &spec.Keypair{Address: p.Address, Name: name, PublicKey: line}, attributes
		if asSent != line {
			SetAttribute(&p, attrKeyAsSent, asSent)
		}
		return []state.Put{p}, nil
	})
	if err != nil {
		return Item[spec.Keypair]{}, err
	}
	return v.Keypair(name)
}

// DeleteKeypair deletes the key pair with a name. Servers that have it keep it.
func (v *View) DeleteKeypair(ctx context.Context, name string) error {
	return v.Edit(ctx, func() ([]state.Put, error) {
		k, err := v.Keypair(name)
		if err != nil {
			return nil, err
		}
		return deletion(v, k, k.Block.Source)
	})
}
