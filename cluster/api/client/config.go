package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// ConfigBlocks lists the blocks of server.hcl that hold for all members.
func (c *Client) ConfigBlocks(ctx context.Context) (*wire.ConfigBlocks, error) {
	out := new(wire.ConfigBlocks)
	return out, c.call(ctx, http.MethodGet, "/v1/config", nil, out)
}

// DeleteConfigBlock takes one of those blocks out of force on all members.
func (c *Client) DeleteConfigBlock(ctx context.Context, name string) error {
	return c.call(ctx, http.MethodDelete, "/v1/config/"+url.PathEscape(name), nil, &struct{}{})
}
