package docs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/cloudtest"
)

// TestEC2Guide does what docs/ec2.md says, with Debian's awscli.
func TestEC2Guide(t *testing.T) {
	t.Parallel()
	aws := cloudtest.Program(t, "aws", "awscli")
	text, err := os.ReadFile(root + "/docs/ec2.md")
	if err != nil {
		t.Fatal(err)
	}
	example, err := filepath.Abs(root + "/examples/stacks")
	if err != nil {
		t.Fatal(err)
	}
	port := freePorts(t, 1)[0]
	steps := session(t, strings.ReplaceAll(string(text), "8441", port))
	if len(steps) < 15 {
		t.Fatalf("the document has %d steps only: the pattern is broken", len(steps))
	}
	runSession(t, append([]step{
		{command: "cp -r '" + example + "'/. . && rm -rf record */.novaplan && sed -i s/8441/" + port + "/ server.hcl"},
		{command: "unset ${!AWS_*}; aws() { " + aws + ` "$@"; }`}, // The settings of whoever runs the test don't count.
	}, steps...))
}
