package main

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/api"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// Why a watched folder is refused is one text: a summary in the first line, and below it all that the log says too.
// Who pushes to a server's folder can ask for its status, and seldom read its log.

// mostProblems is how many mistakes of a folder its status tells.
const mostProblems = 20

// explained returns a summary with its details below it.
func explained(summary string, details ...string) string {
	return strings.TrimSpace(summary + "\n" + strings.Join(details, "\n"))
}

// problemOfError says what an error says, with its advice.
func problemOfError(err error) string { return explained(err.Error(), api.AsError(err).Detail...) }

// problemOfMessages says why nothing of a plan can be done.
func problemOfMessages(refused []planner.Message) string {
	var problems []string
	for _, m := range refused {
		problems = append(problems, explained(problemAt(m.Summary, m.Source), m.Detail...))
	}
	return joinProblems(problems)
}

// problemOfEvaluation says what the mistakes in a folder's files are.
func problemOfEvaluation(doc *evaluation) string {
	var problems []string
	for _, d := range doc.Diagnostics.Diagnostics {
		var at spec.Source
		if d.Range != nil {
			at = spec.Source{File: d.Range.Filename, Line: d.Range.Start.Line}
		}
		if d.Severity == "error" {
			problems = append(problems, explained(problemAt(d.Summary, at), d.Detail))
		}
	}
	if len(problems) == 0 {
		return "it can't be evaluated"
	}
	return joinProblems(problems)
}

func joinProblems(problems []string) string {
	if more := len(problems) - mostProblems; more > 0 {
		problems = append(problems[:mostProblems], fmt.Sprintf("And %d more.", more))
	}
	return strings.Join(problems, "\n")
}
