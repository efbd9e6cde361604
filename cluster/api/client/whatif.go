package client

import (
	"context"
	"net/url"
	"strconv"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// WhatIf returns the plan that would follow a change of the spec, and the edit that makes it. It changes nothing.
func (c *Client) WhatIf(ctx context.Context, req wire.WhatIfRequest) (*wire.WhatIf, error) {
	out := new(wire.WhatIf)
	return out, c.query(ctx, "/v1/whatif", req, out)
}

// SpecQuery selects a part of a recorded spec. The zero value selects the first lines of the applied spec.
type SpecQuery struct {
	From          wire.From
	Address       string // only this block or element
	Offset, Limit int    // in lines
}

// SpecText returns a part of a recorded spec as HCL, without its secrets.
func (c *Client) SpecText(ctx context.Context, q SpecQuery) (*wire.SpecText, error) {
	return get[wire.SpecText](ctx, c, "/v1/spec", url.Values{
		"revision": {strconv.FormatUint(q.From.Revision, 10)}, "pending": {q.From.Pending}, "address": {q.Address},
		"offset": {strconv.Itoa(q.Offset)}, "limit": {strconv.Itoa(q.Limit)},
	})
}
