package main

import (
	"cmp"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
)

var inBraces = regexp.MustCompile(`\{([^}]*)\}`)

func TestEquivalentsParse(t *testing.T) {
	seen := map[string]bool{}
	for _, e := range equivalents {
		advised := inBraces.FindAllStringSubmatch(e.answer, -1)
		if len(advised) == 0 {
			t.Errorf("the answer to %s names no command", e.typed)
		}
		for _, m := range advised {
			cmd, err := parseLine(m[1])
			if err = cmp.Or(err, cmd.ValidateArgs(cmd.Flags().Args())); err != nil || !cmd.HasParent() {
				t.Errorf("novaplan %s doesn't parse: %v", m[1], err)
			}
		}
		for typed := range strings.SplitSeq(e.typed, ", ") {
			if seen[typed] {
				t.Errorf("%s has two answers", typed)
			}
			seen[typed] = true
		}
	}
}

// TestOtherToolsWordsRunOnlyStatus also shows that no entry is hidden by a command of novaplan, or hides one.
func TestOtherToolsWordsRunOnlyStatus(t *testing.T) {
	root := quietRoot()
	for _, e := range equivalents {
		for typed := range strings.SplitSeq(e.typed, ", ") {
			words := strings.Fields(typed)
			cmd, rest, _ := root.Find(words)
			args, err := translate(root, cli.NormalizeFlags(root, append(words, "web", "-force")))
			switch {
			case len(rest) == 0 && typed != "destroy":
				t.Errorf("%s is a command of novaplan", typed)
			case slices.Contains([]string{"snapshot", "backup", "destroy"}, cmd.Name()): // A script tests these.
			case e.answer == listing:
				if want := []string{"status", "web", "--force"}; !slices.Equal(args, want) {
					t.Errorf("%s becomes %q (%v), want %q", typed, args, err, want)
				}
			case err == nil || !strings.Contains(err.Error(), spellOut(e.answer)):
				t.Errorf("%s becomes %q, with the error %v", typed, args, err)
			}
		}
	}
	for _, own := range []string{"reboot list", "server -config create", "server token list", "-chdir list plan"} {
		want := cli.NormalizeFlags(root, strings.Fields(own))
		if args, err := translate(root, want); !slices.Equal(args, want) {
			t.Errorf("%s becomes %q, with the error %v", own, args, err)
		}
	}
}

// TestOtherToolsPage holds the page against the table. Each command in a first column is novaplan's too, or has an
// answer there, and the second column names one of the commands in that answer.
func TestOtherToolsPage(t *testing.T) {
	page, err := os.ReadFile("../../docs/start/other-tools.md")
	if err != nil {
		t.Fatal(err)
	}
	foreign := regexp.MustCompile("`(?:terraform|qm|incus|virsh|openstack) ([^`]*)`")
	root, checked := quietRoot(), 0
	for line := range strings.Lines(string(page)) {
		theirs, ours, isRow := strings.Cut(line, " | ")
		for _, m := range foreign.FindAllStringSubmatch(theirs, -1) {
			words := strings.Fields(m[1])
			answer, length := findEquivalent(words)
			cmd, _, _ := root.Find(words)
			if !isRow || length == 0 && cmd != root && cmd.Name() != "server" || m[1] == "destroy" {
				continue
			}
			checked++
			if !slices.ContainsFunc(inBraces.FindAllStringSubmatch(answer, -1), func(advised []string) bool {
				name := strings.Fields(advised[1])[0] // The page leaves out the two commands that go with any edit.
				return name == "apply" || name == "schema" || strings.Contains(ours, "novaplan "+name)
			}) {
				t.Errorf("the page answers %s with %sbut novaplan with %q", m[0], ours, answer)
			}
		}
	}
	if checked < 60 {
		t.Errorf("found only %d commands: the pattern is broken", checked)
	}
}
