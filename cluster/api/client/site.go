package client

import (
	"context"
	"net/http"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// ShutDownSite shuts all guests down, and returns when they are off or the deadline has passed. The shutdown goes on if
// ctx ends. The call may be repeated.
func (c *Client) ShutDownSite(ctx context.Context, req wire.SiteShutdownRequest) (*wire.Site, error) {
	out := new(wire.Site)
	return out, c.call(ctx, http.MethodPost, "/v1/site/shutdown", req, out)
}

// StartSite ends a shutdown, and returns when the guests that can start have done so. It may be repeated.
func (c *Client) StartSite(ctx context.Context, req wire.SiteStartRequest) (*wire.Site, error) {
	out := new(wire.Site)
	return out, c.call(ctx, http.MethodPost, "/v1/site/start", req, out)
}
