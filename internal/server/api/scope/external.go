package scope

import (
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// SchedulerBar says why the caller may not have the external scheduler of desired called, or returns "". Without it,
// anyone with read access could make the server post to any URL. Only a call from within the process has no role.
func SchedulerBar(caller auth.Caller, st state.State, desired *spec.Spec) string {
	if caller.Role == "" || caller.Role.Includes(state.Operator) || desired == nil || desired.Tenant ||
		desired.Scheduler.External == "" || desired.Scheduler.External == st.Whole().Scheduler.External {
		return ""
	}
	return "it isn't applied yet, and only an operator can make the server call a new URL"
}

// TakeAnswers puts the external scheduler's answers that an approval brings into its options. Who may edit the
// scheduler block gains nothing by making them up, but a tenant would escape the fleet's policy.
func (s Scope) TakeAnswers(brought []wire.ExternalAnswer, opts *plan.Options) error {
	if len(brought) == 0 {
		return nil
	}
	if s.Confined {
		return &wire.Error{
			Code:    wire.CodeForbidden,
			Message: "a credential of one stack can't bring external_answers: the server keeps those of its plans",
		}
	}
	opts.Answers.Given = convert.ToAnswers(brought)
	return nil
}
