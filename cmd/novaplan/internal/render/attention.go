package render

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/alike"
)

// maxCauses is how many causes of one kind a status shows unless it is wide.
const maxCauses = 5

// attentionSection lists what needs attention. A few items of a kind each get their command; more are folded by cause.
func attentionSection(s *wire.Status, o Options) string {
	if len(s.Attention) == 0 {
		return ""
	}
	var b strings.Builder
	write := func(same []wire.Attention) {
		first, paint := same[0], o.Palette.Warn
		if first.Severity == wire.SeverityCritical {
			paint = o.Palette.Bad
		}
		fmt.Fprintf(&b, "  %s  %s: %s%s\n            To do: %s\n", paint(fmt.Sprintf("%-8s", first.Severity)),
			first.Subject, first.Problem, alike.Others(same, func(a wire.Attention) string { return a.Subject }),
			first.Remedy)
	}
	for _, items := range groupInOrder(s.Attention, func(a wire.Attention) string { return a.Severity + a.Kind }) {
		if o.Wide || len(items) <= maxCauses {
			for i := range items {
				write(items[i : i+1])
			}
			continue
		}
		causes, rest := alike.Group(items, func(a wire.Attention) alike.Key {
			return alike.Key{Same: a.Problem, Similar: alike.Blur(a.Problem, nil)}
		}), len(items)
		for _, same := range causes[:min(len(causes), maxCauses)] {
			write(same)
			rest -= len(same)
		}
		b.WriteString(textIf(rest > 0, fmt.Sprintf("  ... %d more of kind %s (-o wide)\n", rest, items[0].Kind)))
	}
	return "\n" + o.Palette.Bold("Needs attention:") + "\n" + b.String()
}
