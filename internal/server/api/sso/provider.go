// Package sso asks an OpenID Connect provider who a person is, and maps their groups to roles. Begin at Provider.Begin
// and Provider.Identify.
//
// The caller holds all that is known of a login until the provider has vouched for them. So unauthenticated callers
// occupy no memory, and any member can finish a login.
package sso

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// Config is the oidc block of a server's configuration.
type Config struct {
	Issuer       string
	ClientID     string
	ClientSecret string         // empty for a public client
	CAs          *x509.CertPool // nil means the system's
	Scopes       []string       // besides openid; nil means profile, email and, if the provider offers it, groups
	NameClaim    string         // defaults to email
	GroupsClaim  string         // defaults to groups
	Groups       map[string][]wire.Grant
}

// Limits on requests to the provider.
const (
	maxCalls    = 64 // logins that wait for it at once
	maxAnswer   = 1 << 20
	callTimeout = 10 * time.Second
)

// Provider is an identity provider, which is first contacted when somebody logs in. It is safe for concurrent use.
type Provider struct {
	config     Config
	transport  transport
	calls      chan struct{}
	discovered atomic.Pointer[discovery]
}

// discovery is the configuration derived from the provider's discovery document.
type discovery struct {
	*oidc.Provider
	oauth oauth2.Config
}

// New returns the provider of a configuration, or nil for nil.
func New(c *Config) *Provider {
	if c == nil {
		return nil
	}
	return &Provider{config: *c, calls: make(chan struct{}, maxCalls), transport: transport{next: &http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSClientConfig: &tls.Config{RootCAs: c.CAs}, DisableKeepAlives: true,
		MaxResponseHeaderBytes: maxAnswer,
	}}}
}

// Host returns the name by which people know the provider.
func (p *Provider) Host() string {
	if u, err := url.Parse(p.config.Issuer); err == nil {
		return u.Host
	}
	return p.config.Issuer
}

// call runs do, with a context whose requests go to the provider, unless too many others are running.
func (p *Provider) call(ctx context.Context, do func(context.Context, *discovery) error) error {
	select {
	case p.calls <- struct{}{}:
		defer func() { <-p.calls }()
	default:
		return &wire.Error{Code: wire.CodeOverloaded, Message: "too many logins wait for the provider: try again"}
	}
	ctx = p.transport.attachTo(ctx)
	d, err := p.discover(ctx)
	if err != nil {
		return p.explain(err)
	}
	return do(ctx, d)
}

func (p *Provider) discover(ctx context.Context) (*discovery, error) {
	if d := p.discovered.Load(); d != nil {
		return d, nil
	}
	found, err := oidc.NewProvider(ctx, p.config.Issuer)
	if err != nil {
		return nil, err
	}
	var offers struct {
		Scopes  []string `json:"scopes_supported"`
		Methods []string `json:"token_endpoint_auth_methods_supported"`
	}
	endpoint := found.Endpoint()
	if err := errors.Join(found.Claims(&offers), CheckURL(endpoint.AuthURL)); err != nil {
		return nil, err
	}
	// Left to guess the style, oauth2 would send every refused code and every poll twice.
	endpoint.AuthStyle = oauth2.AuthStyleInParams
	takesBasic := offers.Methods == nil || slices.Contains(offers.Methods, "client_secret_basic")
	if p.config.ClientSecret != "" && takesBasic {
		endpoint.AuthStyle = oauth2.AuthStyleInHeader
	}
	scopes := p.config.Scopes
	if scopes == nil {
		if scopes = []string{"profile", "email"}; slices.Contains(offers.Scopes, "groups") {
			scopes = append(scopes, "groups")
		}
	}
	if !slices.Contains(scopes, oidc.ScopeOpenID) {
		scopes = append([]string{oidc.ScopeOpenID}, scopes...)
	}
	d := &discovery{found, oauth2.Config{
		ClientID: p.config.ClientID, ClientSecret: p.config.ClientSecret, Endpoint: endpoint, Scopes: scopes,
	}}
	p.discovered.Store(d)
	return d, nil
}

// explain wraps the error of a request to the provider, together with a *wire.Error that a stranger may read.
func (p *Provider) explain(err error) error {
	e, answered := errors.AsType[*oauth2.RetrieveError](err)
	if answered && e.ErrorCode != "" && e.Response.StatusCode < http.StatusTooManyRequests {
		return refusal(fmt.Sprintf("the identity provider refused the login (%.60s)", e.ErrorCode), err)
	}
	return fmt.Errorf("%w: %w", &wire.Error{
		Code: wire.CodeUnavailable, Message: "the identity provider " + p.Host() + " doesn't answer as expected",
		Detail: []string{"Tokens and certificates still work. " + whereToLook},
	}, err)
}

const whereToLook = "An admin finds the cause with `novaplan history -all`."

func refusal(message string, cause error) error {
	return fmt.Errorf("%w: %w", &wire.Error{
		Code: wire.CodeUnauthorized, Message: message, Detail: []string{"Log in again. " + whereToLook},
	}, cause)
}

// CheckURL refuses an address that is unfit for secrets.
func CheckURL(text string) error {
	u, err := url.Parse(text)
	if err == nil && u.Hostname() != "" && u.User == nil {
		isLocal := u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback()
		if u.Scheme == "https" || u.Scheme == "http" && isLocal {
			return nil
		}
	}
	return fmt.Errorf("%.200q: want an https URL without a user; http is for loopback only", text)
}

// transport keeps requests off plain HTTP, and bounds their answers.
type transport struct {
	next  http.RoundTripper
	basic *oauth2.Config // if set, requests are authenticated as this client
}

// attachTo returns a context with which oidc and oauth2 use t. They follow no redirect, which would pass secrets on.
func (t transport) attachTo(ctx context.Context) context.Context {
	return oidc.ClientContext(ctx, &http.Client{
		Transport: t, Timeout: callTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	})
}

// RoundTrip sends one request.
func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := CheckURL(r.URL.String()); err != nil {
		return nil, err
	}
	if t.basic != nil {
		r = r.Clone(r.Context())
		r.SetBasicAuth(url.QueryEscape(t.basic.ClientID), url.QueryEscape(t.basic.ClientSecret))
	}
	resp, err := t.next.RoundTrip(r)
	if err == nil {
		resp.Body = http.MaxBytesReader(nil, resp.Body, maxAnswer)
	}
	return resp, err
}
