// Package sso asks an OpenID Connect provider who a person is, and maps their groups to roles. Begin at Provider.Begin
// and Provider.Identify.
//
// The caller holds all that is known of a login until the provider has vouched for them. So unauthenticated callers
// occupy no memory, and any member can finish a login.
package sso

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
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

	// Some providers want a client of another kind for device codes.
	DeviceClientID     string // defaults to ClientID, with its secret
	DeviceClientSecret string
	DeviceEndpoint     string // defaults to what the provider's discovery document says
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
	http       *http.Client
	calls      chan struct{}
	discovered atomic.Pointer[discovery]
}

// discovery is the configuration derived from the provider's discovery document.
type discovery struct {
	*oidc.Provider
	offers
	page, device *client
}

// offers are the parts of the discovery document that oidc doesn't read.
type offers struct {
	Scopes     []string `json:"scopes_supported"`
	Methods    []method `json:"token_endpoint_auth_methods_supported"`
	Challenges []string `json:"code_challenge_methods_supported"`
}

// New returns the provider of a configuration, or nil for nil.
func New(c *Config) *Provider {
	if c == nil {
		return nil
	}
	return &Provider{config: *c, calls: make(chan struct{}, maxCalls), http: &http.Client{
		Timeout: callTimeout,
		Transport: transport{next: &http.Transport{
			Proxy: http.ProxyFromEnvironment, TLSClientConfig: &tls.Config{RootCAs: c.CAs}, DisableKeepAlives: true,
			MaxResponseHeaderBytes: maxAnswer,
		}},
		// A redirect would pass secrets on.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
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
	ctx = oidc.ClientContext(ctx, p.http)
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
	if e, ok := errors.AsType[*oidc.IssuerMismatchError](err); ok &&
		strings.TrimSuffix(e.Discovered, "/") == strings.TrimSuffix(e.Provided, "/") { // Both have the same document.
		found, err = oidc.NewProvider(ctx, e.Discovered)
	}
	if err != nil {
		return nil, err
	}
	d := &discovery{Provider: found}
	config := oauth2.Config{
		ClientID: p.config.ClientID, ClientSecret: p.config.ClientSecret, Endpoint: found.Endpoint(),
	}
	if err := errors.Join(found.Claims(&d.offers), CheckURL(config.Endpoint.AuthURL)); err != nil {
		return nil, err
	}
	config.Scopes = p.config.Scopes
	if config.Scopes == nil {
		config.Scopes = []string{"profile", "email"}
		if slices.Contains(d.Scopes, "groups") {
			config.Scopes = append(config.Scopes, "groups")
		}
	}
	if !slices.Contains(config.Scopes, oidc.ScopeOpenID) {
		config.Scopes = append([]string{oidc.ScopeOpenID}, config.Scopes...)
	}
	d.page = newClient(config, d.Methods)

	config.Endpoint.DeviceAuthURL = cmp.Or(p.config.DeviceEndpoint, config.Endpoint.DeviceAuthURL)
	if p.config.DeviceClientID != "" {
		config.ClientID, config.ClientSecret = p.config.DeviceClientID, p.config.DeviceClientSecret
	}
	d.device = newClient(config, d.Methods)
	if config.ClientSecret != "" {
		// At Entra one client has a secret for the page, and must not send it with device codes.
		d.device.methods = append(d.device.methods, byName)
	}
	p.discovered.Store(d)
	return d, nil
}

// explain wraps the error of a request to the provider, together with a *wire.Error that a stranger may read.
func (p *Provider) explain(err error) error {
	e, answered := errors.AsType[*oauth2.RetrieveError](err)
	if answered && e.ErrorCode != "" && e.Response.StatusCode < http.StatusTooManyRequests {
		message := fmt.Sprintf("the identity provider refused the login (%.60s)", e.ErrorCode)
		return refusal(message+hints[e.ErrorCode], err)
	}
	return fmt.Errorf("%w: %w", &wire.Error{
		Code: wire.CodeUnavailable, Message: "the identity provider " + p.Host() + " doesn't answer as expected",
		Detail: []string{"Tokens and certificates still work. " + whereToLook},
	}, err)
}

// hints name the settings of server.hcl behind the provider's refusals.
var hints = map[string]string{
	"invalid_client":      ": check the client's id and secret in server.hcl",
	"invalid_scope":       ": set scopes in server.hcl to those that the client may have",
	"unauthorized_client": ": the client lacks this grant; device codes may need a device_client_id in server.hcl",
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
type transport struct{ next http.RoundTripper }

// RoundTrip sends one request.
func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := CheckURL(r.URL.String()); err != nil {
		return nil, err
	}
	resp, err := t.next.RoundTrip(r)
	if err == nil {
		resp.Body = http.MaxBytesReader(nil, resp.Body, maxAnswer)
	}
	return resp, err
}
