package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/rogpeppe/go-internal/txtar"

	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// correctedScripts has the scripts of the previous release that relied on a result which was wrong, or on something
// that its manual doesn't show, each with that reason.
var correctedScripts = map[string]string{
	"spellings":   "it tests spellings that the manual doesn't show",
	"boot_volume": "it expects a snapshot of only the root disk; the changelog has the new default",
}

// hiddenFlag matches such a spelling in the other scripts, like backup -list for backup list.
var hiddenFlag = regexp.MustCompile(`novaplan (backup|snapshot)( [^\n|]*?)? -(list|verify|scan|discard)\b`)

func useSubcommands(script []byte) []byte {
	script = hiddenFlag.ReplaceAll(script, []byte("novaplan $1 $3$2"))
	return regexp.MustCompile(`(novaplan \w+) discard\b`).ReplaceAll(script, []byte("$1 delete"))
}

// TestScriptsOfThePreviousRelease stands in for the programs that people have written against that release. Exit codes,
// files and JSON must be as they were, and prose may change. Scripts in real time are left out, because they wait for
// prose.
func TestScriptsOfThePreviousRelease(t *testing.T) {
	tier.Of(t, tier.All)
	tree := t.TempDir()
	unpack := exec.Command("sh", "-ec", `git -C ../.. archive -o "$0/tar" "$1" cmd/novaplan/testdata examples
		tar -xf "$0/tar" -C "$0"`, tree, tooltest.PreviousRelease)
	if out, err := unpack.CombinedOutput(); err != nil {
		t.Fatalf("unpack the release, which needs the whole git history: %v\n%s", err, out)
	}
	t.Chdir(filepath.Join(tree, "cmd", "novaplan"))
	var files []string
	for _, file := range scripts(t) {
		if takesRealTime(t, file) || correctedScripts[strings.TrimSuffix(filepath.Base(file), ".txtar")] != "" {
			continue
		}
		script, err := txtar.ParseFile(file)
		if err == nil {
			script.Comment = dropChecksOfProse(useSubcommands(script.Comment))
			err = os.WriteFile(file, txtar.Format(script), 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	testscript.Run(t, scriptParams(files...))
}

var (
	conditions   = regexp.MustCompile(`^(\[\S+\] |! )*`)
	printsData   = regexp.MustCompile(` -(json|o json|raw)\b`)
	checksOutput = regexp.MustCompile(`^(?:cmp(?:env)? .*\b)?(stdout|stderr|told)\b`)
)

// dropChecksOfProse blanks the lines that check what a command has printed for people.
func dropChecksOfProse(script []byte) []byte {
	lines, isData := strings.Split(string(script), "\n"), false
	for i, line := range lines {
		command := conditions.ReplaceAllString(line, "")
		if strings.HasPrefix(command, "exec ") {
			isData = printsData.MatchString(command)
		} else if check := checksOutput.FindStringSubmatch(command); check != nil && (!isData || check[1] == "stderr") {
			lines[i] = ""
		}
	}
	return []byte(strings.Join(lines, "\n"))
}
