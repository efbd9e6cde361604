package state

import (
	"crypto/sha256"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// Limits on sessions and links.
const (
	maxSessions = 10_000 // including links; from levelTeams on, of those for the whole fleet
	// maxTenantSessions applies separately to a tenant's clients and browsers. One more ends the oldest.
	maxTenantSessions = 1000
	// maxSessionsPerOwner applies separately to clients, logins, console sessions and the links to each. One more ends
	// the oldest.
	maxSessionsPerOwner = 256
	// maxClientSessions is the part of maxSessions that clients of OpenStack can take. One more ends the oldest.
	maxClientSessions = maxSessions / 2
)

// Session lets a browser act with the credential that it was made from. A one-time link is stored as a session that
// authenticates no request and can only be exchanged for a real one. Only a hash of the secret is stored.
type Session struct {
	ID      string       `json:"id"`
	Hash    []byte       `json:"hash"`
	Link    bool         `json:"link,omitempty"`
	Owner   Credential   `json:"owner"`
	Console ConsoleScope `json:"console,omitzero"` // if set, nothing but this console is allowed
	Parent  string       `json:"parent,omitempty"` // the session that made the link; this one ends with it
	Expires time.Time    `json:"expires,omitzero"`
	// Client marks the login of an OpenStack client. Such a client logs in for every command, so it gets no entry in
	// the history, and never takes the place of a browser's session.
	Client bool `json:"client,omitempty"`
}

// Credential identifies the token, certificate or local user behind a session.
type Credential struct {
	Name    string    `json:"name"`
	Role    Role      `json:"role"`
	Token   string    `json:"token,omitempty"`  // the id of a token
	Serial  string    `json:"serial,omitempty"` // the serial number of a certificate
	Expires time.Time `json:"expires,omitzero"` // no session lasts longer; zero means no limit
	Tenant  string    `json:"tenant,omitempty"` // see Token.Tenant
	Person  string    `json:"person,omitempty"` // see Token.Person
}

// ConsoleScope names one console of one instance.
type ConsoleScope struct {
	Address spec.Address `json:"address"`
	UUID    string       `json:"uuid"` // excludes later instances at the same address
	Kind    string       `json:"kind"`
}

// CreateSession adds a session or a link. It expires after Lifetime, or earlier with its owner.
type CreateSession struct {
	Session  Session       `json:"session"`
	Lifetime time.Duration `json:"lifetime"`
	// Redeem is the id of a link to use up. The session takes its owner, console and parent from that link.
	Redeem string `json:"redeem,omitempty"`
	// Replace is the id of a session to end, because the browser overwrites its cookie.
	Replace string `json:"replace,omitempty"`
	Note    Note   `json:"note"` // the entry in the history
}

// EndSession logs a session out. It does nothing if the session has already ended.
type EndSession struct {
	ID   string `json:"id"`
	Note Note   `json:"note"` // the entry in the history
}

// LiveSession returns a session or link if it is valid at the later of the replicated time and now, as are its
// credential, its parent and its instance.
func (st State) LiveSession(id string, now time.Time) (*Session, bool) {
	s, ok := st.Sessions.Get(id)
	if !ok || !st.isSessionLive(s, now) {
		return nil, false
	}
	return s, true
}

func (st *State) isSessionLive(s *Session, now time.Time) bool {
	if !s.Expires.After(now) || !s.Expires.After(st.Time) {
		return false
	}
	if s.Parent != "" {
		if parent, ok := st.Sessions.Get(s.Parent); !ok || !st.isSessionLive(parent, now) {
			return false
		}
	}
	if s.Console.Address != "" {
		if in, ok := st.Instances.Get(string(s.Console.Address)); !ok || in.UUID != s.Console.UUID {
			return false
		}
	}
	if s.Owner.Token != "" {
		token, ok := st.Tokens.Get(s.Owner.Token)
		return ok && token.Live(st.Time, now)
	}
	return !st.CertificateRevoked(s.Owner.Serial)
}

func (t *transition) createSession(c *CreateSession) *Refusal {
	if refused := t.requireLevel(levelContent); refused != nil {
		return refused
	}
	s := c.Session
	if s.Client {
		if refused := t.requireLevel(levelClients); refused != nil {
			return refused
		}
	}
	if c.Redeem != "" {
		link, ok := t.LiveSession(c.Redeem, t.Time)
		if !ok || !link.Link {
			return refuse(Unknown, "link %s was used before, or has expired", c.Redeem)
		}
		s.Link, s.Owner, s.Console, s.Parent = false, link.Owner, link.Console, link.Parent
	}
	if _, taken := t.Sessions.Get(s.ID); taken || s.ID == "" || len(s.Hash) != sha256.Size || s.Owner.Role.rank() == 0 {
		return refuse(Invalid, "session %q: role %q, a hash of %d bytes", s.ID, s.Owner.Role, len(s.Hash))
	}
	if refused := t.checkTenantCredential(s.Owner.Tenant, s.Owner.Role); refused != nil {
		return refused
	}
	s.Owner.Serial, s.Owner.Expires = SerialForm(s.Owner.Serial), s.Owner.Expires.UTC()
	s.Expires = t.Time.Add(c.Lifetime)
	if limit := s.Owner.Expires; !limit.IsZero() && limit.Before(s.Expires) {
		s.Expires = limit
	}
	t.Sessions = t.Sessions.Without(c.Redeem).Without(c.Replace)
	t.pruneSessions()
	hasRoom := t.makeRoomForSession(&s)
	switch {
	case !t.isSessionLive(&s, t.Time):
		return refuse(WrongPhase, "the credential, session or instance behind this request has just ended")
	case !hasRoom:
		return refuse(LimitReached, "there are %d sessions and links: wait until some expire, "+
			"or revoke the tokens that they came from", t.Sessions.Len())
	}
	t.Sessions = t.Sessions.With(s.ID, &s)
	if s.Client {
		return nil
	}
	return t.note(&c.Note)
}

func (t *transition) endSession(c *EndSession) *Refusal {
	if refused := t.requireLevel(levelContent); refused != nil {
		return refused
	}
	s, ok := t.Sessions.Get(c.ID)
	if !ok {
		return nil
	}
	t.Sessions = t.Sessions.Without(c.ID)
	t.pruneSessions()
	if s.Client {
		return nil
	}
	return t.note(&c.Note)
}

// pruneSessions drops the sessions and links that are no longer valid.
func (t *transition) pruneSessions() {
	for id, s := range t.Sessions.All() {
		if !t.isSessionLive(s, t.Time) {
			t.Sessions = t.Sessions.Without(id)
		}
	}
}

// isLike reports whether two sessions have the same owner and purpose.
func (s *Session) isLike(other *Session) bool {
	a, b := &s.Owner, &other.Owner
	samePerson := a.Person != "" && a.Person == b.Person
	return (samePerson || a.Token == b.Token && a.Serial == b.Serial && a.Name == b.Name) &&
		s.Link == other.Link && s.Client == other.Client && (s.Console.Address == "") == (other.Console.Address == "")
}

// makeRoomForSession ends the sessions that s takes the place of, and reports whether it fits then.
func (t *transition) makeRoomForSession(s *Session) bool {
	tenant := t.tenantFromLevelTeams(s.Owner.Tenant)
	competes := func(other *Session) bool { return t.tenantFromLevelTeams(other.Owner.Tenant) == tenant }
	isSameKind := func(other *Session) bool { return competes(other) && other.Client == s.Client }
	t.evictOldestSession(maxSessionsPerOwner, s.isLike)
	if tenant != "" {
		t.evictOldestSession(maxTenantSessions, isSameKind)
		return true
	}
	if s.Client {
		t.evictOldestSession(maxClientSessions, isSameKind)
	}
	count := 0
	for _, other := range t.Sessions.All() {
		if competes(other) {
			count++
		}
	}
	return count < maxSessions
}

// evictOldestSession makes room for one more if the sessions that count are at the limit. Refusing instead would lock
// out a person whose browser forgets cookies.
func (t *transition) evictOldestSession(limit int, counts func(*Session) bool) {
	var oldest *Session
	count := 0
	for _, s := range t.Sessions.All() {
		if counts(s) {
			if count++; oldest == nil || s.Expires.Before(oldest.Expires) {
				oldest = s
			}
		}
	}
	if count >= limit {
		t.Sessions = t.Sessions.Without(oldest.ID)
	}
}
