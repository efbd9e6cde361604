package api

import (
	"cmp"
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/budget"
	"github.com/novaplan/novaplan/internal/server/api/problem"
)

func (h *Handler) registerMemberRoutes() {
	register(h, viewers().orStale().atAnyLevel(), huma.Operation{
		OperationID: "members", Method: http.MethodGet, Path: "/v1/members", Tags: []string{"members"},
		Summary: "The members of the cluster, as the leader knows them, or with stale the one that is asked",
	}, func(ctx context.Context, _ *membersInput) (*out[wire.Members], error) {
		if h.Members == nil {
			return nil, h.noMembersError()
		}
		list, err := h.Members.Members(ctx)
		return &out[wire.Members]{Body: wire.Members{Members: list}}, err
	})
	register(h, admins().atAnyLevel(), huma.Operation{
		OperationID: "remove-member", Method: http.MethodDelete, Path: "/v1/members/{id}", Tags: []string{"members"},
		Summary: "Remove a member for good", DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, req *idInput) (*out[wire.Revoked], error) {
		_, err := h.changeMember(ctx, "removed", req.ID, func() error { return h.removeMember(ctx, req.ID) })
		if err != nil {
			return nil, err
		}
		return h.revokeDerived(ctx, false, "member "+req.ID)
	})
	register(h, admins().atAnyLevel(), huma.Operation{
		OperationID: "transfer-leader", Method: http.MethodPost, Path: "/v1/members/lead", Tags: []string{"members"},
		Summary: "Hand leadership over",
	}, func(ctx context.Context, req *transferInput) (*out[struct{}], error) {
		return h.changeMember(ctx, "asked to lead", req.ID, func() error {
			return h.Members.TransferLeadership(ctx, req.ID)
		})
	})
	archive := func() map[string]*huma.MediaType { // Routes share nothing, because requests build them.
		return map[string]*huma.MediaType{
			"application/octet-stream": {Schema: &huma.Schema{Type: "string", Format: "binary"}},
		}
	}
	register(h, admins().atAnyLevel(), huma.Operation{
		OperationID: "save-snapshot", Method: http.MethodGet, Path: "/v1/snapshot", Tags: []string{"members"},
		Summary:   "A checksummed archive of the record",
		Responses: map[string]*huma.Response{"200": {Description: "The archive", Content: archive()}},
	}, h.saveSnapshot)
	register(h, admins(), huma.Operation{
		OperationID: "restore-snapshot", Method: http.MethodPut, Path: "/v1/snapshot", Tags: []string{"members"},
		Summary:     "Replace the record by an archive's",
		RequestBody: &huma.RequestBody{Required: true, Content: archive()}, MaxBodyBytes: streamedBody,
	}, h.restoreSnapshot)
	h.registerJoinRoutes()
}

type membersInput struct {
	Stale bool `query:"stale" doc:"from whichever member answers"`
}

type transferInput struct {
	ID string `query:"id" doc:"to whom; empty: to whoever is best"`
}

func (h *Handler) noMembersError() error {
	return &wire.Error{Code: wire.CodeInvalid, Message: "this controller runs inside a command: it has no members"}
}

func (h *Handler) changeMember(ctx context.Context, action, id string, do func() error) (*out[struct{}], error) {
	if h.Members == nil {
		return nil, h.noMembersError()
	}
	if err := do(); err != nil {
		return nil, err
	}
	h.audit(ctx, state.Note{Kind: "member", Message: "member " + cmp.Or(id, "another") + " " + action})
	return respond(struct{}{})
}

func (h *Handler) saveSnapshot(ctx context.Context, _ *struct{}) (*huma.StreamResponse, error) {
	if h.Members == nil {
		return nil, h.noMembersError()
	}
	return &huma.StreamResponse{Body: func(hc huma.Context) {
		_, w := humago.Unwrap(hc)
		w.Header().Set("Content-Type", "application/octet-stream")
		sent := &trackingWriter{ResponseWriter: w}
		_, err := h.Members.Save(ctx, sent)
		if err != nil {
			h.Log.Error("snapshot", "error", err, "request", requestIDOf(ctx))
		}
		switch {
		case err == nil:
			h.audit(ctx, state.Note{Kind: "snapshot", Message: "snapshot saved"})
		case sent.begun:
			h.audit(ctx, state.Note{Kind: "snapshot", Message: "snapshot begun, and cut off"})
			// Abort, so that the client can't mistake the part for a whole archive. Its checksum is missing too.
			panic(http.ErrAbortHandler)
		default:
			problem.Write(w, err, requestIDOf(ctx))
		}
	}}, nil
}

// restoreSnapshot streams the archive into the record, because it may exceed the body limit of other routes.
func (h *Handler) restoreSnapshot(ctx context.Context, _ *struct{}) (*huma.StreamResponse, error) {
	if h.Members == nil {
		return nil, h.noMembersError()
	}
	return &huma.StreamResponse{Body: func(hc huma.Context) {
		r, w := humago.Unwrap(hc)
		length, archive := r.ContentLength, callOf(ctx).upload
		if length < 0 || length > maxSpecBody {
			length = maxSpecBody
		}
		err := callOf(ctx).reserved.GrowForWork(ctx, length*budget.CostOfArchiveByte)
		if err == nil {
			err = h.Members.Restore(ctx, archive)
		}
		if err != nil {
			err = cmp.Or(archive.Err(), err)
			archive.Drain()
			problem.Write(w, err, requestIDOf(ctx))
			return
		}
		h.audit(ctx, state.Note{Kind: "snapshot", Message: "record restored from a snapshot"})
		writeJSON(w, struct{}{})
	}}, nil
}
