package api

import (
	"context"
	"fmt"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

func (h *Handler) inspectRoutes() {
	register(h, viewers(), huma.Operation{
		OperationID: "doctor", Method: http.MethodPost, Path: "/v1/doctor", Tags: []string{"look"},
		Summary:      "Check every host; nothing is changed",
		MaxBodyBytes: maxSpecBody, SkipValidateBody: true,
	}, h.doctor)
	register(h, admins(), huma.Operation{
		OperationID: "takeover", Method: http.MethodPost, Path: "/v1/takeover", Tags: []string{"look"},
		Summary:      "Rebuild a lost record from what is stamped on the hosts",
		MaxBodyBytes: maxSpecBody, SkipValidateBody: true,
	}, h.takeover)
}

func (h *Handler) doctor(ctx context.Context, req *in[wire.DoctorRequest]) (*out[wire.Report], error) {
	desired, err := decode(req.Body.Spec)
	if err != nil {
		return nil, err
	}
	if h.Inspector == nil {
		return nil, h.readOnly()
	}
	checks, err := h.Inspector.Doctor(ctx, desired)
	if err != nil {
		return nil, err
	}
	return answer(wire.Report{FormatVersion: wire.CheckFormat, Checks: each(checks, fromCheck)})
}

func (h *Handler) takeover(ctx context.Context, req *in[wire.TakeoverRequest]) (*out[*wire.Status], error) {
	desired, err := decode(req.Body.Spec)
	if err != nil {
		return nil, err
	}
	if h.Inspector == nil || h.Executor == nil {
		return nil, h.readOnly()
	}
	gone, err := goneHosts(req.Body.Gone)
	if err != nil {
		return nil, err
	}
	before := h.Planner.State().LastEvent
	if err := h.Inspector.Takeover(ctx, desired, gone, callOf(ctx).by(req.Body.By)); err != nil {
		return nil, err
	}
	s, err := h.status(ctx, desired)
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

// goneHosts are hosts that somebody says are lost for good. They may have left the spec, and the record may be lost
// with them, so their addresses are all there is to check.
func goneHosts(named []string) ([]spec.Address, error) {
	gone, err := addresses(named)
	for _, a := range gone {
		if a.Kind() != "host" {
			return nil, &wire.Error{
				Code: CodeInvalid, Message: fmt.Sprintf("gone: %s is no host: write its address, like host.kvm2", a),
			}
		}
	}
	return gone, err
}
