package client

import (
	"context"
	"net/http"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// Trash lists the items in the trash and how to restore each.
func (c *Client) Trash(ctx context.Context) (*wire.Wastes, error) {
	out := new(wire.Wastes)
	return out, c.call(ctx, http.MethodGet, "/v1/trash", nil, out)
}

// Purge deletes items in the trash at once. The request carries the name that the user typed as confirmation.
func (c *Client) Purge(ctx context.Context, req wire.PurgeRequest) (*wire.Purged, error) {
	out := new(wire.Purged)
	return out, c.call(ctx, http.MethodPost, "/v1/trash/purge", req, out)
}
