package client

import (
	"context"
	"net/http"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// RevokeCertificate revokes a certificate by its serial number, with immediate effect.
func (c *Client) RevokeCertificate(ctx context.Context, r wire.Revocation) error {
	return c.call(ctx, http.MethodPost, "/v1/certificates/revoked", r, &struct{}{})
}

// RevokedCertificates lists the revoked certificates.
func (c *Client) RevokedCertificates(ctx context.Context) (*wire.Revocations, error) {
	out := new(wire.Revocations)
	return out, c.call(ctx, http.MethodGet, "/v1/certificates/revoked", nil, out)
}
