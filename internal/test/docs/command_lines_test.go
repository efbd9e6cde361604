package docs

import (
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

var (
	// quoted matches an argument in quotes, unless a command is substituted in it.
	quoted = regexp.MustCompile(`'[^']*'|"(?:[^"$]|\$[^("])*"`)
	// invocation matches novaplan where a shell expects a command, and captures its arguments.
	invocation = regexp.MustCompile(
		`(?:^|[|;&(!]|\b(?:do|then|if|until|while|exec|sudo|time) |\b[A-Z_]+=\S* ) *(?:bin/)?novaplan +([^|;&)<>#\n]*)`)
	usageLine = regexp.MustCompile(`Usage:\n +novaplan((?: [a-z][a-z0-9-]*)*)(.*)`)
)

// TestCommandExamples checks that the novaplan commands in the manual's shell examples exist, with their flags.
func TestCommandExamples(t *testing.T) {
	tier.Of(t, tier.CI)
	t.Parallel()
	checked := map[string]bool{}
	for _, page := range manual(t) {
		for _, e := range examplesOf(page, textOf(t, page), "sh", "bash", "console") {
			for _, arguments := range commandsIn(e) {
				if checked[arguments] {
					continue
				}
				checked[arguments] = true
				if err := checkCommand(arguments); err != nil {
					t.Errorf("%s: novaplan %s: %v", e.at, arguments, err)
				}
			}
		}
	}
	if len(checked) < 50 {
		t.Errorf("found only %d commands: a pattern is broken", len(checked))
	}
}

func TestWrongCommandExamplesAreFound(t *testing.T) {
	t.Parallel()
	for _, line := range []string{
		"novaplan resume web", "novaplan stop -now web", "novaplan operator raft peers", "novaplan plan -out",
		`until A=b novaplan status 'a|b' -stat running; do :; done`, `echo "$(novaplan token make)"`,
	} {
		if found := commandsIn(example{text: line}); len(found) != 1 || checkCommand(found[0]) == nil {
			t.Errorf("%s passes as %q", line, found)
		}
	}
}

// commandsIn returns the arguments of each novaplan command of an example.
func commandsIn(e example) (found []string) {
	for line := range strings.Lines(strings.ReplaceAll(e.text, "\\\n", " ")) {
		line, prompted := strings.CutPrefix(strings.TrimSpace(line), "$ ")
		if e.language == "console" && !prompted {
			continue
		}
		line, _, _ = strings.Cut(" "+quoted.ReplaceAllString(line, "1"), " #")
		for _, m := range invocation.FindAllStringSubmatch(line, -1) {
			found = append(found, strings.TrimSuffix(strings.TrimSpace(m[1]), " 2"))
		}
	}
	return found
}

// checkCommand has novaplan parse the arguments. Because it is asked for help first, it does nothing else.
func checkCommand(arguments string) error {
	words := strings.Fields(arguments)
	out, err := exec.Command(novaplan, append([]string{"--help=true"}, words...)...).CombinedOutput()
	usage := usageLine.FindStringSubmatch(string(out))
	if err != nil || usage == nil {
		return fmt.Errorf("%s", out)
	}
	command := strings.Fields(usage[1])
	takesOperands := len(command) > 0 && strings.ToLower(usage[2]) != usage[2]
	if rest := words[min(len(command), len(words)):]; !takesOperands && len(rest) > 0 && rest[0][0] != '-' &&
		slices.Equal(command, words[:len(command)]) && !slices.Contains(command, "help") {
		return fmt.Errorf("there is no command %s", rest[0])
	}
	return nil
}
