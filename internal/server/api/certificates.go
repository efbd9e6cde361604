package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
)

func (h *Handler) registerCertificateRoutes() {
	register(h, admins(), huma.Operation{
		OperationID: "revoke-certificate", Method: http.MethodPost, Path: "/v1/certificates/revoked",
		Tags:    []string{"certificates"},
		Summary: "Revoke a certificate at once, of a person, a program or a member", DefaultStatus: http.StatusOK,
		Description: "Every member refuses it from when it has applied that, " +
			"and ends the connections that it opened. It may be repeated.",
	}, h.revokeCertificate)
	register(h, admins(), huma.Operation{
		OperationID: "revoked-certificates", Method: http.MethodGet, Path: "/v1/certificates/revoked",
		Tags:    []string{"certificates"},
		Summary: "The certificates that are revoked and haven't ended long ago",
	}, h.listRevokedCertificates)
}

func (h *Handler) revokeCertificate(ctx context.Context, req *in[wire.Revocation]) (*out[struct{}], error) {
	if err := h.requireServedLevel(ctx); err != nil {
		return nil, err
	}
	serial := state.SerialForm(req.Body.Serial)
	if serial == "" {
		return nil, &wire.Error{
			Code: CodeInvalid, Message: "a serial number is hexadecimal, as novaplan tls cert show has it",
		}
	}
	c := callOf(ctx)
	return &out[struct{}]{}, h.propose(ctx, state.Command{RevokeCertificate: &state.RevokeCertificate{
		Serial: serial, Name: req.Body.Name, Role: req.Body.Role, Expires: req.Body.Expires,
		By: c.caller.String(), Request: c.requestID, From: c.caller.From,
	}})
}

func (h *Handler) listRevokedCertificates(context.Context, *struct{}) (*out[wire.Revocations], error) {
	found := wire.Revocations{Certificates: []wire.Revocation{}}
	for _, c := range h.Planner.State().RevokedCertificates.All() {
		found.Certificates = append(found.Certificates, wire.Revocation{
			Serial: c.Serial, Name: c.Name, Role: c.Role, Expires: c.Expires, Revoked: c.Revoked, By: c.By,
		})
	}
	return respond(found)
}
