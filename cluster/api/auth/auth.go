package auth

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
)

// ForwardedHeader carries the caller that a member vouches for, when it passes a request on. It is believed
// from members only.
const ForwardedHeader = "X-Novaplan-Caller"

// ErrLogin says that a token is none of ours, or was revoked, or has expired. It doesn't say which: that is for
// who may read the history.
var ErrLogin = errors.New("this token doesn't let anybody in")

// ErrTooMany says that somebody tried too often.
var ErrTooMany = errors.New("too many failed logins from here")

// TooManyError is ErrLogin for an address from which many logins have failed. It is an ErrTooMany.
type TooManyError struct {
	Wait time.Duration // until a failure from there is an ordinary one again
}

// Error says both: the token is wrong, and it was tried too often.
func (e TooManyError) Error() string { return fmt.Sprintf("%v; %v", ErrLogin, ErrTooMany) }

// Unwrap makes it an ErrTooMany.
func (e TooManyError) Unwrap() error { return ErrTooMany }

// RoleServer is the role in the certificates of members.
const RoleServer = "server"

// Holder is whom a certificate is for.
type Holder struct {
	Name, Role string
	Serial     string // by which it is revoked
}

// Authenticator tells callers apart. Only Tokens is required. It is safe for concurrent use.
type Authenticator struct {
	// Tokens returns the record, whose tokens count.
	Tokens func() state.State
	// Certificate returns whose verified client certificate a connection has shown, false when it has none.
	Certificate func(tls.ConnectionState) (Holder, bool)
	Now         func() time.Time // nil: time.Now
	// Await waits a moment for what known asks about: another member made the token, and this one is about to hear of
	// it. nil: what isn't known now is unknown.
	Await func(ctx context.Context, known func() bool)
	// Used is told of each request that a token lets in, and must return at once. It may be nil.
	Used func(request context.Context, id string)

	once     sync.Once
	attempts *Buckets
	reports  *Buckets
	mu       sync.Mutex
	overall  *Buckets       // reports of all addresses together
	silent   map[string]int // failures since the last report, by address
	unsaid   int            // failures since the last report of any address that were due, and too many
	failed   func(from, why string, times int)
}

// OnFailed says who is told of failed logins: at most once a minute for each address, with how many there were since;
// and however many addresses there are, about once a minute, so that nobody can fill a history with them.
func (a *Authenticator) OnFailed(tell func(from, why string, times int)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.failed = tell
}

// Failed logins: so many at once from one address, and one more each while.
const (
	loginBurst = 10
	loginEvery = 3 * time.Second
	reportAt   = time.Minute
	reportMost = 10 // reports at once, of all addresses; then one each reportAt
	maxSilent  = 10_000
)

func (a *Authenticator) begin() {
	a.once.Do(func() {
		a.attempts = &Buckets{Burst: loginBurst, Every: loginEvery, Now: a.Now}
		a.reports = &Buckets{Burst: 1, Every: reportAt, Now: a.Now}
		a.overall = &Buckets{Burst: reportMost, Every: reportAt, Now: a.Now}
		a.silent = map[string]int{}
	})
}

// Authenticate finds out who sent r: by token, else by certificate, else by the connection. Without any of these
// the caller is Nobody. Errors: ErrLogin, TooManyError.
func (a *Authenticator) Authenticate(r *http.Request) (Caller, error) {
	a.begin()
	p, _ := r.Context().Value(peerKey{}).(peer)
	caller := p.caller
	if caller.Kind == "" {
		caller = Caller{Kind: Nobody, From: r.RemoteAddr}
	}
	if header := r.Header.Get("Authorization"); header != "" {
		return a.byToken(r.Context(), header, caller.From)
	}
	if c, ok := a.byCertificate(r, p); ok {
		return a.vouched(r, c)
	}
	return a.vouched(r, caller)
}

// byToken checks the token before it looks at the address, which many may share: a valid token always works. Nobody
// guesses a secret of 256 bits, however fast they may try.
func (a *Authenticator) byToken(ctx context.Context, header, from string) (Caller, error) {
	token, why := a.token(ctx, header)
	if why != "" {
		source := hostOf(from)
		a.report(source, why)
		if wait, ok := a.attempts.Take(source); !ok {
			return Caller{}, TooManyError{Wait: wait}
		}
		return Caller{}, ErrLogin
	}
	if a.Used != nil {
		a.Used(ctx, token.ID)
	}
	return Caller{Kind: ByToken, Name: token.Name, ID: token.ID, Role: token.Role, From: from}, nil
}

