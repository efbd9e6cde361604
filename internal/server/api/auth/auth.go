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

// ForwardedHeader carries the original caller when a member forwards a request. It is trusted only from members.
const ForwardedHeader = "X-Novaplan-Caller"

// ErrLogin means that a token is unknown, revoked or expired. The exact reason goes only into the history.
var ErrLogin = errors.New("this token is not valid")

// ErrTooMany means that too many logins have failed from the caller's address.
var ErrTooMany = errors.New("too many failed logins from here")

// TooManyError replaces ErrLogin for an address from which many logins have failed. It wraps ErrTooMany.
type TooManyError struct {
	Wait time.Duration // time until a failure from that address returns ErrLogin again
}

// Error reports both the invalid token and the number of failures.
func (e TooManyError) Error() string { return fmt.Sprintf("%v; %v", ErrLogin, ErrTooMany) }

// Unwrap returns ErrTooMany.
func (e TooManyError) Unwrap() error { return ErrTooMany }

// RoleServer is the role in the certificates of members.
const RoleServer = "server"

// Holder is the subject of a certificate.
type Holder struct {
	Name, Role string
	Tenant     string // see Caller.Tenant
	Serial     string // identifies the certificate for revocation
	Expires    time.Time
}

// Authenticator identifies callers. Only Tokens is required. It is safe for concurrent use.
type Authenticator struct {
	// Tokens returns the record, which holds the valid tokens.
	Tokens func() state.State
	// Certificate returns the holder of a connection's verified client certificate, or false if there is none.
	Certificate func(tls.ConnectionState) (Holder, bool)
	Now         func() time.Time // defaults to time.Now
	// Await waits briefly until known returns true, because a new token may not have been replicated to this member
	// yet. If Await is nil, unknown tokens are rejected at once.
	Await func(ctx context.Context, known func() bool)
	// Used is called for each request that a token authenticates, and must not block. It may be nil.
	Used func(request context.Context, id string)

	once       sync.Once
	attempts   *Buckets
	reports    *Buckets
	mu         sync.Mutex
	overall    *Buckets       // limits the reports of all addresses together
	unreported map[string]int // failures since the last report, by address
	suppressed int            // reports that the overall limit has suppressed since the last one
	onFailed   func(from, reason string, times int)
}

// OnFailed sets the function that reports failed logins, with their number since the last report. It is called at most
// once a minute for each address and, after a burst, once a minute overall, so that failures can't flood the history.
func (a *Authenticator) OnFailed(report func(from, reason string, times int)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.onFailed = report
}

// Each address may fail loginBurst logins at once, and one more every loginEvery.
const (
	loginBurst  = 10
	loginEvery  = 3 * time.Second
	reportEvery = time.Minute
	reportBurst = 10 // for all addresses together; then one every reportEvery
	maxSources  = 10_000
)

func (a *Authenticator) initLimits() {
	a.once.Do(func() {
		a.attempts = &Buckets{Burst: loginBurst, Every: loginEvery, Now: a.Now}
		a.reports = &Buckets{Burst: 1, Every: reportEvery, Now: a.Now}
		a.overall = &Buckets{Burst: reportBurst, Every: reportEvery, Now: a.Now}
		a.unreported = map[string]int{}
	})
}

// Authenticate identifies the sender of r by token, else by session, else by certificate, else by the connection.
// Without any of these the caller is Nobody. The error is ErrLogin, ErrSession or a TooManyError.
func (a *Authenticator) Authenticate(r *http.Request) (Caller, error) {
	a.initLimits()
	p, _ := r.Context().Value(peerKey{}).(peer)
	caller := p.caller
	if caller.Kind == "" {
		caller = Caller{Kind: Nobody, From: r.RemoteAddr}
	}
	if header := r.Header.Get("Authorization"); header != "" {
		return a.identifyByToken(r.Context(), header, caller.From)
	}
	if c, ok := a.identifyByCertificate(r, p); ok {
		caller = c
	}
	if caller.Kind == Member {
		return a.resolveForwarded(r, caller)
	}
	return a.identifyBySession(r, caller)
}

func (a *Authenticator) now() time.Time {
	if a.Now == nil {
		return time.Now()
	}
	return a.Now()
}

// identifyByToken checks the token before the rate limit of the address, which many clients may share, so a valid token
// always works. This is safe because a secret of 256 bits can't be guessed at any rate.
func (a *Authenticator) identifyByToken(ctx context.Context, header, from string) (Caller, error) {
	token, reason := a.verifyToken(ctx, header)
	if reason != "" {
		return Caller{}, a.Fail(from, reason)
	}
	return a.HolderOf(ctx, token, from), nil
}

