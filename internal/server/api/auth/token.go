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
	tokenPrefix = "np_"
	idBytes     = 6
	secretBytes = 32
)

// NewToken returns a fresh token's id, the text to hand out once, and the hash of its secret for the record.
func NewToken() (id, text string, hash []byte) {
	random := make([]byte, idBytes+secretBytes)
	_, _ = rand.Read(random) // never fails, see crypto/rand
	id = hex.EncodeToString(random[:idBytes])
	secret := hex.EncodeToString(random[idBytes:])
	return id, tokenPrefix + id + "_" + secret, hashOf(secret)
}

// TokenID derives a token's id from its creator and an idempotency key, so that a repeated request can't create a
// second token.
func TokenID(caller Caller, key string) string {
	sum := sha256.Sum256([]byte(caller.String() + "\x00" + key))
	return hex.EncodeToString(sum[:idBytes])
}

// NewTokenWithID is NewToken for a given id.
func NewTokenWithID(id string) (text string, hash []byte) {
	made, text, hash := NewToken()
	return tokenPrefix + id + strings.TrimPrefix(text, tokenPrefix+made), hash
}

func hashOf(secret string) []byte {
	sum := sha256.Sum256([]byte(secret))
	return sum[:]
}

// parseToken splits a token's text into its id and secret.
func parseToken(text string) (id, secret string, ok bool) {
	rest, ok := strings.CutPrefix(text, tokenPrefix)
	if !ok {
		return "", "", false
	}
	id, secret, ok = strings.Cut(rest, "_")
	return id, secret, ok && len(id) == 2*idBytes && len(secret) == 2*secretBytes
}

// secretMatches reports, in constant time, whether secret belongs to the token.
func secretMatches(t *state.Token, secret string) bool {
	return subtle.ConstantTimeCompare(t.Hash, hashOf(secret)) == 1
}
