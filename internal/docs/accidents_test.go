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

// TestAccidents holds docs/accidents.md against the tests that it names: each is there, and says what it is about.
func TestAccidents(t *testing.T) {
	text, err := os.ReadFile(root + "/docs/accidents.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := 0
	for line := range strings.Lines(string(text)) {
		cells := strings.Split(strings.Trim(strings.TrimSpace(line), "|"), " | ")
		if !strings.HasPrefix(line, "| ") || len(cells) != 5 || strings.Contains(line, "what happened") {
			continue
		}
		rows++
		for _, cell := range cells[2:] {
			if !namesATest(t, cell) && !strings.HasPrefix(strings.TrimSpace(cell), "can't happen: ") {
				t.Errorf("%s: no test in %q", strings.TrimSpace(cells[0]), cell)
			}
		}
	}
	if rows < 12 {
		t.Errorf("%d rows only", rows)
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
