package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// TaskLister knows the background tasks.
type TaskLister interface {
	// Tasks asks the other members for theirs.
	Tasks(ctx context.Context) wire.Tasks
	// KnownTasks asks nobody, and has those of other members as they were last heard.
	KnownTasks() []wire.Task
}

func (h *Handler) registerTaskRoute() {
	register(h, viewers().orStale(), huma.Operation{
		OperationID: "tasks", Method: http.MethodGet, Path: "/v1/tasks", Tags: []string{"members"},
		Summary: "The background tasks of the members, with their last success and error",
	}, func(ctx context.Context, _ *membersInput) (*out[wire.Tasks], error) {
		if h.Tasks == nil {
			return respond(wire.Tasks{Tasks: []wire.Task{}})
		}
		return respond(h.Tasks.Tasks(ctx))
	})
}
