package api

import (
	"context"
	"fmt"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/internal/server/api/scope"
	"github.com/novaplan/novaplan/spec"
)

func (h *Handler) registerInspectRoutes() {
	register(h, viewers(), huma.Operation{
		OperationID: "doctor", Method: http.MethodPost, Path: "/v1/doctor", Tags: []string{"look"},
		Summary:      "Check every host; nothing is changed",
		MaxBodyBytes: maxSpecBody, SkipValidateBody: true,
	}, h.runDoctor)
	register(h, admins(), huma.Operation{
		OperationID: "takeover", Method: http.MethodPost, Path: "/v1/takeover", Tags: []string{"look"},
		Summary:      "Rebuild a lost record from what is stamped on the hosts",
		MaxBodyBytes: maxSpecBody, SkipValidateBody: true,
	}, h.takeover)
}

func (h *Handler) runDoctor(ctx context.Context, req *in[wire.DoctorRequest]) (*out[wire.Report], error) {
	desired, err := h.decodeRequestSpec(ctx, req.Body.Spec)
	if err != nil {
		return nil, err
	}
	if h.Inspector == nil {
		return nil, h.readOnlyError()
	}
	desired, barred := scope.WithoutBarredDevices(callOf(ctx).caller, h.Planner.State(), desired)
	checks, err := h.Inspector.Doctor(ctx, desired)
	if err != nil {
		return nil, err
	}
	checks = append(checks, barred...)
	return respond(wire.Report{FormatVersion: wire.CheckFormat, Checks: convert.Each(checks, convert.FromCheck)})
}

func (h *Handler) takeover(ctx context.Context, req *in[wire.TakeoverRequest]) (*out[*wire.Status], error) {
	desired, err := h.decodeRequestSpec(ctx, req.Body.Spec)
	if err != nil {
		return nil, err
	}
	if h.Inspector == nil || h.Executor == nil {
		return nil, h.readOnlyError()
	}
	gone, err := parseGoneHosts(req.Body.Gone)
	if err != nil {
		return nil, err
	}
	before := h.Planner.State().LastEvent
	if err := h.Inspector.Takeover(ctx, desired, gone, callOf(ctx).actor(req.Body.By), req.Body.Use...); err != nil {
		return nil, err
	}
	s, err := h.observeStatus(ctx, desired, &wire.BackupFilter{})
	if err != nil {
		return nil, err
	}
	for e := range h.Planner.State().EventsAfter(before) {
		if e.Kind == state.NoteLeft {
			s.LeftAlone = append(s.LeftAlone, e.Message)
		}
	}
	return &out[*wire.Status]{Body: s}, nil
}

// parseGoneHosts parses the addresses of hosts that the user declares permanently lost. They may be in neither the spec
// nor the record any more, so only the form of the addresses can be checked.
func parseGoneHosts(named []string) ([]spec.Address, error) {
	gone, err := parseAddresses(named)
	for _, a := range gone {
		if a.Kind() != "host" {
			return nil, &wire.Error{
				Code: wire.CodeInvalid, Message: fmt.Sprintf("gone: %s is no host: write its address, like host.kvm2", a),
			}
		}
	}
	return gone, err
}
