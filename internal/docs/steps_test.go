package docs

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/reconcile/operation"
)

var update = flag.Bool("update", false, "regenerate the tables in docs/steps.md")

const stepsBegin = "<!-- What follows is written by: go test ./internal/docs -run OperationSteps -update -->\n"

// TestOperationSteps checks the tables in docs/steps.md against the code.
func TestOperationSteps(t *testing.T) {
	const path = "../../docs/steps.md"
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	before, have, found := strings.Cut(string(text), stepsBegin)
	if !found {
		t.Fatalf("%s has no line %s", path, stepsBegin)
	}
	want := stepTables()
	if *update {
		if err := os.WriteFile(path, []byte(before+stepsBegin+want), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if diff := cmp.Diff(have, want); diff != "" {
		t.Errorf("the steps have changed, see the line above them (-doc +code):\n%s", diff)
	}
}

func stepTables() string {
	var b strings.Builder
	for _, seq := range operation.Steps() {
		fmt.Fprintf(&b, "\n## %s\n\n| step | action | undone | committed |\n|---|---|---|---|\n",
			strings.TrimSpace(string(seq.Kind)+" "+string(seq.Action)))
		for _, s := range seq.Steps {
			fmt.Fprintf(&b, "| %s | %s | %s | %s |\n", s.Name, s.Does, mark(s.Undo != nil, "yes"), commitment(s))
		}
	}
	return b.String()
}

func commitment(s operation.Step) string {
	if s.Final {
		return "yes, final"
	}
	return mark(s.Committed, "yes")
}

func mark(is bool, word string) string {
	if is {
		return word
	}
	return ""
}
