package client

import (
	"context"
	"net/http"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// ReplaceSettings replaces the settings was with next. If they have changed in the meantime, it fails with
// wire.CodeStale and sets nothing.
func (c *Client) ReplaceSettings(ctx context.Context, was, next wire.Settings) error {
	return c.call(ctx, http.MethodPut, "/v1/settings", wire.SetSettings{Settings: next, Was: &was}, new(wire.Settings))
}
