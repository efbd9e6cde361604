package progress

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/alike"
	"github.com/novaplan/novaplan/internal/escape"
)

// warnings holds the warnings of one apply by their cause, in the order of the first of each.
type warnings struct {
	groups [][]alike.Line
	at     map[string]int
}

// printWarning writes an operation's warning, unless an earlier one had the same cause.
func (l *Lines) printWarning(o *wire.Operation, message string) error {
	w, line := &l.warnings, alike.Line{Subject: l.labels.Subject(o), Text: escape.Line(message)}
	cause := alike.Blur(alike.Without(line.Text, line.Subject, l.labels.host(o.From), l.labels.host(o.To)), nil)
	if i, ok := w.at[cause]; ok {
		w.groups[i] = append(w.groups[i], line)
		return nil
	}
	if w.at == nil {
		w.at = map[string]int{}
	}
	w.at[cause], w.groups = len(w.groups), append(w.groups, []alike.Line{line})
	_, err := fmt.Fprintf(l.w, "%s: %s %s\n", line.Subject, l.paint.Warn("warning:"), line.Text)
	return err
}

// countWarnings names the subjects of the warnings that printWarning has held back, and forgets all.
func (l *Lines) countWarnings() error {
	groups := l.warnings.groups
	l.warnings = warnings{}
	for _, group := range groups {
		if len(group) == 1 {
			continue
		}
		if _, err := fmt.Fprintf(l.w, "%s: %s %s%s\n", group[0].Subject, l.paint.Warn("warning:"), group[0].Text,
			alike.Others(group, func(line alike.Line) string { return line.Subject })); err != nil {
			return err
		}
	}
	return nil
}
