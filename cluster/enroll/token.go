package enroll

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/lazy"
)

// DefaultLifetime is how long a token is valid unless its maker says otherwise.
const DefaultLifetime = 24 * time.Hour

// The text of a token is a prefix and, in base64 for URLs: the id, the secret, the pin, the addresses with commas
// between them, and a checksum that reveals a mistake in copying.
const (
	serverPrefix = "npj1_"
	loginPrefix  = "npl1_"
	idBytes      = 6
	secretBytes  = 16
	sumBytes     = 3
	fixedBytes   = idBytes + secretBytes + sha256.Size
	maxText      = 4096
)

// Token admits one server, or logs one admin in.
type Token struct {
	Login     bool
	Pin       [sha256.Size]byte // of the authority's certificate
	Addresses []string          // HOST:PORT of the members
	id        [idBytes]byte
	secret    [secretBytes]byte
}

// NewToken completes the entry of a token for the record, and returns the token itself.
func NewToken(entry *state.JoinToken, authority *state.Authority, addresses []string) Token {
	t := Token{Login: entry.Login, Pin: sha256.Sum256(authority.Certificate), Addresses: addresses}
	_, _ = rand.Read(t.id[:]) // never fails, see crypto/rand
	_, _ = rand.Read(t.secret[:])
	entry.ID, entry.Hash = t.ID(), t.hash()
	return t
}

// ID returns the name of the token in the record.
func (t Token) ID() string { return hex.EncodeToString(t.id[:]) }

func (t Token) hash() []byte {
	sum := sha256.Sum256(t.secret[:])
	return sum[:]
}

// Find returns the record's entry for the token, or nil if there is none with this secret and purpose.
func (t Token) Find(st state.State) *state.JoinToken {
	entry, known := st.JoinTokens.Get(t.ID())
	if !known || subtle.ConstantTimeCompare(entry.Hash, t.hash()) != 1 || entry.Login != t.Login {
		return nil
	}
	return entry
}

// Text returns the token as one word for a shell. It contains the secret.
func (t Token) Text() string {
	prefix := serverPrefix
	if t.Login {
		prefix = loginPrefix
	}
	body := slices.Concat(t.id[:], t.secret[:], t.Pin[:], []byte(strings.Join(t.Addresses, ",")))
	return prefix + base64.RawURLEncoding.EncodeToString(append(body, checksum(prefix, body)...))
}

func checksum(prefix string, body []byte) []byte {
	sum := sha256.Sum256(append([]byte(prefix), body...))
	return sum[:sumBytes]
}

// LooksLikeToken reports whether a text is meant as a token, even a damaged one.
func LooksLikeToken(text string) bool {
	return strings.HasPrefix(text, serverPrefix) || strings.HasPrefix(text, loginPrefix)
}

// The errors of ParseToken. Neither repeats the text, which may be a secret.
var (
	ErrNoToken = errors.New("this is no join token: those begin with " + serverPrefix + " or " + loginPrefix)
	ErrDamaged = errors.New("this token is incomplete or mistyped: copy the whole line again")
)

var namedAddress = lazy.Regexp(`^[A-Za-z0-9_][A-Za-z0-9_.-]*:[0-9]{1,5}$`)

// ParseToken is the inverse of Token.Text. It ignores white space, which a terminal may have added at a line's end.
func ParseToken(text string) (Token, error) {
	text = strings.Join(strings.Fields(text), "")
	if !LooksLikeToken(text) {
		return Token{}, ErrNoToken
	}
	prefix := text[:len(serverPrefix)]
	data, err := base64.RawURLEncoding.Strict().DecodeString(text[len(prefix):])
	if err != nil || len(text) > maxText || len(data) < fixedBytes+sumBytes {
		return Token{}, ErrDamaged
	}
	body, sum := data[:len(data)-sumBytes], data[len(data)-sumBytes:]
	if !bytes.Equal(sum, checksum(prefix, body)) {
		return Token{}, ErrDamaged
	}
	t := Token{Login: prefix == loginPrefix, Addresses: strings.Split(string(body[fixedBytes:]), ",")}
	copy(t.id[:], body)
	copy(t.secret[:], body[idBytes:])
	copy(t.Pin[:], body[idBytes+secretBytes:])
	for _, address := range t.Addresses {
		if ip, err := netip.ParseAddrPort(address); !namedAddress().MatchString(address) &&
			(err != nil || ip.Addr().Zone() != "") {
			return Token{}, ErrDamaged
		}
	}
	return t, nil
}
