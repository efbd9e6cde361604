package docs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestStacksGuide does what docs/stacks.md says, in a copy of examples/stacks.
func TestStacksGuide(t *testing.T) {
	text, err := os.ReadFile(root + "/docs/stacks.md")
	if err != nil {
		t.Fatal(err)
	}
	example, err := filepath.Abs(root + "/examples/stacks")
	if err != nil {
		t.Fatal(err)
	}
	port := freePorts(t, 1)[0]
	steps := session(t, strings.ReplaceAll(string(text), "8441", port))
	if len(steps) < 20 {
		t.Fatalf("the document has %d steps only: the pattern is broken", len(steps))
	}
	prepare := "cp -r '" + example + "'/. . && rm -rf record */.novaplan && sed -i s/8441/" + port + "/ server.hcl"
	runSession(t, append([]step{{command: prepare}, {command: "novaplan fmt -check -recursive"}}, steps...))
}
