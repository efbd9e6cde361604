package render

import (
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// codeRecordedStop is the code of the warning about a guest that a recorded stop keeps off.
const codeRecordedStop = "recorded-stop"

// recordedStops lists the guests that stay off whatever is merged. The other warnings are folded away.
func (m *markdown) recordedStops(p *wire.Plan) {
	var lines strings.Builder
	for _, w := range p.Warnings {
		if w.Code == codeRecordedStop {
			lines.WriteString(w.Summary + "\n")
		}
	}
	if lines.Len() > 0 {
		m.paragraph("**Kept off until somebody starts them:**")
		m.code("text", lines.String(), highlightRoom)
	}
}
