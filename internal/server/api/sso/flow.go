package sso

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/url"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// Identify returns these errors while a device code waits for its person.
var (
	ErrPending  = errors.New("the code isn't confirmed yet")
	ErrSlowDown = errors.New("the provider wants to be asked less often")
)

// Begin begins the code flow of a browser that returns to page or, without a page, the device flow (RFC 8628).
func (p *Provider) Begin(ctx context.Context, page string) (begun wire.BegunLogin, err error) {
	err = p.call(ctx, func(ctx context.Context, d *discovery) (err error) {
		if page == "" {
			begun, err = p.requestDeviceCode(ctx, d)
			return err
		}
		begun.Secret = rand.Text()
		begun.URL = d.oauth.AuthCodeURL(derive("state", begun.Secret), returnTo(page),
			oidc.Nonce(derive("nonce", begun.Secret)), oauth2.S256ChallengeOption(derive("verifier", begun.Secret)))
		return nil
	})
	return begun, err
}

// derive returns a value that reveals neither the secret nor its values for other purposes.
func derive(purpose, secret string) string {
	sum := sha256.Sum256([]byte(purpose + "\x00" + secret))
	return hex.EncodeToString(sum[:])
}

func returnTo(page string) oauth2.AuthCodeOption { return oauth2.SetAuthURLParam("redirect_uri", page) }

func (p *Provider) requestDeviceCode(ctx context.Context, d *discovery) (wire.BegunLogin, error) {
	var options []oauth2.AuthCodeOption
	switch { // DeviceAuth doesn't authenticate the client by itself.
	case d.oauth.Endpoint.DeviceAuthURL == "":
		return wire.BegunLogin{}, &wire.Error{
			Code: wire.CodeRefused, Message: "the identity provider " + p.Host() + " offers no device codes",
			Detail: []string{"Have its device authorization grant turned on, or use the page or a token."},
		}
	case d.oauth.Endpoint.AuthStyle == oauth2.AuthStyleInHeader:
		ctx = transport{next: p.transport.next, basic: &d.oauth}.attachTo(ctx)
	case d.oauth.ClientSecret != "":
		options = append(options, oauth2.SetAuthURLParam("client_secret", d.oauth.ClientSecret))
	}
	code, err := d.oauth.DeviceAuth(ctx, options...)
	if err == nil && (code.DeviceCode == "" || code.Expiry.IsZero()) {
		err = errors.New("its answer lacks device_code or expires_in")
	}
	if err != nil {
		return wire.BegunLogin{}, p.explain(err)
	}
	return wire.BegunLogin{
		URL: cmp.Or(code.VerificationURIComplete, code.VerificationURI), Secret: code.DeviceCode,
		UserCode: code.UserCode, IntervalSeconds: cmp.Or(max(code.Interval, 0), 5),
		Seconds: int64(time.Until(code.Expiry).Seconds()),
	}, nil
}

// Identify redeems the code of either flow, and returns the person that the provider vouches for.
func (p *Provider) Identify(ctx context.Context, req wire.FinishLoginRequest) (person *Person, err error) {
	if req.Page != "" && req.State != derive("state", req.Secret) {
		return nil, refusal("this login wasn't begun in this tab of the browser", errors.New("wrong state"))
	}
	err = p.call(ctx, func(ctx context.Context, d *discovery) error {
		token, err := d.redeem(ctx, req)
		switch e, answered := errors.AsType[*oauth2.RetrieveError](err); {
		case answered && e.ErrorCode == "authorization_pending":
			return ErrPending
		case answered && e.ErrorCode == "slow_down":
			return ErrSlowDown
		case err != nil:
			return p.explain(err)
		}
		known, err := d.verify(ctx, token, req)
		if err == nil && p.config.needsMore(known) && d.UserInfoEndpoint() != "" {
			err = d.addUserInfo(ctx, token, known)
		}
		if err != nil {
			return refusal("the answer of the identity provider can't be verified", err)
		}
		person = p.config.personOf(known)
		return nil
	})
	return person, err
}

func (d *discovery) redeem(ctx context.Context, req wire.FinishLoginRequest) (*oauth2.Token, error) {
	c := &d.oauth
	if req.Page != "" {
		return c.Exchange(ctx, req.Code, returnTo(req.Page), oauth2.VerifierOption(derive("verifier", req.Secret)))
	}
	// DeviceAccessToken would hold a stranger's request until the code expires. This asks once.
	poll := clientcredentials.Config{
		ClientID: c.ClientID, ClientSecret: c.ClientSecret, TokenURL: c.Endpoint.TokenURL,
		AuthStyle: c.Endpoint.AuthStyle, EndpointParams: url.Values{
			"grant_type": {"urn:ietf:params:oauth:grant-type:device_code"}, "device_code": {req.Secret},
		},
	}
	return poll.Token(ctx)
}

// verify returns the claims of an ID token that the provider has made for this client and this login.
func (d *discovery) verify(ctx context.Context, token *oauth2.Token, req wire.FinishLoginRequest) (claims, error) {
	raw, _ := token.Extra("id_token").(string)
	id, err := d.Verifier(&oidc.Config{ClientID: d.oauth.ClientID}).Verify(ctx, raw)
	if err != nil {
		return nil, err
	}
	var known claims
	switch err := id.Claims(&known); {
	case err != nil:
		return nil, err
	case known.text("sub") == "":
		return nil, errors.New("the ID token has no subject")
	case req.Page != "" && id.Nonce != derive("nonce", req.Secret):
		return nil, errors.New("the ID token has the nonce of another login")
	case known["azp"] != nil && known.text("azp") != d.oauth.ClientID:
		return nil, errors.New("the ID token was issued to another client")
	}
	return known, nil
}

// addUserInfo adds the claims that the ID token lacks.
func (d *discovery) addUserInfo(ctx context.Context, token *oauth2.Token, known claims) error {
	var more claims
	info, err := d.UserInfo(ctx, oauth2.StaticTokenSource(token))
	if err == nil {
		err = info.Claims(&more)
	}
	if err != nil {
		return fmt.Errorf("userinfo: %w", err)
	}
	if info.Subject != known.text("sub") {
		return errors.New("userinfo is about another subject than the ID token")
	}
	for name, value := range more {
		if known[name] == nil {
			known[name] = value
		}
	}
	return nil
}
