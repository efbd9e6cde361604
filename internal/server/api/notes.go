package api

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/internal/server/api/problem"
	"github.com/novaplan/novaplan/spec"
)

func (h *Handler) registerNoteRoutes() {
	register(h, members(), huma.Operation{
		OperationID: "note", Method: http.MethodPost, Path: "/v1/notes", Tags: []string{"members"},
		Summary: "Write a line into the history for another member, which doesn't lead",
	}, func(ctx context.Context, req *in[wire.Note]) (*out[struct{}], error) {
		n := req.Body
		return &out[struct{}]{}, h.propose(ctx, state.Command{Note: &state.Note{
			Kind: n.Kind, Message: n.Message, Address: spec.Address(n.Address), By: n.By,
			Request: n.Request, From: n.From,
			Tenant: n.Tenant,
		}})
	})
}

// audit adds a note about the caller's action to the history. It is for actions that leave no other trace in the
// record.
func (h *Handler) audit(ctx context.Context, n state.Note) {
	c := callOf(ctx)
	n.By, n.From, n.Request, n.Tenant = c.caller.String(), c.caller.From, c.requestID, c.caller.Tenant
	h.notes.Write(n)
}

// auditFailedLogins adds the authenticator's summary of failed logins to the history, without delaying the request.
func (h *Handler) auditFailedLogins(from, reason string, times int) {
	h.notes.WriteBackground(state.Note{
		Kind: "login", Message: fmt.Sprintf("login failed, %d times: %s", times, reason),
		By: auth.Caller{Kind: auth.Nobody}.String(), From: from,
	})
}

// Close waits until the queued notes are in the history or ctx ends. Call it after all requests have ended.
func (h *Handler) Close(ctx context.Context) { h.notes.Close(ctx) }

// commitNote makes one attempt to write a note. It does nothing if there is no record that can hold notes.
func (h *Handler) commitNote(ctx context.Context, n *state.Note) error {
	if h.Record == nil {
		return nil
	}
	return h.sendNoteToLeader(ctx, n)
}

// sendNoteToLeader commits the note if this member leads, and otherwise asks the leader to commit it.
func (h *Handler) sendNoteToLeader(ctx context.Context, n *state.Note) error {
	leader, leads := h.Leader()
	switch {
	case leads:
		return h.propose(ctx, state.Command{Note: n})
	case leader == "" || h.Forward == nil:
		return problem.NoLeader(nil)
	}
	body, err := json.Marshal(wire.Note{
		Kind: n.Kind, Message: n.Message, Address: string(n.Address), By: n.By, Request: n.Request, From: n.From,
		Tenant: n.Tenant,
	})
	if err != nil {
		return err
	}
	to := url.URL{Scheme: "https", Host: leader, Path: "/v1/notes"}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, to.String(), bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := h.Forward.RoundTrip(req)
	if err != nil {
		return problem.NoLeader(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode < http.StatusBadRequest {
		return nil
	}
	p := new(wire.Problem)
	if err := json.NewDecoder(resp.Body).Decode(p); err != nil {
		return fmt.Errorf("the leader answered %s: %w", resp.Status, err)
	}
	return p.Err()
}
