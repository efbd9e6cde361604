package state

import (
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// MaxAccessKeys is how many access keys a token may have.
const MaxAccessKeys = 16

// The id of an access key is a prefix, the id of its token in capitals, and a suffix of AccessKeySuffix characters.
const (
	accessKeyPrefix = "NP"
	AccessKeySuffix = 6
)

// AccessKey lets an EC2 client act as a token, and ends with that token. A signature can only be checked with the
// secret itself, so the secret is sealed rather than hashed.
type AccessKey struct {
	ID     string      `json:"id"`
	Secret spec.Secret `json:"secret"`
	// Stack is the stack that its requests are about, since the protocol has no place to name one.
	Stack   string    `json:"stack"`
	Created time.Time `json:"created,omitzero"`
	By      string    `json:"by,omitempty"`
}

// PutAccessKey adds an access key to the token that its id names. With Reseal it replaces only the sealed text of an
// existing key.
type PutAccessKey struct {
	ID      string      `json:"id"`
	Secret  spec.Secret `json:"secret"`
	Stack   string      `json:"stack,omitempty"`
	Reseal  bool        `json:"reseal,omitempty"`
	By      string      `json:"by,omitempty"`
	Request string      `json:"request,omitempty"`
	From    string      `json:"from,omitempty"`
}

// RevokeAccessKey removes an access key.
type RevokeAccessKey struct {
	ID      string `json:"id"`
	By      string `json:"by,omitempty"`
	Request string `json:"request,omitempty"`
	From    string `json:"from,omitempty"`
}

// AccessKeyID returns the id of an access key of a token. suffix has AccessKeySuffix characters.
func AccessKeyID(token, suffix string) string {
	return accessKeyPrefix + strings.ToUpper(token) + suffix
}

// AccessKey returns the access key with an id, and its token. The key is nil if there is none.
func (st State) AccessKey(id string) (*AccessKey, *Token) {
	rest, ok := strings.CutPrefix(id, accessKeyPrefix)
	if !ok || len(rest) <= AccessKeySuffix {
		return nil, nil
	}
	token, ok := st.Tokens.Get(strings.ToLower(rest[:len(rest)-AccessKeySuffix]))
	if !ok {
		return nil, nil
	}
	if at := slices.IndexFunc(token.Keys, func(k AccessKey) bool { return k.ID == id }); at >= 0 {
		return &token.Keys[at], token
	}
	return nil, token
}

// LiveAccessKeys returns the access keys of the tokens that are valid; see Token.Live.
func (st State) LiveAccessKeys(now time.Time) (keys []AccessKey) {
	for _, token := range st.Tokens.All() {
		if token.Live(st.Time, now) {
			keys = append(keys, token.Keys...)
		}
	}
	return keys
}

func (t *transition) putAccessKey(c *PutAccessKey) *Refusal {
	if refused := t.requireLevel(levelClients); refused != nil {
		return refused
	}
	old, token := t.AccessKey(c.ID)
	switch {
	case len(c.Secret.Sealed) == 0 || old != nil && !c.Reseal:
		return refuse(Invalid, "access key %s exists, or its secret was not sealed", c.ID)
	case token == nil || old == nil && c.Reseal:
		return refuse(Unknown, "there is no access key %s, or no token for it", c.ID)
	case c.Reseal:
		key := *old
		key.Secret = c.Secret
		t.setAccessKey(token, c.ID, key)
		return nil
	case !token.Live(t.Time, t.Time):
		return refuse(WrongPhase, "token %s has expired or was revoked", token.ID)
	case c.Stack == "" || token.Tenant != "" && c.Stack != token.Tenant:
		return refuse(Invalid, "token %s can't have an access key for stack %q", token.ID, c.Stack)
	case len(token.Keys) >= MaxAccessKeys:
		return refuse(LimitReached, "token %s has %d access keys, revoke some", token.ID, len(token.Keys))
	}
	t.setAccessKey(token, c.ID, AccessKey{ID: c.ID, Secret: c.Secret, Stack: c.Stack, Created: t.Time, By: c.By})
	t.addEvent(Event{
		Kind: "token", By: c.By, Request: c.Request, From: c.From, Tenant: t.tenantFromLevelTeams(token.Tenant),
		Message: "access key " + c.ID + " of " + token.Name + " created, for stack " + c.Stack,
	})
	return nil
}

func (t *transition) revokeAccessKey(c *RevokeAccessKey) *Refusal {
	if refused := t.requireLevel(levelClients); refused != nil {
		return refused
	}
	key, token := t.AccessKey(c.ID)
	if key == nil {
		return refuse(Unknown, "there is no access key %s", c.ID)
	}
	t.setAccessKey(token, c.ID)
	t.addEvent(Event{
		Kind: "token", By: c.By, Request: c.Request, From: c.From, Tenant: t.tenantFromLevelTeams(token.Tenant),
		Message: "access key " + c.ID + " of " + token.Name + " revoked",
	})
	return nil
}

// setAccessKey replaces the token's key with an id by one key or none. It appends the key if the id is new.
func (t *transition) setAccessKey(old *Token, id string, key ...AccessKey) {
	token, keys := *old, slices.Clone(old.Keys)
	if at := slices.IndexFunc(keys, func(k AccessKey) bool { return k.ID == id }); at >= 0 {
		token.Keys = slices.Replace(keys, at, at+1, key...)
	} else {
		token.Keys = append(keys, key...)
	}
	if len(token.Keys) == 0 {
		token.Keys = nil // as it is after a snapshot
	}
	t.Tokens = t.Tokens.With(token.ID, &token)
}
