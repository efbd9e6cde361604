package api

import (
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/internal/server/api/problem"
	"github.com/novaplan/novaplan/internal/server/api/scope"
)

// AsError returns err in wire form, with the code that fits its type.
func AsError(err error) *wire.Error { return problem.AsError(err) }

// Redactor returns a function that redacts a host's error for a stack's credential.
func Redactor(caller auth.Caller, st state.State) func(string) string {
	return scope.Of(caller).Redactor(st)
}

// SetRetryAfter adds Retry-After to a response header if err carries a time to wait.
func SetRetryAfter(header http.Header, err error) { problem.SetRetryAfter(header, err) }

// transformHumaError gives huma's own validation errors the form of all other problems.
func transformHumaError(ctx huma.Context, _ string, v any) (any, error) {
	if model, ok := v.(*huma.ErrorModel); ok {
		return problem.FromHuma(model, requestIDOf(ctx.Context())), nil
	}
	return v, nil
}

func (h *Handler) readOnlyError() *wire.Error {
	reason := h.ReadOnly
	if reason == "" {
		reason = "this command only reads"
	}
	return &wire.Error{Code: wire.CodeReadOnly, Message: reason}
}
