package client

import (
	"context"
	"net/http"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// ForStack returns a client whose requests are about one stack, or about the whole fleet if name is ""; see
// wire.StackHeader. It shares its connections with c.
func (c *Client) ForStack(name string) *Client {
	s := *c
	s.stack = name
	return &s
}

// Stacks lists the stacks with their usage and quotas.
func (c *Client) Stacks(ctx context.Context) (*wire.Stacks, error) {
	out := new(wire.Stacks)
	return out, c.call(ctx, http.MethodGet, "/v1/stacks", nil, out)
}

// Catalog returns the blocks that stacks share. api.DecodeSpec reads them.
func (c *Client) Catalog(ctx context.Context) (*wire.Catalog, error) {
	out := new(wire.Catalog)
	return out, c.call(ctx, http.MethodGet, "/v1/catalog", nil, out)
}

// ResumeStacks ends the hold that a restore has put on stacks. It may be repeated.
func (c *Client) ResumeStacks(ctx context.Context, req wire.ResumeRequest) (*wire.Resumed, error) {
	out := new(wire.Resumed)
	return out, c.call(ctx, http.MethodPost, "/v1/stacks/resume", req, out)
}
