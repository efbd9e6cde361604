package docs

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/operation"
)

// TestGeneratedSteps checks docs/contributing/operation-steps.md against the code.
func TestGeneratedSteps(t *testing.T) {
	var b strings.Builder
	common := commonSteps()
	b.WriteString("\n## Common steps\n\n")
	for _, name := range slices.Sorted(maps.Keys(common)) {
		fmt.Fprintf(&b, "- `%s`: %s\n", name, common[name])
	}
	for _, seq := range operation.Steps() {
		var order []string
		own := ""
		for _, s := range seq.Steps {
			order = append(order, "`"+s.Name+"`"+stepMarks(s))
			if s.Does != common[s.Name] {
				own += fmt.Sprintf("\n- `%s`: %s", s.Name, s.Does)
			}
		}
		name := strings.TrimSpace(string(seq.Kind) + " " + string(seq.Action))
		if seq.OntoReplica {
			name += " onto a replica"
		}
		if op := (state.Operation{Action: seq.Action, Kind: seq.Kind}); op.IsBackup() || op.IsRestore() {
			name = fmt.Sprintf("%s (stored as %s)", op.Variant().Name, name)
		}
		fmt.Fprintf(&b, "\n## %s\n\n%s\n", name, strings.TrimSpace(strings.Join(order, ", ")+".\n"+own))
	}
	checkGenerated(t, "docs/contributing/operation-steps.md", b.String())
}

// commonSteps returns the most frequent description of each step name, if several operations share it.
func commonSteps() map[string]string {
	type described struct{ name, does string }
	uses, common := map[described]int{}, map[string]string{}
	for _, seq := range operation.Steps() {
		for _, s := range seq.Steps {
			uses[described{s.Name, s.Does}]++
			if uses[described{s.Name, s.Does}] > max(1, uses[described{s.Name, common[s.Name]}]) {
				common[s.Name] = s.Does
			}
		}
	}
	return common
}

func stepMarks(s operation.Step) string {
	var marks []string
	if s.Undo != nil {
		marks = append(marks, "undone")
	}
	if s.Final {
		marks = append(marks, "final")
	} else if s.Committed {
		marks = append(marks, "committed")
	}
	if marks == nil {
		return ""
	}
	return " (" + strings.Join(marks, ", ") + ")"
}
