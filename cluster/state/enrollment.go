package state

import (
	"bytes"
	"crypto/sha256"
	"strings"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// Limits on what the record knows of its servers.
const (
	maxJoinTokens   = 1000
	maxEnrolled     = 1000
	maxHostKeys     = 20_000
	maxHostKeyBytes = 8 << 10
	// SeriesDigits is the length of Enrolled.Series.
	SeriesDigits = 28
)

// Authority is the certificate authority of servers that issue their own certificates.
type Authority struct {
	Certificate []byte      `json:"certificate"` // DER
	Key         spec.Secret `json:"key"`         // sealed
}

// Enrolled is a server that got its certificate from the Authority. The entry stays after the server has left, so that
// it can't come back with a certificate that it has issued to itself.
type Enrolled struct {
	// Series is derived from the server's key, and begins the serial number of each of its certificates.
	Series string    `json:"series"`
	Name   string    `json:"name"`
	Since  time.Time `json:"since"`
	Ended  time.Time `json:"ended,omitzero"` // when it was removed, or one of its certificates was revoked
}

// JoinToken admits one server, or gives one person an admin's token. Only a hash of its secret is stored.
type JoinToken struct {
	ID      string    `json:"id"`
	Login   bool      `json:"login,omitempty"` // it is for a person
	Hash    []byte    `json:"hash"`
	Created time.Time `json:"created,omitzero"`
	Expires time.Time `json:"expires"`
	Revoked time.Time `json:"revoked,omitzero"`
	By      string    `json:"by,omitempty"`
	Used    time.Time `json:"used,omitzero"`
	UsedBy  string    `json:"used_by,omitempty"` // the name of the server or person
	Series  string    `json:"series,omitempty"`  // of the server that used it
}

// Enroll changes who may become or stay a server. Exactly one of the fields before By is set.
type Enroll struct {
	// Found installs a new authority with its first server, and forgets the servers and join tokens of any earlier one.
	Found *Founding `json:"found,omitempty"`
	// Reseal replaces the key of the authority by the same key, sealed anew.
	Reseal      *Authority    `json:"reseal,omitempty"`
	CreateToken *JoinToken    `json:"create_token,omitempty"`
	RevokeToken string        `json:"revoke_token,omitempty"`
	UseToken    *UseJoinToken `json:"use_token,omitempty"`
	Remove      string        `json:"remove,omitempty"` // the name of a server
	HostKeys    *HostKeys     `json:"host_keys,omitempty"`

	By      string `json:"by,omitempty"`
	Request string `json:"request,omitempty"`
	From    string `json:"from,omitempty"`
}

// Founding is an authority and its first server.
type Founding struct {
	Authority Authority `json:"authority"`
	First     Enrolled  `json:"first"`
}

// UseJoinToken spends a join token, whose secret the proposer has checked, on either a server or an admin's token. The
// server that has spent a token may do so again until the token expires, because the answer may have been lost.
type UseJoinToken struct {
	ID     string       `json:"id"`
	Server *Enrolled    `json:"server,omitempty"`
	Login  *CreateToken `json:"login,omitempty"`
}

// HostKeys are the public SSH keys by which the servers recognise a host. Without keys the host is forgotten.
type HostKeys struct {
	Host string   `json:"host"` // as in a known_hosts file
	Keys []string `json:"keys,omitempty"`
}

// EnrolledAs returns the server of a name that has not ended, or nil.
func (st State) EnrolledAs(name string) *Enrolled {
	for _, server := range st.Enrolled.All() {
		if server.Name == name && server.Ended.IsZero() {
			return server
		}
	}
	return nil
}

// holderOf returns the server whose series a normalized serial number belongs to, or nil.
func (st State) holderOf(serial string) *Enrolled {
	server, _ := st.Enrolled.Get(serial[:min(len(serial), SeriesDigits)])
	return server
}

func (t *transition) enroll(c *Enroll) *Refusal {
	if refused := t.requireLevel(levelRealSize); refused != nil {
		return refused
	}
	switch {
	case c.Found != nil:
		return t.found(c)
	case c.HostKeys != nil:
		return t.setHostKeys(c)
	case t.Authority == nil:
		return refuse(WrongPhase, "these servers were set up by hand, and keep no authority")
	case c.Reseal != nil && bytes.Equal(c.Reseal.Certificate, t.Authority.Certificate) && len(c.Reseal.Key.Sealed) > 0:
		t.Authority = c.Reseal
		return nil
	case c.CreateToken != nil:
		return t.createJoinToken(c)
	case c.RevokeToken != "":
		return t.revokeJoinToken(c)
	case c.UseToken != nil:
		return t.useJoinToken(c)
	case c.Remove != "":
		t.endEnrollment(t.EnrolledAs(c.Remove))
		return nil
	}
	return refuse(Invalid, "an empty enrollment, or the key of another authority")
}

func (t *transition) noteEnrollment(c *Enroll, kind, message string) {
	t.addEvent(Event{Kind: kind, By: c.By, Request: c.Request, From: c.From, Message: message})
}

func (t *transition) found(c *Enroll) *Refusal {
	first, authority := c.Found.First, c.Found.Authority
	if len(authority.Certificate) == 0 || len(authority.Key.Sealed) == 0 || !first.isValid() {
		return refuse(Invalid, "an authority needs a certificate, a sealed key and a first server")
	}
	first.Since, first.Ended = t.Time, time.Time{}
	t.Authority, t.JoinTokens = &authority, Map[*JoinToken]{}
	t.Enrolled = Map[*Enrolled]{}.With(first.Series, &first)
	t.editRestoration(func(r *Restoration) { r.NewAuthority = true })
	t.noteEnrollment(c, "member", "member "+first.Name+" is the first of a new certificate authority")
	return nil
}

func (e *Enrolled) isValid() bool {
	return len(e.Series) == SeriesDigits && e.Series == SerialForm(e.Series) && e.Name != "" &&
		len(e.Name) <= maxCertificateText
}

func (t *transition) createJoinToken(c *Enroll) *Refusal {
	asked := c.CreateToken
	if _, taken := t.JoinTokens.Get(asked.ID); taken || asked.ID == "" || len(asked.Hash) != sha256.Size {
		return refuse(Invalid, "join token %q with a hash of %d bytes", asked.ID, len(asked.Hash))
	}
	if !asked.Expires.After(t.Time) {
		return refuse(Invalid, "join token %s would have expired already", asked.ID)
	}
	kept := t.JoinTokens
	for id, old := range t.JoinTokens.All() {
		if old.Expires.Before(t.Time.Add(-KeepDead)) {
			kept = kept.Without(id)
		}
	}
	if kept.Len() >= maxJoinTokens {
		return refuse(LimitReached, "there are %d join tokens; each is forgotten 30 days after it expires", kept.Len())
	}
	t.JoinTokens = kept.With(asked.ID, &JoinToken{
		ID: asked.ID, Login: asked.Login, Hash: asked.Hash, Created: t.Time, Expires: asked.Expires.UTC().Round(0),
		By: c.By,
	})
	t.noteEnrollment(c, "token", "join token "+asked.ID+" created")
	return nil
}

func (t *transition) revokeJoinToken(c *Enroll) *Refusal {
	old, ok := t.JoinTokens.Get(c.RevokeToken)
	if !ok {
		return refuse(Unknown, "there is no join token %.40q", c.RevokeToken)
	}
	if old.Revoked.IsZero() {
		token := *old
		token.Revoked = t.Time
		t.JoinTokens = t.JoinTokens.With(token.ID, &token)
		t.noteEnrollment(c, "token", "join token "+token.ID+" revoked")
	}
	return nil
}

// Check returns why the token admits nobody at a time, or nil. series is that of the server that asks, if one does.
func (j *JoinToken) Check(now time.Time, series string) *Refusal {
	switch {
	case !j.Used.IsZero() && (series == "" || series != j.Series):
		return refuse(WrongPhase, "this token was used by %s at %s", j.UsedBy, j.Used.Format(time.RFC3339))
	case !j.Revoked.IsZero():
		return refuse(WrongPhase, "this token was revoked")
	case !now.Before(j.Expires):
		return refuse(WrongPhase, "this token expired at %s", j.Expires.Format(time.RFC3339))
	}
	return nil
}

func (t *transition) useJoinToken(c *Enroll) *Refusal {
	use := c.UseToken
	old, ok := t.JoinTokens.Get(use.ID)
	if !ok || old.Login != (use.Login != nil) || old.Login == (use.Server != nil) {
		return refuse(Unknown, "there is no such token %.40q", use.ID)
	}
	token := *old
	if old.Login {
		token.UsedBy = use.Login.Name
	} else {
		token.UsedBy, token.Series = use.Server.Name, use.Server.Series
	}
	refused := old.Check(t.Time, token.Series)
	switch {
	case refused != nil:
	case old.Login:
		refused = t.createToken(use.Login)
	default:
		refused = t.admitServer(*use.Server)
	}
	if refused != nil || !old.Used.IsZero() {
		return refused
	}
	token.Used = t.Time
	t.JoinTokens = t.JoinTokens.With(token.ID, &token)
	t.noteEnrollment(c, "token", "join token "+token.ID+" used by "+token.UsedBy)
	return nil
}

func (t *transition) admitServer(server Enrolled) *Refusal {
	known, _ := t.Enrolled.Get(server.Series)
	switch {
	case !server.isValid():
		return refuse(Invalid, "a server called %.40q, of series %.40q", server.Name, server.Series)
	case known != nil && !known.Ended.IsZero():
		return refuse(WrongOwner, "this is the key of %s, which was removed or revoked", known.Name)
	case known != nil && known.Name != server.Name:
		return refuse(WrongOwner, "this machine has been admitted as %s already", known.Name)
	case known != nil:
		return nil
	case t.EnrolledAs(server.Name) != nil:
		return refuse(WrongOwner, "there is a member called %s already", server.Name)
	case t.Enrolled.Len() >= maxEnrolled:
		return refuse(LimitReached, "%d servers have joined under this authority", t.Enrolled.Len())
	}
	server.Since, server.Ended = t.Time, time.Time{}
	t.Enrolled = t.Enrolled.With(server.Series, &server)
	return nil
}

// endEnrollment invalidates all certificates of a server, which may be nil.
func (t *transition) endEnrollment(server *Enrolled) {
	if server != nil && server.Ended.IsZero() {
		ended := *server
		ended.Ended = t.Time
		t.Enrolled = t.Enrolled.With(ended.Series, &ended)
	}
}

func (t *transition) setHostKeys(c *Enroll) *Refusal {
	host, keys := c.HostKeys.Host, strings.Join(c.HostKeys.Keys, "\n")
	old, known := t.HostKeys.Get(host)
	switch {
	case host == "" || len(host)+len(keys) > maxHostKeyBytes:
		return refuse(Invalid, "host %.40q has %d bytes of SSH keys", host, len(keys))
	case old == keys:
	case keys == "":
		t.HostKeys = t.HostKeys.Without(host)
		t.noteEnrollment(c, "member", "the SSH keys of "+host+" are forgotten")
	case !known && t.HostKeys.Len() >= maxHostKeys:
		return refuse(LimitReached, "the SSH keys of %d hosts are known", t.HostKeys.Len())
	default:
		t.HostKeys = t.HostKeys.With(host, keys)
		t.noteEnrollment(c, "member", "the SSH keys of "+host+" are trusted")
	}
	return nil
}