// HolderOf returns the caller who has proved to hold a token or one of its access keys, and notes the token's use.
func (a *Authenticator) HolderOf(ctx context.Context, token *state.Token, from string) Caller {
	if a.Used != nil {
		a.Used(ctx, token.ID)
	}
	return Caller{
		Kind: ByToken, Name: token.Name, ID: token.ID, Role: token.Role, From: from, Expires: token.Expires,
		Tenant: token.Tenant, Person: token.Person,
	}
}

// Fail counts and reports a failed login. It returns ErrLogin, or a TooManyError.
func (a *Authenticator) Fail(from, reason string) error {
	a.initLimits()
	source := sourceOf(from)
	a.reportFailure(source, reason)
	if wait, ok := a.attempts.Take(source); !ok {
		return TooManyError{Wait: wait}
	}
	return ErrLogin
}

// verifyToken returns the token that an Authorization header proves, or the reason why it proves none.
func (a *Authenticator) verifyToken(ctx context.Context, header string) (*state.Token, string) {
	scheme, text, _ := strings.Cut(header, " ")
	id, secret, ok := parseToken(strings.TrimSpace(text))
	if !strings.EqualFold(scheme, "Bearer") || !ok {
		return nil, "the token is malformed"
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
		secretMatches(&state.Token{Hash: make([]byte, 32)}, secret) // take as long as for a known token
		return nil, "there is no token " + tokenPrefix + id
	}
	switch {
	case !secretMatches(token, secret):
		return nil, "wrong secret for token " + tokenPrefix + id
	case !token.Live(st.Time, a.now()):
		return nil, "token " + tokenPrefix + id + " has expired or was revoked"
	}
	return token, ""
}

func (a *Authenticator) identifyByCertificate(r *http.Request, p peer) (Caller, bool) {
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
		Expires: holder.Expires, Tenant: holder.Tenant,
	}
	if c.From == "" {
		c.From = r.RemoteAddr
	}
	if holder.Role == RoleServer {
		c.Kind, c.Role = Member, state.Admin
	}
	return c, true
}

// resolveForwarded returns the original caller if the member c forwarded the request, and otherwise c.
func (a *Authenticator) resolveForwarded(r *http.Request, c Caller) (Caller, error) {
	header := r.Header.Get(ForwardedHeader)
	if header == "" {
		return c, nil
	}
	var original vouched
	data, err := base64.StdEncoding.DecodeString(header)
	if err == nil {
		err = json.Unmarshal(data, &original)
	}
	if err != nil {
		return Caller{}, fmt.Errorf("%w: member %s forwarded an unreadable caller identity", ErrLogin, c.Name)
	}
	if original.Tenant != "" {
		original.Role = original.TenantRole
	}
	original.Forwarded = true
	return original.Caller, nil
}

// vouched is the content of ForwardedHeader. A tenant's role has a key of its own, so that a leader that doesn't know
// stacks sees no role rather than one for the whole fleet.
type vouched struct {
	Caller
	TenantRole state.Role `json:"tenant_role,omitempty"`
}

// Vouch sets ForwardedHeader, from which another member learns the original caller.
func Vouch(h http.Header, c Caller) {
	v := vouched{Caller: c}
	if c.Tenant != "" {
		v.Role, v.TenantRole = "", c.Role
	}
	data, _ := json.Marshal(v) // strings always encode
	h.Set(ForwardedHeader, base64.StdEncoding.EncodeToString(data))
}

// reportFailure counts a failed login and reports it if the rate limits allow.
func (a *Authenticator) reportFailure(source, reason string) {
	report, times, reason := a.countFailure(source, reason)
	if report != nil {
		report(source, reason, times)
	}
}

// countFailure counts a failed login. If a report is due, it returns the function to call and its arguments; otherwise
// the function is nil.
func (a *Authenticator) countFailure(
	source, reason string,
) (report func(from, reason string, times int), times int, text string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.unreported) >= maxSources {
		clear(a.unreported)
	}
	a.unreported[source]++
	if _, early := a.reports.Empty(source); early {
		return nil, 0, ""
	}
	if _, ok := a.overall.Take(""); !ok {
		a.suppressed++
		return nil, 0, ""
	}
	_, _ = a.reports.Take(source)
	times = a.unreported[source]
	delete(a.unreported, source)
	if a.suppressed > 0 {
		reason += fmt.Sprintf("; %d more from many addresses weren't logged", a.suppressed)
		a.suppressed = 0
	}
	return a.onFailed, times, reason
}

// sourceOf returns the part of an address that rate limits apply to. It drops the port and reduces IPv6 to its /64,
// because one client can vary both freely.
func sourceOf(address string) string {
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
