package client

import (
	"context"
	"net/http"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// CreateLink makes a one-time link for a browser. Unless the servers have a public URL, the link uses the network
// address at which this client reached them.
func (c *Client) CreateLink(ctx context.Context, req wire.LinkRequest) (*wire.Link, error) {
	link := new(wire.Link)
	if err := c.call(ctx, http.MethodPost, "/v1/links", req, link); err != nil {
		return nil, err
	}
	if base := c.endpoints.inOrder()[0]; c.remote && !link.Public && !strings.HasSuffix(base, socketHost) {
		link.URL = base + strings.TrimPrefix(link.Path, ".")
	}
	return link, nil
}
