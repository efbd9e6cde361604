package docs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/cloudtest"
)

// TestOpenStackGuide does what docs/openstack.md says, in a copy of examples/stacks.
func TestOpenStackGuide(t *testing.T) {
	t.Parallel()
	cloudtest.Program(t, "openstack", "python3-openstackclient")
	text, err := os.ReadFile(root + "/docs/openstack.md")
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
	prepare := "cp -r '" + example + "'/. . && rm -rf record */.novaplan && sed -i s/8441/" + port + "/ server.hcl"
	runSession(t, append([]step{{command: prepare}, {command: "PATH=${PATH%%:*}:/usr/bin:/bin"}}, steps...))
}
