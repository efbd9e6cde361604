// Package seal encrypts the secrets of a spec so that only the executor can read them. Load returns a Key, Spec seals a
// spec with it, and Key.Open decrypts a secret.
//
// A sealed secret has two parts: an HMAC-SHA256 of its text, used for comparison, and the text encrypted with
// XChaCha20-Poly1305. The nonce is derived from the text, as in SIV modes, so equal texts seal to equal bytes under one
// key and an unchanged spec encodes to the same revision. This reveals which secrets are equal, but so does the HMAC.
//
// The key is kept outside the record, in one file per cluster in the user's configuration folder, readable only by its
// owner. Losing it loses the secrets in the record, but not those in the spec's files.
package seal

import (
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/crypto/chacha20poly1305"

	"github.com/novaplan/novaplan/spec"
)

// KeyBytes is the length of a key.
const KeyBytes = 32

// idBytes is the length of a key's ID, which is derived from the key.
const idBytes = 4

// ErrOpen means that a secret was sealed under another key or has been tampered with.
var ErrOpen = errors.New("the secret can't be opened with this cluster's key")

// Key seals and opens secrets. During a rotation it also holds a next key and older keys, which only open. It is safe
// for concurrent use.
type Key struct {
	master     []byte
	id         string
	compareKey []byte // HMAC key for comparison; may survive a rotation, so that no secret appears changed
	nonceKey   []byte // HMAC key that derives nonces
	aead       cipher.AEAD
	next       *Key   // seals after WithNextActive; nil if there is none
	older      []*Key // the newest first
}

// NewKey returns a random key.
func NewKey() *Key {
	master := make([]byte, KeyBytes)
	_, _ = rand.Read(master) // never fails, see crypto/rand
	k, err := deriveKey(master)
	if err != nil {
		panic(err) // the length is right
	}
	return k
}

func deriveKey(master []byte) (*Key, error) {
	if len(master) != KeyBytes {
		return nil, fmt.Errorf("a key of %d bytes, want %d", len(master), KeyBytes)
	}
	k := &Key{master: master}
	var encryption, id []byte
	for info, to := range map[string]*[]byte{
		"novaplan seal compare": &k.compareKey,
		"novaplan seal nonce":   &k.nonceKey,
		"novaplan seal encrypt": &encryption,
		"novaplan seal id":      &id,
	} {
		derived, err := hkdf.Expand(sha256.New, master, info, KeyBytes)
		if err != nil {
			return nil, err
		}
		*to = derived
	}
	aead, err := chacha20poly1305.NewX(encryption)
	k.aead, k.id = aead, hex.EncodeToString(id[:idBytes])
	return k, err
}

// Seal returns plain as a sealed secret. Equal texts give equal secrets.
func (k *Key) Seal(plain string) spec.Secret {
	nonce := mac(k.nonceKey, plain)[:chacha20poly1305.NonceSizeX]
	sum := mac(k.compareKey, plain)
	return spec.Secret{HMAC: sum, Sealed: k.aead.Seal(nonce, nonce, []byte(plain), sum)}
}

// Derive returns a secret for a purpose other than sealing. It changes when the key is rotated.
func (k *Key) Derive(purpose string) ([]byte, error) {
	return hkdf.Expand(sha256.New, k.master, "novaplan derive "+purpose, KeyBytes)
}

// Open returns the text of a sealed secret, or ErrOpen. One that was never sealed is returned as it is; the
// zero Secret is "".
func (k *Key) Open(s spec.Secret) (string, error) {
	if len(s.Sealed) == 0 {
		plain, _ := s.Plain()
		return plain, nil
	}
	plain, _, err := k.open(s)
	return plain, err
}

// SealedBy returns the ID of the key that sealed a secret, or "" if none of k's keys opens it.
func (k *Key) SealedBy(s spec.Secret) string {
	_, id, _ := k.open(s)
	return id
}

// open returns the text of a sealed secret and which key sealed it.
func (k *Key) open(s spec.Secret) (plain, id string, err error) {
	if len(s.Sealed) < chacha20poly1305.NonceSizeX {
		return "", "", ErrOpen
	}
	nonce, text := s.Sealed[:chacha20poly1305.NonceSizeX], s.Sealed[chacha20poly1305.NonceSizeX:]
	for one := range k.all() {
		if plain, err := one.aead.Open(nil, nonce, text, s.HMAC); err == nil {
			return string(plain), one.id, nil
		}
	}
	return "", "", ErrOpen
}

// Spec seals every unsealed secret of s. It copies the lists of blocks before it changes them.
func Spec(k *Key, s *spec.Spec) {
	sealed := map[string]spec.Secret{}
	SpecFunc(s, func(plain string) spec.Secret {
		known, ok := sealed[plain]
		if !ok {
			known = k.Seal(plain)
			sealed[plain] = known
		}
		return known
	})
}

// CloneSpec returns a copy of s that Spec and SpecFunc can seal without changing s. The caller can thus seal s again
// after a key rotation.
func CloneSpec(s *spec.Spec) *spec.Spec {
	clone := *s
	clone.Instances, clone.Hosts = slices.Clone(s.Instances), slices.Clone(s.Hosts)
	return &clone
}

// UnsealedTexts returns the distinct texts of the unsealed secrets in s.
func UnsealedTexts(s *spec.Spec) []string {
	var texts []string
	known := map[string]bool{}
	for _, secret := range s.Secrets() {
		plain, set := secret.Plain()
		if set && len(secret.HMAC) == 0 && !known[plain] {
			known[plain] = true
			texts = append(texts, plain)
		}
	}
	return texts
}

// SpecFunc is like Spec, but seals each text with sealText.
func SpecFunc(s *spec.Spec, sealText func(plain string) spec.Secret) {
	*s = *s.MapSecrets(func(secret spec.Secret) spec.Secret {
		plain, set := secret.Plain()
		if !set || len(secret.HMAC) > 0 {
			return secret
		}
		return sealText(plain)
	})
	s.Images = slices.Clone(s.Images) // copies of s share them
	for i := range s.Images {
		s.Images[i].Checksum = spec.WithoutLogins(s.Images[i].Checksum) // only the folder's reader fetches the lists
	}
}

func mac(key []byte, text string) []byte {
	h := hmac.New(sha256.New, key)
	_, _ = h.Write([]byte(text))
	return h.Sum(nil)
}
