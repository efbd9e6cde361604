package client

import (
	"context"
	"net/http"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// Export returns the selected stack as the files of a folder, with its user data in plain text. It changes nothing.
func (c *Client) Export(ctx context.Context) (*wire.Export, error) {
	out := new(wire.Export)
	return out, c.query(ctx, "/v1/export", nil, out)
}

// HandOver gives the selected stack to the folder that Export has returned.
func (c *Client) HandOver(ctx context.Context, req wire.HandOverRequest) (*wire.HandedOver, error) {
	out := new(wire.HandedOver)
	return out, c.call(ctx, http.MethodPost, "/v1/export/hand-over", req, out)
}

// Undelete begins to restore a server of a stack that the API owns. Status shows when it is back.
func (c *Client) Undelete(ctx context.Context, req wire.UndeleteRequest) error {
	return c.call(ctx, http.MethodPost, "/v1/trash/undelete", req, &struct{}{})
}
