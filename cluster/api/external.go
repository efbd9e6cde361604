package api

import (
	"context"

	"github.com/novaplan/novaplan/cluster/api/internal/convert"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// mayNotAsk is why a viewer's plan goes without the answers of a new external scheduler.
const mayNotAsk = "it isn't in force yet, and only an operator can make the server call a new URL"

// mayAskScheduler reports whether the caller may have the external scheduler of desired called. Otherwise anyone with
// read access could make the server post to any URL. Only a call from within the process has no role.
func mayAskScheduler(ctx context.Context, st state.State, desired *spec.Spec) bool {
	role := callOf(ctx).caller.Role
	return role == "" || role.Includes(state.Operator) || desired == nil || desired.Tenant ||
		desired.Scheduler.External == "" || desired.Scheduler.External == st.Whole().Scheduler.External
}

// takeAnswers puts the answers that an approval brings into its options. Who may edit the scheduler block gains nothing
// by making them up, but a tenant would escape the fleet's policy.
func takeAnswers(ctx context.Context, brought []wire.ExternalAnswer, opts *planner.Options) error {
	if len(brought) == 0 {
		return nil
	}
	if scopeOf(ctx).Confined {
		return &wire.Error{
			Code:    CodeForbidden,
			Message: "a credential of one stack can't bring external_answers: the server keeps those of its plans",
		}
	}
	opts.Answers.Given = convert.ToAnswers(brought)
	return nil
}
