package reload

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// A problem is one text: a summary line, followed by all the details that are logged. Users who push to a server's
// folder can query its status, but can seldom read its log.

// maxProblems limits the mistakes listed in a folder's status.
const maxProblems = 20

// withDetails returns a summary with its details below it.
func withDetails(summary string, details ...string) string {
	return strings.TrimSpace(summary + "\n" + strings.Join(details, "\n"))
}

// DescribeError returns an error's message followed by its advice.
func DescribeError(err error) string { return withDetails(err.Error(), api.AsError(err).Detail...) }

// DescribeMessages describes the planner's reasons for refusing a spec.
func DescribeMessages(refused []plan.Message) string {
	var problems []string
	for _, m := range refused {
		problems = append(problems, withDetails(WithSource(m.Summary, m.Source), m.Detail...))
	}
	return joinProblems(problems)
}

// describeResult describes the errors of an evaluation.
func describeResult(result *specdir.Result) string {
	var problems []string
	for _, d := range result.Diagnostics.Diagnostics {
		var at spec.Source
		if d.Range != nil {
			at = spec.Source{File: d.Range.Filename, Line: d.Range.Start.Line}
		}
		if d.Severity == "error" {
			problems = append(problems, withDetails(WithSource(d.Summary, at), d.Detail))
		}
	}
	if len(problems) == 0 {
		return "it can't be evaluated"
	}
	return joinProblems(problems)
}

func joinProblems(problems []string) string {
	return strings.Join(phrase.Abridge(problems, maxProblems, "And %d more."), "\n")
}

// DescribeRefusal describes why a plan is blocked entirely.
func DescribeRefusal(p *wire.Plan) string {
	for _, m := range slices.Concat(p.Refused(), p.Errors) {
		return withDetails(WithSource(m.Summary, spec.Source(m.Source)), m.Detail...)
	}
	return "nothing of it can be done"
}

// WithSource prefixes a problem with its file and line, as far as they are known.
func WithSource(problem string, at spec.Source) string {
	switch {
	case at.File == "":
		return problem
	case at.Line == 0:
		return at.File + ": " + problem
	}
	return fmt.Sprintf("%s:%d: %s", at.File, at.Line, problem)
}

// IsPermanent reports whether retrying cannot help, because the folder does not fit this record or server.
func IsPermanent(err error) bool {
	var e *wire.Error
	return errors.As(err, &e) && e.Code == wire.CodeInvalid
}
