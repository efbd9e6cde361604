// Package planted has decisions on text that is meant for people. The tests that use it must find exactly the marked
// lines.
package planted

import (
	"log/slog"
	"regexp"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
)

func decide(err error, line slog.Record, m plan.Message, in state.Instance, op state.Operation) []any {
	advice := strings.Join(m.Detail, "\n")
	return []any{
		line.Message == "busy",                        // found
		strings.Contains(err.Error(), "busy"),         // found
		strings.Contains(m.Summary, "busy"),           // found
		regexp.MustCompile("busy").FindString(advice), // found
		strings.Contains(in.Why, "busy"),              // found
		strings.HasPrefix(op.Error, "busy"),           // found
		op.Reason.Message == "busy",                   // found
		m.Code == plan.CodeFrozen,
		in.Why != "",
	}
}
