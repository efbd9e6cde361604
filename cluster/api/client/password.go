package client

import (
	"context"
	"net/http"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// SetPassword sets the password of a user in a running guest, through its agent.
func (c *Client) SetPassword(ctx context.Context, req wire.PasswordRequest) error {
	return c.call(ctx, http.MethodPost, "/v1/instance/password", req, &struct{}{})
}
