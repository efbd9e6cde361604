package client

import (
	"context"
	"net/http"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// CancelOperations withdraws pending operations, and has running ones undone. These may still be open when it returns.
func (c *Client) CancelOperations(ctx context.Context, req wire.CancelOperationsRequest) (*wire.Cancellation, error) {
	out := new(wire.Cancellation)
	return out, c.call(ctx, http.MethodPost, "/v1/operations/cancel", req, out)
}
