package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// Capacity counts how many more instances of each flavor fit with their disks in a pool; "" is the most used one.
func (c *Client) Capacity(ctx context.Context, pool string) (*wire.Capacity, error) {
	return c.HostCapacity(ctx, pool, "")
}

// HostCapacity is Capacity with the failover of only one host, guest by guest.
func (c *Client) HostCapacity(ctx context.Context, pool, host string) (*wire.Capacity, error) {
	query := url.Values{"pool": {pool}}
	if host != "" {
		query.Set("host", host)
	}
	return get[wire.Capacity](ctx, c, "/v1/capacity", query)
}

// Roll returns the progress of the roll. Its version is 0 if there is none.
func (c *Client) Roll(ctx context.Context) (*wire.Roll, error) {
	return get[wire.Roll](ctx, c, "/v1/roll", url.Values{})
}

// ReportRollCommand says that the caller, who drives the roll, still "runs" or has "ended". A roll whose command has
// been silent for a minute needs attention.
func (c *Client) ReportRollCommand(ctx context.Context, state string) error {
	_, err := get[wire.Roll](ctx, c, "/v1/roll", url.Values{"command": {state}})
	return err
}

// AdvanceRoll takes one step of a roll.
func (c *Client) AdvanceRoll(ctx context.Context, req wire.RollRequest) (*wire.Roll, error) {
	out := new(wire.Roll)
	return out, c.call(ctx, http.MethodPost, "/v1/roll", req, out)
}
