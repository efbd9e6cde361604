package reload

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/specdir"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// Why a watched folder is refused is one text: a summary in the first line, and below it all that the log says too.
// Who pushes to a server's folder can ask for its status, and seldom read its log.

// maxProblems is how many mistakes of a folder its status tells.
const maxProblems = 20

// withDetails returns a summary with its details below it.
func withDetails(summary string, details ...string) string {
	return strings.TrimSpace(summary + "\n" + strings.Join(details, "\n"))
}

// DescribeError says what an error says, with its advice.
func DescribeError(err error) string { return withDetails(err.Error(), api.AsError(err).Detail...) }

// DescribeMessages says why nothing of a plan can be done.
func DescribeMessages(refused []planner.Message) string {
	var problems []string
	for _, m := range refused {
		problems = append(problems, withDetails(WithSource(m.Summary, m.Source), m.Detail...))
	}
	return joinProblems(problems)
}

// describeResult says what the mistakes in a folder's files are.
func describeResult(doc *specdir.Result) string {
	var problems []string
	for _, d := range doc.Diagnostics.Diagnostics {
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
	if more := len(problems) - maxProblems; more > 0 {
		problems = append(problems[:maxProblems], fmt.Sprintf("And %d more.", more))
	}
	return strings.Join(problems, "\n")
}

// DescribeRefusal is why nothing of a plan can be done.
func DescribeRefusal(p *wire.Plan) string {
	for _, m := range slices.Concat(p.Refused(), p.Errors) {
		return withDetails(WithSource(m.Summary, spec.Source(m.Source)), m.Detail...)
	}
	return "nothing of it can be done"
}

// WithSource is what is wrong with a spec, and where.
func WithSource(problem string, at spec.Source) string {
	switch {
	case at.File == "":
		return problem
	case at.Line == 0:
		return at.File + ": " + problem
	}
	return fmt.Sprintf("%s:%d: %s", at.File, at.Line, problem)
}

// IsPermanent: the folder says something that can't be meant for here, however often it is tried.
func IsPermanent(err error) bool {
	var e *wire.Error
	return errors.As(err, &e) && e.Code == api.CodeInvalid
}
