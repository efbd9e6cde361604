package docs

import (
	"flag"
	"os"
	"path"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var update = flag.Bool("update", false, "rewrite the generated parts of pages")

const regenerate = "go test ./internal/test/docs -run Generated -update"

// checkGenerated compares the generated end of a page with want, or rewrites it under -update.
func checkGenerated(t *testing.T, page, want string) {
	t.Helper()
	const marker = "<!-- What follows is written by: " + regenerate + " -->\n"
	before, have, found := strings.Cut(textOf(t, page), marker)
	if !found {
		t.Fatalf("%s has no line %s", page, marker)
	}
	if *update {
		if err := os.WriteFile(path.Join(root, page), []byte(before+marker+want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if diff := cmp.Diff(have, want); diff != "" {
		t.Errorf("%s is outdated; run %s (-page +code):\n%s", page, regenerate, diff)
	}
}
