package client

import (
	"context"
	"net/http"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// Fence switches a host off, and returns it once that is proven. The fencing goes on if ctx ends.
func (c *Client) Fence(ctx context.Context, req wire.FenceRequest) (*wire.Host, error) {
	out := new(wire.Host)
	return out, c.call(ctx, http.MethodPost, "/v1/host/fence", req, out)
}

// Unfence switches a fenced host on. It doesn't wait for the host to boot.
func (c *Client) Unfence(ctx context.Context, req wire.FenceRequest) (*wire.Host, error) {
	out := new(wire.Host)
	return out, c.call(ctx, http.MethodPost, "/v1/host/unfence", req, out)
}
