package api

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
)

func (h *Handler) registerResumeRoute() {
	register(h, operators(), huma.Operation{
		OperationID: "resume-stacks", Method: http.MethodPost, Path: "/v1/stacks/resume", Tags: []string{"apply"},
		Summary: "End the hold that a restore has put on stacks, so that their specs are enforced again",
	}, h.resumeStacks)
}

func (h *Handler) resumeStacks(ctx context.Context, req *in[wire.ResumeRequest]) (*out[wire.Resumed], error) {
	if req.Body.All == (len(req.Body.Stacks) > 0) {
		return nil, &wire.Error{Code: wire.CodeInvalid, Message: "give either stacks or all"}
	}
	st := h.Planner.State()
	tenants := append([]string{""}, st.Tenants()...)
	for _, name := range req.Body.Stacks {
		if name != st.StackName("") && !slices.Contains(tenants[1:], name) {
			return nil, &wire.Error{
				Code: wire.CodeNotFound, Message: fmt.Sprintf("there is no stack %q; `novaplan stacks` lists them", name),
			}
		}
	}
	command := &state.ResumeStacks{By: callOf(ctx).actor(req.Body.By)}
	answer := wire.Resumed{Stacks: []string{}, Held: []string{}}
	for _, tenant := range tenants {
		switch name := st.StackName(tenant); {
		case !st.Restoration.Lists(tenant):
		case req.Body.All || slices.Contains(req.Body.Stacks, name):
			command.Tenants, answer.Stacks = append(command.Tenants, tenant), append(answer.Stacks, name)
		default:
			answer.Held = append(answer.Held, name)
		}
	}
	if len(command.Tenants) > 0 { // Only a record of a level that knows the command holds a stack.
		if err := h.propose(ctx, state.Command{ResumeStacks: command}); err != nil {
			return nil, err
		}
	}
	return respond(answer)
}
