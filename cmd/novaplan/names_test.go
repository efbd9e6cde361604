package main

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// takesGuest has a command line for each argument or flag that takes a guest. The word is appended.
var takesGuest = map[string]string{
	"backup": "-auto-approve", "backup delete": "-auto-approve", "backup list": "", "backup verify": "",
	"backup hold": "", "backup release": "-auto-approve", "backup serve": "-disk none",
	"cancel": "", "confirm": "", "console": "-log -for 300ms", "events": "", "explain": "", "history": "",
	"inventory": "", "migrate": "", "reboot": "", "rebuild": "-auto-approve", "resolve": "",
	"restore": "-auto-approve", "revert": "-auto-approve", "snapshot": "", "start": "", "status": "-detailed-exitcode",
	"passwd": "", "ssh": "", "stop": "-auto-approve",
	"trash delete": "-confirm instance.web[0]", "undelete": "-auto-approve",

	"approve -fresh": "0badc0de",
	"apply -exclude": "-auto-approve", "apply -fresh": "-auto-approve", "apply -target": "-auto-approve",
	"destroy -exclude": "-auto-approve", "destroy -target": "-auto-approve", "inventory -name": "",
	"plan -exclude": "", "plan -fresh": "", "plan -target": "", "rollback -fresh": "1", "status -name": "",
	"restore -exclude": "-all -auto-approve",
}

func TestEveryCommandThatTakesAGuestIsListed(t *testing.T) {
	var visit func(cmd *cobra.Command)
	visit = func(cmd *cobra.Command) {
		var takers []string
		name := strings.TrimPrefix(cmd.CommandPath(), "novaplan ")
		if _, usage, _ := strings.Cut(cmd.Use, " "); strings.HasPrefix(strings.TrimPrefix(usage, "["), "ADDRESS") {
			takers = append(takers, name)
		}
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			isOfNetwork := slices.Contains([]string{"addr", "ip", "listen", "to"}, f.Name)
			if regexp.MustCompile("`(ADDRESS|PATTERN)`").MatchString(f.Usage) && !isOfNetwork && !f.Hidden {
				takers = append(takers, name+" -"+f.Name)
			}
		})
		for _, taker := range takers {
			if _, ok := takesGuest[taker]; !ok {
				t.Errorf("%s takes a guest: add it to takesGuest", taker)
			}
		}
		for _, sub := range cmd.Commands() {
			visit(sub)
		}
	}
	visit(newRoot(&cli.Context{}))
}

const namedFleet = `
host "a" { uri = "sim://a" }
host "b" { uri = "sim://b" }
flavor "s" {
  vcpus = 1
  ram   = "1GiB"
  disk  = "5GiB"
}
image "os" { source = "https://example.org/os.qcow2" }
backup {
  interval = "24h"
  folder   = "backups"
}
`

// runLine runs a command in this process, and returns its exit code and all that it printed.
func runLine(t *testing.T, line string) (int, string) {
	var out, errs strings.Builder
	code := run(t.Context(), strings.Fields(line), &cli.Context{In: strings.NewReader(""), Out: &out, Err: &errs})
	return code, out.String() + errs.String()
}

// setUpNamedFleet makes a fleet in the current folder whose guests were renamed in several ways, and returns the name
// of the domain of instance.web[0].
func setUpNamedFleet(t *testing.T) (domain string) {
	declare := func(more string, guests ...string) {
		text := namedFleet + more
		for _, guest := range guests {
			label, body, _ := strings.Cut(guest, " ")
			text += "instance \"" + label + "\" {\n flavor = flavor.s\n image = image.os\n" + body + "\n}\n"
		}
		if err := os.WriteFile("fleet.np.hcl", []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	must := func(line string) string {
		code, said := runLine(t, line)
		if code != cli.ExitOK {
			t.Fatalf("%s: %s", line, said)
		}
		return said
	}
	const web, front = "web count = 1", "web count = 1\n name = \"front-${count.index}\""
	declare("", web, "db", "next", `smtp name = "mail"`)
	must("apply -auto-approve")
	must("rebuild -auto-approve web-0")
	must("backup -auto-approve web-0")
	const moves = "moved {\n from = instance.db\n to = instance.retired\n}\n" +
		"moved {\n from = instance.next\n to = instance.db\n}\n"
	declare(moves, front, "retired", "db", `smtp name = "mail"`)
	must("apply -auto-approve")
	if said := must("inventory -o ssh"); !strings.Contains(said, "Host front-0") || strings.Contains(said, "Host next") {
		t.Errorf("the inventory doesn't have the names of the spec:\n%s", said)
	}
	declare("", front, `retired name = "mail"`, "db", `smtp name = "relay"`) // This is not applied.
	return regexp.MustCompile(`np-\w+-web-0`).FindString(must("status -json"))
}

// A word has the effect of its guest's address in every command, or is refused by every command.
func TestCommandsResolveWordsAlike(t *testing.T) {
	tier.Of(t, tier.All)
	home, fleet, saved := t.TempDir(), t.TempDir(), t.TempDir()
	for _, name := range []string{"HOME", "XDG_CACHE_HOME", "XDG_CONFIG_HOME"} {
		t.Setenv(name, home)
	}
	t.Chdir(fleet)
	if err := os.Mkdir("backups", 0o700); err != nil {
		t.Fatal(err)
	}
	domain := setUpNamedFleet(t)
	if err := os.CopyFS(saved, os.DirFS(".")); err != nil {
		t.Fatal(err)
	}
	refused := map[string]string{
		"db":      `2 guests are named db.*\n(  instance\.(db  db|retired  retired \(booted as db\))\n){2}`,
		"mail":    `2 guests are named mail.*\n(  instance\.(smtp|retired) .*\n){2}`,
		"frnot-0": `Did you mean instance\.web\[0\] `,
		"web[7]":  `Did you mean instance\.web\[0\] `,
	}
	for taker, flags := range takesGuest {
		t.Run(taker, func(t *testing.T) {
			command, flag, _ := strings.Cut(taker, " -")
			if flag != "" {
				flag = " -" + flag
			}
			line := command + " " + flags + flag + " "
			outcome := func(word string) (int, []string, string) {
				defer restoreFolder(t, saved)
				code, said := runLine(t, line+word)
				guests := regexp.MustCompile(`instance\.\w+(\[\d\])?`).FindAllString(said, -1)
				slices.Sort(guests)
				return code, slices.Compact(guests), said
			}
			wantCode, want, _ := outcome("instance.web[0]")
			for _, word := range []string{"web[0]", "front-0", "web-0", domain} {
				if code, guests, said := outcome(word); code != wantCode || !slices.Equal(guests, want) {
					t.Errorf("%s: exit code %d and %v, want %d and %v:\n%s", word, code, guests, wantCode, want, said)
				}
			}
			for word, message := range refused {
				if word == "mail" && (command == "rollback" || command == "approve") { // They read no files.
					continue
				}
				if code, said := runLine(t, line+word); code != cli.ExitFailure ||
					!regexp.MustCompile(message).MatchString(said) {
					t.Errorf("%s: exit code %d, want a refusal that matches %s:\n%s", word, code, message, said)
				}
			}
		})
	}
}

// restoreFolder makes the current folder a copy of another.
func restoreFolder(t *testing.T, saved string) {
	entries, err := os.ReadDir(".")
	for i := 0; err == nil && i < len(entries); i++ {
		err = os.RemoveAll(entries[i].Name())
	}
	if err == nil {
		err = os.CopyFS(".", os.DirFS(saved))
	}
	if err != nil {
		t.Fatal(err)
	}
}
