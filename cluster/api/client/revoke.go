package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// Revoker revokes credentials, and reports what has become of those that stem from them.
type Revoker struct {
	Client *Client
	// Derived also revokes the tokens and access keys among those, instead of only reporting them.
	Derived bool
}

// Token revokes a token.
func (r Revoker) Token(ctx context.Context, id string) (*wire.Revoked, error) {
	return r.call(ctx, http.MethodDelete, "/v1/tokens/"+url.PathEscape(id), nil)
}

// JoinToken revokes a join token, and the login that it gave.
func (r Revoker) JoinToken(ctx context.Context, id string) (*wire.Revoked, error) {
	return r.call(ctx, http.MethodDelete, "/v1/join/tokens/"+url.PathEscape(id), nil)
}

// Certificate revokes a certificate. What stems from it is found by its name.
func (r Revoker) Certificate(ctx context.Context, certificate wire.Revocation) (*wire.Revoked, error) {
	return r.call(ctx, http.MethodPost, "/v1/certificates/revoked", certificate)
}

// Member removes a member as Client.RemoveMember does. It ignores Derived.
func (r Revoker) Member(ctx context.Context, id string) (*wire.Revoked, error) {
	out := new(wire.Revoked)
	return out, r.Client.removeMember(ctx, id, out)
}

func (r Revoker) call(ctx context.Context, method, path string, body any) (*wire.Revoked, error) {
	if r.Derived {
		path += "?derived=true"
	}
	out := new(wire.Revoked)
	return out, r.Client.call(ctx, method, path, body, out)
}
