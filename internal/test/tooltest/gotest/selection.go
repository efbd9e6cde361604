package main

import (
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// writeSelection writes a script for go test's -exec that starts each package's binary with its own -test.run and
// -test.skip, and returns its path. One pattern for all packages would be too long, and would match tests of the same
// name in other packages. The script also notes each package's processor time in dir, for costs.add.
func writeSelection(dir string, all []test, wanted []name, cases string, skipped []name) (string, error) {
	run, skip := byPackage(wanted), byPackage(skipped)
	var script strings.Builder
	for _, t := range all {
		if len(run[t.Package]) == 0 {
			continue
		}
		folder, err := filepath.Abs(t.folder.path)
		if err != nil {
			return "", err
		}
		pattern := patternOf(run[t.Package])
		if cases != "" {
			pattern += "/" + cases
		}
		fmt.Fprintf(&script, "[ . -ef %s ] && { \"$@\" -test.run=%s -test.skip=%s; code=$?; times >%s; exit $code; }\n",
			quote(folder), quote(pattern), quote(patternOf(skip[t.Package])), quote(timesFile(dir, t.Package)))
		delete(run, t.Package)
	}
	file := filepath.Join(dir, "selection")
	return file, os.WriteFile(file, []byte(script.String()), 0o600)
}

func byPackage(names []name) map[string][]string {
	tests := map[string][]string{}
	for _, n := range names {
		tests[n.Package] = append(tests[n.Package], n.Test)
	}
	return tests
}

// patternOf returns the pattern of go test that matches exactly these tests or subtests.
func patternOf(tests []string) string {
	children := map[string][]string{}
	for _, t := range tests {
		parent, child := path.Split(regexp.QuoteMeta(t))
		children[parent] = append(children[parent], child)
	}
	var patterns []string
	for _, parent := range slices.Sorted(maps.Keys(children)) {
		patterns = append(patterns,
			"^"+strings.ReplaceAll(parent, "/", "$/^")+"("+strings.Join(children[parent], "|")+")$")
	}
	return strings.Join(patterns, "|")
}

// quote makes a text one word of a shell script.
func quote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
