package docs

import (
	"fmt"
	"maps"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// listedCommand matches a subcommand and the beginning of its summary in a help text.
	listedCommand = regexp.MustCompile(`(?m)^  ([a-z][a-z0-9-]*) +[A-Z]`)
	// commonHelp matches the parts of a subcommand's help that the help of novaplan itself has too.
	commonHelp = regexp.MustCompile(`\n +-h, --help .*|(?s)\n\nGlobal Flags:.*`)
	// describedFlag matches a flag of a help text with all lines of its description.
	describedFlag = regexp.MustCompile(`(?m)^ {2,6}(?:-\w, )?(--[a-z-]+).*\n(?: {10,}.*\n)*`)
	// flagAndMeaning divides such a match, once it is one line.
	flagAndMeaning = regexp.MustCompile(`^((?:-\w, )?--\S+(?: [A-Z=]+\b)?) (.*)`)
)

// TestGeneratedCommands checks docs/reference/commands.md against the help of every command.
func TestGeneratedCommands(t *testing.T) {
	t.Parallel()
	reference := commandSections(t)
	if !strings.Contains(reference, "# operator raft list\n") {
		t.Fatal("nested commands are missing: the pattern is broken")
	}
	checkGenerated(t, "docs/reference/commands.md", withCommonFlagsApart(reference))
}

// withCommonFlagsApart describes only once the flags that many commands have with the same words, and names them there.
func withCommonFlagsApart(reference string) string {
	const many = 8
	words := func(flag string) string { return strings.Join(strings.Fields(flag), " ") }
	counts, common := map[string]int{}, map[string]string{} // common has the most frequent description of each name
	for _, m := range describedFlag.FindAllStringSubmatch(reference, -1) {
		text := words(m[0])
		counts[text]++
		if counts[text] >= many && counts[text] > counts[common[m[1]]] {
			common[m[1]] = text
		}
	}
	sections := strings.SplitAfter(reference, "\n```\n")
	for i, section := range sections {
		var names []string
		section = describedFlag.ReplaceAllStringFunc(section, func(flag string) string {
			if name := describedFlag.FindStringSubmatch(flag)[1]; common[name] == words(flag) {
				names = append(names, name)
				return ""
			}
			return flag
		})
		if len(names) > 0 {
			section = strings.Replace(section, "\n\nFlags:\n```", "\n```", 1)
			sections[i] = section + "\n[Common flags](#common-flags): `" + strings.Join(names, "`, `") + "`.\n"
		}
	}
	list := "\n## Common flags\n\n"
	for _, name := range slices.Sorted(maps.Keys(common)) {
		m := flagAndMeaning.FindStringSubmatch(common[name])
		list += fmt.Sprintf("- `%s`: %s\n", m[1], m[2])
	}
	return strings.Join(sections, "") + list
}

// commandSections returns a section with the help of a command, and one for each command below it.
func commandSections(t *testing.T, command ...string) string {
	args := append(command, "--help")
	if len(command) == 0 {
		args = []string{"help", "-all"} // The short help only names most commands.
	}
	out, err := exec.Command(novaplan, args...).Output()
	if err != nil {
		t.Fatalf("help of %v: %v", command, err)
	}
	title, help := "## novaplan", string(out)
	if len(command) > 0 {
		title = strings.Repeat("#", len(command)+1) + " " + strings.Join(command, " ")
		help = strings.TrimSuffix(commonHelp.ReplaceAllString(help, ""), "Flags:")
	}
	sections := fmt.Sprintf("\n%s\n\n```text\n%s\n```\n", title, strings.TrimSpace(help))
	_, usage, _ := strings.Cut(help, "\nUsage:")
	for _, listed := range listedCommand.FindAllStringSubmatch(usage, -1) {
		if listed[1] != "help" {
			sections += commandSections(t, append(command, listed[1])...)
		}
	}
	return sections
}
