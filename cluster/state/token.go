package state

import (
	"crypto/sha256"
	"time"
)

// Role is a set of permissions. Each role includes those listed before it.
type Role string

// The roles.
const (
	Viewer   Role = "viewer"   // reads everything, plans included
	Operator Role = "operator" // changes the fleet: apply, approve, cancel, consoles
	Admin    Role = "admin"    // tokens, settings, members, snapshots, takeover
)

// Includes reports whether r has all permissions of least. An unknown role has none.
func (r Role) Includes(least Role) bool {
	return r.rank() > 0 && r.rank() >= least.rank() && least.rank() > 0
}

func (r Role) rank() int {
	switch r {
	case Viewer:
		return 1
	case Operator:
		return 2
	case Admin:
		return 3
	}
	return 0
}

// Limits on tokens.
const (
	maxTokens    = 10_000
	maxTokenName = 128 // bytes
	// KeepDead is how long revoked and expired tokens are kept, so that the history can be read.
	KeepDead = 30 * 24 * time.Hour
)

// Token authenticates a program or a person. Only a hash of its secret is stored, so reading the record does not reveal
// it.
type Token struct {
	ID        string    `json:"id"`
	Name      string    `json:"name"`
	Role      Role      `json:"role"`
	Hash      []byte    `json:"hash"` // SHA-256 of the secret, which is random and long
	Created   time.Time `json:"created"`
	Expires   time.Time `json:"expires,omitzero"` // zero: never
	Revoked   time.Time `json:"revoked,omitzero"`
	By        string    `json:"by,omitempty"`         // who made it
	RevokedBy string    `json:"revoked_by,omitempty"` // who revoked it
	// Used is the last recorded use. For an older token, Tracked is when recording began.
	Used    time.Time `json:"used,omitzero"`
	Tracked time.Time `json:"tracked,omitzero"`
	// Tenant is the only stack that the token may see and change. Without it, the token is for the whole fleet.
	Tenant string `json:"tenant,omitempty"`
	// Keys are its access keys, the oldest first.
	Keys []AccessKey `json:"keys,omitempty"`
	// Person identifies who got the token by single sign-on, which makes it a login.
	Person string `json:"person,omitempty"`
}

// Live reports whether the token is valid at the later of the replicated time and the caller's time, now.
func (t *Token) Live(replicated, now time.Time) bool {
	if now.Before(replicated) {
		now = replicated
	}
	return t.Revoked.IsZero() && (t.Expires.IsZero() || now.Before(t.Expires))
}

// CreateToken adds a token. With Bootstrap set it creates the first admin token, and is refused if any token was
// created before.
type CreateToken struct {
	ID        string    `json:"id"`
	Name      string    `json:"name"`
	Role      Role      `json:"role"`
	Hash      []byte    `json:"hash"`
	Expires   time.Time `json:"expires,omitzero"`
	Bootstrap bool      `json:"bootstrap,omitempty"`
	By        string    `json:"by,omitempty"`
	Request   string    `json:"request,omitempty"`
	From      string    `json:"from,omitempty"`
	Tenant    string    `json:"tenant,omitempty"`
	Person    string    `json:"person,omitempty"`
}

// RevokeToken invalidates a token immediately.
type RevokeToken struct {
	ID      string `json:"id"`
	By      string `json:"by,omitempty"`
	Request string `json:"request,omitempty"`
	From    string `json:"from,omitempty"`
}

func (t *transition) createToken(c *CreateToken) *Refusal {
	if refused := t.checkToken(c); refused != nil {
		return refused
	}
	if c.Person != "" {
		return t.createLogin(c)
	}
	t.pruneTokens()
	if n := t.Tokens.Len() - t.countLogins(); n >= maxTokens {
		return refuse(LimitReached, "there are %d tokens, revoke some", n)
	}
	token := &Token{ID: c.ID, Name: c.Name, Role: c.Role, Hash: c.Hash, Created: t.Time, By: c.By, Tenant: c.Tenant}
	if !c.Expires.IsZero() {
		token.Expires = c.Expires.UTC().Round(0)
	}
	t.Tokens = t.Tokens.With(c.ID, token)
	t.TokensBegun = true
	message := "token " + c.ID + " for " + string(c.Role) + " " + c.Name + " created"
	if c.Tenant != "" {
		message += ", of stack " + c.Tenant
	}
	if c.Bootstrap {
		message = "the first token, " + c.ID + ", created"
	}
	t.addEvent(Event{Kind: "token", By: c.By, Request: c.Request, From: c.From, Message: message})
	return nil
}

func (t *transition) checkToken(c *CreateToken) *Refusal {
	_, taken := t.Tokens.Get(c.ID)
	switch {
	case c.Bootstrap && t.TokensBegun:
		return refuse(WrongPhase, "the first token was made before; whoever has an admin's token makes the next one")
	case c.Bootstrap && c.Role != Admin:
		return refuse(Invalid, "the first token is an admin's, not for %q", c.Role)
	case c.ID == "" || c.Role.rank() == 0 || len(c.Hash) != sha256.Size || len(c.Name) > maxTokenName:
		return refuse(Invalid, "token %q: role %q, a hash of %d bytes, a name of %d bytes",
			c.ID, c.Role, len(c.Hash), len(c.Name))
	case taken:
		return refuse(Invalid, "there is a token %s", c.ID)
	case !c.Expires.IsZero() && !c.Expires.After(t.Time):
		return refuse(Invalid, "token %s would have expired already", c.ID)
	}
	return t.checkTenantCredential(c.Tenant, c.Role)
}

func (t *transition) revokeToken(c *RevokeToken) *Refusal {
	old, ok := t.Tokens.Get(c.ID)
	if !ok {
		return refuse(Unknown, "there is no token %s", c.ID)
	}
	if !old.Revoked.IsZero() {
		return nil
	}
	token := *old
	token.Revoked, token.RevokedBy = t.Time, c.By
	t.Tokens = t.Tokens.With(c.ID, &token)
	e := Event{
		Kind: "token", By: c.By, Request: c.Request, From: c.From,
		Message: "token " + c.ID + " of " + old.Name + " revoked",
	}
	if old.Person != "" { // People who log out must not shorten the history of the fleet.
		e.Kind, e.Tenant = "login", old.Tenant
	}
	t.addEvent(e)
	return nil
}

// pruneTokens drops tokens that were revoked or expired more than KeepDead ago.
func (t *transition) pruneTokens() {
	before := t.Time.Add(-KeepDead)
	var dead []string
	for id, token := range t.Tokens.All() {
		ended := token.Revoked
		if ended.IsZero() {
			ended = token.Expires
		}
		if !ended.IsZero() && ended.Before(before) {
			dead = append(dead, id)
		}
	}
	for _, id := range dead {
		t.Tokens = t.Tokens.Without(id)
	}
}
