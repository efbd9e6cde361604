package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// PoolUsage says what fills the pools. pool and host are names, or "" for all.
func (c *Client) PoolUsage(ctx context.Context, pool, host string) (*wire.PoolUsages, error) {
	out, query := new(wire.PoolUsages), url.Values{"pool": {pool}, "host": {host}}
	return out, c.call(ctx, http.MethodGet, "/v1/pools/usage?"+query.Encode(), nil, out)
}
