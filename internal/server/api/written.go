package api

import (
	"cmp"
	"context"
	"net/http"
	"net/url"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/budget"
	"github.com/novaplan/novaplan/internal/server/api/scope"
	"github.com/novaplan/novaplan/internal/server/api/upload"
	"github.com/novaplan/novaplan/internal/server/api/validate"
	"github.com/novaplan/novaplan/spec"
)

// Upload is a spec folder that came with a request, for Ports.EvaluateUpload.
type Upload struct {
	Files     map[string]string // by path, which is relative, has slashes and stays inside the folder
	Variables map[string]string
	MemoryMiB int // for the evaluation
	// MayFetch is set if the caller could apply the spec, and so may make the server request the URLs in it.
	MayFetch bool
	// Catalog returns the blocks that stacks share, or nil if the fleet has no spec.
	Catalog func(context.Context) (*spec.Spec, error)
	// CheckStack must be called with the evaluated spec before anything is read or fetched for it. It may refuse it.
	CheckStack func(*spec.Spec) error
	// Admit must be called when the evaluation has ended, before its result is decoded. It may refuse the result.
	Admit func(*wire.Spec) error
}

// Evaluated is the result of Ports.EvaluateUpload.
type Evaluated struct {
	Spec        *spec.Spec // sealed, with its images identified; nil if Diagnostics has an error
	Diagnostics []wire.Diagnostic
	Variables   string // as in wire.Provenance
	// Check adds errors to a plan that removes the content of misnamed files, and warns of variables that it lacks. It
	// is nil if there are neither.
	Check func(*wire.Plan)
	// Refine downloads the images that a plan couldn't compare. It returns the spec to plan instead, or nil if nothing
	// was learned. It may be nil.
	Refine func(context.Context, *wire.Plan) (*spec.Spec, error)
}

// The bounds of the memory for evaluating an upload, in bytes. Between them it gets a quarter of the request budget,
// or half of a stack's part.
const (
	minEvaluationMemory = 128 << 20
	maxEvaluationMemory = 2 << 30
)

// receiveUpload reads a form or an archive, and leaves the request as if it had had a JSON body.
func (in routeInput) receiveUpload(r *http.Request, c *call) error {
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil { // Dropping a parameter could widen the plan.
		return validate.Reject(validate.Mistakes{"query: " + err.Error()})
	}
	form, err := upload.Read(c.upload, r.Header.Get("Content-Type"), query, func(bytes int) error {
		return c.reserved.Grow(int64(bytes) * budget.CostOfUploadByte)
	})
	if err != nil {
		return cmp.Or(c.upload.Err(), err)
	}
	c.upload.Drain()
	c.written, c.body, err = form.Request(in.fields)
	r.Header.Set("Content-Type", "application/json")
	return err
}

// resolveWritten evaluates the spec that a request has as files. The request must have no other.
func (h *Handler) resolveWritten(ctx context.Context, req *wire.PlanRequest) (*Evaluated, error) {
	if req.Spec != nil || req.From != (wire.From{}) || req.Folder {
		return nil, &wire.Error{
			Code:    wire.CodeInvalid,
			Message: "a request is about one spec: files, blocks and variables exclude spec, from and folder",
		}
	}
	if h.EvaluateUpload == nil {
		return nil, &wire.Error{Code: wire.CodeInvalid, Message: "this controller runs inside a command: it takes no files"}
	}
	files, err := upload.Files(&req.Written)
	if err != nil {
		return nil, err
	}
	result, err := h.evaluateWithinBudget(ctx, Upload{Files: files, Variables: req.Variables})
	if err == nil && result.Spec == nil {
		err = diagnosticsError(result.Diagnostics)
	} else if err == nil {
		err = scope.CheckCephLogins(callOf(ctx).caller, h.Planner.State(), result.Spec)
	}
	return result, err
}

// evaluateWithinBudget evaluates an upload in its turn. The request holds the memory of the evaluation while that runs,
// and then the memory for planning its result.
func (h *Handler) evaluateWithinBudget(ctx context.Context, u Upload) (*Evaluated, error) {
	c := callOf(ctx)
	c.reserved.EndTurn() // The request at the head of the queue may need it.
	queue, memory := h.uploads, h.RequestMemory/4
	if c.caller.Tenant != "" {
		queue, memory = h.stackUploads, budget.OfStack(h.RequestMemory)/2
	}
	leave, err := queue.Enter(ctx, c.caller.Account())
	if err != nil {
		return nil, err
	}
	memory, held := min(memory, maxEvaluationMemory), c.reserved.Held()
	ended := false
	end := func() {
		if !ended {
			ended = true
			c.reserved.ShrinkTo(held)
			leave()
		}
	}
	defer end()
	if err := c.reserved.Grow(memory); err != nil {
		return nil, err
	}
	u.MemoryMiB, u.MayFetch = int(max(memory, minEvaluationMemory)>>20), c.caller.Role.Includes(state.Operator)
	u.Catalog = func(context.Context) (*spec.Spec, error) { return Catalog(h.Planner.State()), nil }
	u.CheckStack = c.scope.CheckSpec
	u.Admit = func(s *wire.Spec) error {
		end()
		return h.reservePlan(ctx, s)
	}
	return h.EvaluateUpload(ctx, u)
}

// diagnosticsError refuses a spec with mistakes.
func diagnosticsError(diagnostics []wire.Diagnostic) error {
	e := &wire.Error{Code: wire.CodeInvalid, Message: "the spec has mistakes"}
	for _, d := range diagnostics {
		e.Detail = append(e.Detail, d.String())
	}
	p := wire.ProblemOf(e, http.StatusUnprocessableEntity, "")
	p.Diagnostics = diagnostics
	return p
}

// planEvaluated plans an uploaded spec as the command line plans a folder.
func (h *Handler) planEvaluated(ctx context.Context, e *Evaluated, options wire.Options) (*wire.Plan, error) {
	plan, err := h.PlanSpec(ctx, e.Spec, options)
	if err == nil && e.Refine != nil {
		var refined *spec.Spec
		if refined, err = e.Refine(ctx, plan); refined != nil {
			plan, err = h.PlanSpec(ctx, refined, options)
		}
	}
	if err != nil {
		return nil, err
	}
	if e.Check != nil && !options.Destroy {
		e.Check(plan)
	}
	plan.Diagnostics = e.Diagnostics
	return plan, nil
}

// resolveApplySpec is resolveSpec for an apply, which may also have its spec as files.
func (h *Handler) resolveApplySpec(ctx context.Context, req *wire.ApplyRequest) (*spec.Spec, error) {
	if !req.IsSet() {
		return h.resolveSpec(ctx, req.Spec, req.From)
	}
	e, err := h.resolveWritten(ctx, &wire.PlanRequest{Spec: req.Spec, From: req.From, Written: req.Written})
	req.Written = wire.Written{} // or the files would stay in memory for as long as the work is followed
	if err != nil {
		return nil, err
	}
	req.Provenance = new(req.Provenance.OrNone())
	req.Provenance.Variables = e.Variables
	if e.Check == nil || req.Options.Destroy {
		return e.Spec, nil
	}
	// The planner knows nothing of misnamed files, so it would approve the plan that they block.
	plan, err := h.PlanSpec(ctx, e.Spec, req.Options)
	if err != nil {
		return nil, err
	}
	known := len(plan.Errors)
	if e.Check(plan); len(plan.Errors) > known {
		m := plan.Errors[known]
		return nil, &wire.Error{Code: wire.CodeRefused, Message: "nothing was changed: " + m.Summary, Detail: m.Detail}
	}
	return e.Spec, nil
}
