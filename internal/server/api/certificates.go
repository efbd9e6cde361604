package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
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

type revocationInput struct {
	Derived bool `query:"derived" doc:"also revoke the tokens and access keys that stem from its name"`
	Body    wire.Revocation
}

func (h *Handler) revokeCertificate(ctx context.Context, req *revocationInput) (*out[wire.Revoked], error) {
	if h.Record == nil {
		return nil, h.readOnlyError()
	}
	serial := state.SerialForm(req.Body.Serial)
	if serial == "" {
		return nil, &wire.Error{
			Code: wire.CodeInvalid, Message: "a serial number is hexadecimal, as novaplan tls cert show has it",
		}
	}
	c := callOf(ctx)
	// The commit ends the request of somebody who revokes their own certificate.
	err := h.propose(context.WithoutCancel(ctx), state.Command{RevokeCertificate: &state.RevokeCertificate{
		Serial: serial, Name: req.Body.Name, Role: req.Body.Role, Expires: req.Body.Expires,
		By: c.caller.String(), Request: c.requestID, From: c.caller.From,
	}})
	if err != nil {
		return nil, err
	}
	holder := auth.Caller{Kind: auth.Certificate, Name: req.Body.Name}
	if server, ok := h.Record.State().Enrolled.Get(serial[:min(len(serial), state.SeriesDigits)]); ok {
		holder = auth.Caller{Kind: auth.Member, Name: server.Name}
	} else if req.Body.Role == auth.RoleServer {
		holder.Kind = auth.Member
	}
	return h.revokeDerived(ctx, req.Derived, holder.String())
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
