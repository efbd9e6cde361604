package auth

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// The errors of sessions and links.
var (
	ErrSession = errors.New("this session has ended: log in again, or ask for a new link")
	ErrLink    = errors.New("this link was used before, or has expired: ask for a new one")
)

// NewSession returns a session or link with a fresh id and hash, and the text to hand out once: <id>_<secret>.
func NewSession() (s state.Session, text string) {
	id := make([]byte, idBytes)
	_, _ = rand.Read(id) // never fails, see crypto/rand
	return NewSessionWithID(hex.EncodeToString(id))
}

// NewSessionWithID is NewSession for a given id.
func NewSessionWithID(id string) (s state.Session, text string) {
	secret := rand.Text()
	s = state.Session{ID: id, Hash: hashOf(secret)}
	return s, s.ID + "_" + secret
}

// Credential returns the owner of the sessions and links that c makes. They can't outlast c.
func (c Caller) Credential() state.Credential {
	owner := state.Credential{Name: c.Name, Role: c.Role, Expires: c.Expires, Tenant: c.Tenant, Person: c.Person}
	if c.Kind == ByToken {
		owner.Token = c.ID
	} else {
		owner.Serial = c.ID
	}
	return owner
}

// OwnerOf returns the caller from whose credential a session or link was made.
func OwnerOf(s *state.Session) Caller {
	c := Caller{Kind: Unix, Name: s.Owner.Name, Role: s.Owner.Role, Tenant: s.Owner.Tenant, Person: s.Owner.Person}
	switch {
	case s.Owner.Token != "":
		c.Kind, c.ID = ByToken, s.Owner.Token
	case s.Owner.Serial != "":
		c.Kind, c.ID = Certificate, s.Owner.Serial
	}
	return c
}

// CallerOf returns the caller that a session authenticates. A console's session has no role, so every check that
// doesn't know about consoles refuses it.
func CallerOf(s *state.Session, from string) Caller {
	c := OwnerOf(s)
	c.From, c.Session, c.Console, c.Expires = from, s.ID, s.Console, s.Expires
	if c.IsConsoleOnly() {
		c.Role = ""
	}
	return c
}

// VerifyToken identifies the holder of a token that was typed into a form. Failures count as in Authenticate.
func (a *Authenticator) VerifyToken(ctx context.Context, text, from string) (Caller, error) {
	a.initLimits()
	return a.identifyByToken(ctx, "Bearer "+text, from)
}

// VerifyTokenOrSession is VerifyToken for clients that send a login's session in a header, as OpenStack's do.
func (a *Authenticator) VerifyTokenOrSession(ctx context.Context, text, from string) (Caller, error) {
	if strings.HasPrefix(text, tokenPrefix) {
		return a.VerifyToken(ctx, text, from)
	}
	s, ok := a.findSession(text)
	if !ok || !s.Client {
		return Caller{}, ErrSession // Sessions end all the time, which is no failed login.
	}
	if a.Used != nil && s.Owner.Token != "" {
		a.Used(ctx, s.Owner.Token)
	}
	return CallerOf(s, from), nil
}

// VerifyLink returns the unused link that text proves. Otherwise it reports a failed login and returns ErrLink.
func (a *Authenticator) VerifyLink(text, from string) (*state.Session, error) {
	a.initLimits()
	if link, ok := a.findSession(text); ok && link.Link {
		return link, nil
	}
	a.reportFailure(sourceOf(from), "a link is unknown, was used before or has expired")
	return nil, ErrLink
}

// AuthenticateConsole identifies the sender of r by a session for a console of the instance at address. An empty kind
// matches every kind.
func (a *Authenticator) AuthenticateConsole(r *http.Request, address spec.Address, kind string) (Caller, bool) {
	prefix := cookieName(a.Tokens().ClusterID, state.ConsoleScope{Address: address, Kind: kind})
	c, ok := a.identifyByCookies(r, slices.DeleteFunc(r.Cookies(), func(cookie *http.Cookie) bool {
		return !strings.HasPrefix(cookie.Name, prefix)
	}))
	return c, ok && c.Console.Address == address && (kind == "" || c.Console.Kind == kind)
}

// identifyBySession returns the caller of r's login cookie. Without a valid one it returns the caller of the
// connection, or ErrSession if an outdated cookie is all that r has.
func (a *Authenticator) identifyBySession(r *http.Request, connection Caller) (Caller, error) {
	if r.Header.Get("Cookie") == "" {
		return connection, nil
	}
	cookies := r.CookiesNamed(cookieName(a.Tokens().ClusterID, state.ConsoleScope{}))
	if c, ok := a.identifyByCookies(r, cookies); ok {
		return c, nil
	}
	if len(cookies) > 0 && connection.Kind == Nobody {
		return Caller{}, ErrSession
	}
	return connection, nil
}

// identifyByCookies uses the first cookie that proves a session and has that session's name.
func (a *Authenticator) identifyByCookies(r *http.Request, cookies []*http.Cookie) (Caller, bool) {
	var s *state.Session
	find := func() bool {
		for _, cookie := range cookies {
			found, ok := a.findSession(cookie.Value)
			if ok && !found.Link && cookie.Name == cookieName(a.Tokens().ClusterID, found.Console) {
				s = found
				return true
			}
		}
		return false
	}
	if !find() && len(cookies) > 0 && a.Await != nil {
		a.Await(r.Context(), find)
	}
	if s == nil {
		return Caller{}, false
	}
	if a.Used != nil && s.Owner.Token != "" {
		a.Used(r.Context(), s.Owner.Token)
	}
	return CallerOf(s, r.RemoteAddr), true
}

// findSession returns the valid session or link that text proves.
func (a *Authenticator) findSession(text string) (*state.Session, bool) {
	id, secret, _ := strings.Cut(text, "_")
	s, ok := a.Tokens().LiveSession(id, a.now())
	if !ok || subtle.ConstantTimeCompare(s.Hash, hashOf(secret)) != 1 {
		return nil, false
	}
	return s, true
}
