package client

import (
	"context"
	"net/http"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// Resolve returns the copies of an instance, and keeps the one that the request names, if any. A server goes on with
// that if ctx ends.
func (c *Client) Resolve(ctx context.Context, req wire.ResolveRequest) (*wire.Copies, error) {
	out := new(wire.Copies)
	return out, c.call(ctx, http.MethodPost, "/v1/instance/resolve", req, out)
}
