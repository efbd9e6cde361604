package docs

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	scriptPart = regexp.MustCompile("`([a-z_]+)` \"([^\"]+)\"")
	goTest     = regexp.MustCompile("`(Test[A-Za-z0-9]+)`")
)

// TestAccidents checks that every accident in docs/reference/promises.md has a row in the test matrix, and that the tests
// named there exist.
func TestAccidents(t *testing.T) {
	matrix := textOf(t, "cmd/novaplan/testdata/accidents.md")
	_, documented, _ := strings.Cut(textOf(t, "docs/reference/promises.md"), "| accident | result |")
	documented, _, _ = strings.Cut(documented, "\n\n")
	rows := 0
	for line := range strings.Lines(matrix) {
		cells := strings.Split(strings.Trim(strings.TrimSpace(line), "|"), " | ")
		if !strings.HasPrefix(line, "| ") || len(cells) != 4 || strings.HasPrefix(line, "| accident |") {
			continue
		}
		rows++
		if !strings.Contains(documented, cells[0]) {
			t.Errorf("docs/reference/promises.md lacks the accident %q", cells[0])
		}
		for _, cell := range cells[1:] {
			if !namesATest(t, cell) && !strings.HasPrefix(strings.TrimSpace(cell), "can't happen: ") {
				t.Errorf("%s: no test in %q", strings.TrimSpace(cells[0]), cell)
			}
		}
	}
	if want := strings.Count(documented, "\n| "); rows < 12 || rows != want {
		t.Errorf("the matrix has %d rows, docs/reference/promises.md has %d", rows, want)
	}
}

// namesATest follows the tests that a cell names, and reports whether there are any.
func namesATest(t *testing.T, cell string) bool {
	t.Helper()
	parts, tests := scriptPart.FindAllStringSubmatch(cell, -1), goTest.FindAllStringSubmatch(cell, -1)
	for _, part := range parts {
		script, err := os.ReadFile(filepath.Join(root, "cmd/novaplan/testdata/script", part[1]+".txtar"))
		if err != nil {
			t.Error(err)
		} else if !strings.Contains(string(script), "\n# "+part[2]) &&
			!strings.HasPrefix(string(script), "# "+part[2]) {
			t.Errorf("the script %s has no part that begins with %q", part[1], part[2])
		}
	}
	for _, name := range tests {
		if !isTest(t, name[1]) {
			t.Errorf("no test is called %s", name[1])
		}
	}
	return len(parts)+len(tests) > 0
}

// isTest reports whether any package has a test of that name.
func isTest(t *testing.T, name string) bool {
	t.Helper()
	found := false
	err := filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path)
		if found = err == nil && strings.Contains(string(text), "func "+name+"("); found {
			return fs.SkipAll
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}
