package auth

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
)

const (
	prefix      = "np_"
	idBytes     = 6
	secretBytes = 32
)

// NewToken returns a fresh token's id, the text to hand out once, and the hash of its secret for the record.
func NewToken() (id, text string, hash []byte) {
	random := make([]byte, idBytes+secretBytes)
	_, _ = rand.Read(random) // never fails, see crypto/rand
	id = hex.EncodeToString(random[:idBytes])
	secret := hex.EncodeToString(random[idBytes:])
	return id, prefix + id + "_" + secret, hashOf(secret)
}

// TokenID returns the id of the token that a caller makes with a key: the same for the same, so that it isn't made
// twice.
func TokenID(caller Caller, key string) string {
	sum := sha256.Sum256([]byte(caller.String() + "\x00" + key))
	return hex.EncodeToString(sum[:idBytes])
}

// WithID is a token's text and the hash of its secret when its id is another one.
func WithID(id string) (text string, hash []byte) {
	made, text, hash := NewToken()
	return prefix + id + strings.TrimPrefix(text, prefix+made), hash
}

func hashOf(secret string) []byte {
	sum := sha256.Sum256([]byte(secret))
	return sum[:]
}

// parse takes a token's text apart.
func parse(text string) (id, secret string, ok bool) {
	rest, ok := strings.CutPrefix(text, prefix)
	if !ok {
		return "", "", false
	}
	id, secret, ok = strings.Cut(rest, "_")
	return id, secret, ok && len(id) == 2*idBytes && len(secret) == 2*secretBytes
}

// matches reports whether secret is the token's, in constant time.
func matches(t *state.Token, secret string) bool {
	return subtle.ConstantTimeCompare(t.Hash, hashOf(secret)) == 1
}