// token returns the token that a header has the secret of, or why it has none.
func (a *Authenticator) token(ctx context.Context, header string) (*state.Token, string) {
	scheme, text, _ := strings.Cut(header, " ")
	id, secret, ok := parse(strings.TrimSpace(text))
	if !strings.EqualFold(scheme, "Bearer") || !ok {
		return nil, "what was sent is no token"
	}
	st := a.Tokens()
	token, known := st.Tokens.Get(id)
	if !known && a.Await != nil {
		a.Await(ctx, func() bool {
			st = a.Tokens()
			token, known = st.Tokens.Get(id)
			return known
		})
	}
	if !known {
		matches(&state.Token{Hash: make([]byte, 32)}, secret) // as long as if it were
		return nil, "there is no token " + prefix + id
	}
	now := time.Now
	if a.Now != nil {
		now = a.Now
	}
	switch {
	case !matches(token, secret):
		return nil, "wrong secret for token " + prefix + id
	case !token.Live(st.Time, now()):
		return nil, "token " + prefix + id + " has expired or was revoked"
	}
	return token, ""
}

func (a *Authenticator) byCertificate(r *http.Request, p peer) (Caller, bool) {
	if a.Certificate == nil {
		return Caller{}, false
	}
	var connection tls.ConnectionState
	switch {
	case r.TLS != nil:
		connection = *r.TLS
	case p.tls != nil:
		connection = p.tls()
	default:
		return Caller{}, false
	}
	holder, ok := a.Certificate(connection)
	if !ok {
		return Caller{}, false
	}
	c := Caller{
		Kind: Certificate, Name: holder.Name, ID: holder.Serial, Role: state.Role(holder.Role), From: p.caller.From,
	}
	if c.From == "" {
		c.From = r.RemoteAddr
	}
	if holder.Role == RoleServer {
		c.Kind, c.Role = Member, state.Admin
	}
	return c, true
}

// vouched returns the caller that a member passes a request on for.
func (a *Authenticator) vouched(r *http.Request, c Caller) (Caller, error) {
	header := r.Header.Get(ForwardedHeader)
	if c.Kind != Member || header == "" {
		return c, nil
	}
	var original Caller
	data, err := base64.StdEncoding.DecodeString(header)
	if err == nil {
		err = json.Unmarshal(data, &original)
	}
	if err != nil {
		return Caller{}, fmt.Errorf("%w: member %s vouches for somebody unreadable", ErrLogin, c.Name)
	}
	original.Passed = true
	return original, nil
}

// Vouch sets the header by which another member believes who the caller is.
func Vouch(h http.Header, c Caller) {
	data, _ := json.Marshal(c) // strings can be encoded
	h.Set(ForwardedHeader, base64.StdEncoding.EncodeToString(data))
}

// report tells of failures, not of each one.
func (a *Authenticator) report(source, why string) {
	tell, times, why := a.due(source, why)
	if tell != nil {
		tell(source, why, times)
	}
}

// due counts a failure. It returns whom to tell of it now, nil for nobody.
func (a *Authenticator) due(source, why string) (tell func(from, why string, times int), times int, text string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.silent) >= maxSilent {
		clear(a.silent)
	}
	a.silent[source]++
	if _, early := a.reports.Empty(source); early {
		return nil, 0, ""
	}
	if _, ok := a.overall.Take(""); !ok {
		a.unsaid++
		return nil, 0, ""
	}
	_, _ = a.reports.Take(source)
	times = a.silent[source]
	delete(a.silent, source)
	if a.unsaid > 0 {
		why += fmt.Sprintf("; %d more from many addresses weren't told", a.unsaid)
		a.unsaid = 0
	}
	return a.failed, times, why
}

// hostOf takes the port off an address, and of IPv6 the part that one network chooses from: who tries often uses many.
func hostOf(address string) string {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return address
	}
	if ip, err := netip.ParseAddr(host); err == nil && ip.Is6() && !ip.Is4In6() && !ip.IsLoopback() {
		if network, err := ip.WithZone("").Prefix(64); err == nil {
			return network.String()
		}
	}
	return host
}
