package client

import (
	"context"
	"net/http"
	"net/url"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// CreateLink makes a one-time link for a browser. Unless the servers have a public URL, the link uses the network
// address at which this client reached them.
func (c *Client) CreateLink(ctx context.Context, req wire.LinkRequest) (*wire.Link, error) {
	link := new(wire.Link)
	if err := c.call(ctx, http.MethodPost, "/v1/links", req, link); err != nil {
		return nil, err
	}
	if base := c.endpoints.inOrder()[0]; c.remote && !link.Public && !strings.HasSuffix(base, socketHost) {
		link.URL = base + strings.TrimPrefix(link.Path, ".")
	}
	return link, nil
}

// Sessions lists the sessions of browsers and the unused links.
func (c *Client) Sessions(ctx context.Context) (*wire.Sessions, error) {
	out := new(wire.Sessions)
	return out, c.call(ctx, http.MethodGet, "/v1/sessions", nil, out)
}

// RevokeSession ends a session or an unused link with immediate effect.
func (c *Client) RevokeSession(ctx context.Context, id string) error {
	return c.call(ctx, http.MethodDelete, "/v1/sessions/"+url.PathEscape(id), nil, &struct{}{})
}
