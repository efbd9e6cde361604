package main

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
)

func printed(t *testing.T, args ...string) string {
	t.Helper()
	var out bytes.Buffer
	if code := run(t.Context(), args, &cli.Context{Out: &out, Err: &out}); code != cli.ExitOK {
		t.Fatalf("%v exits with %d:\n%s", args, code, &out)
	}
	return out.String()
}

// parseLine finds the command of a command line and parses its flags, as run does.
func parseLine(line string) (*cobra.Command, error) {
	root := quietRoot()
	args := cli.NormalizeFlags(root, strings.Fields(line))
	cmd, rest, err := root.Find(args)
	if err != nil {
		return nil, err
	}
	return cmd, cmd.ParseFlags(rest)
}

func TestIdleFlagsAreHiddenAndAccepted(t *testing.T) {
	for _, c := range []struct{ command, hidden, shown string }{
		{"confirm", "allow-partial", "addr stack input host-timeouts"},
		{"snapshot", "allow-partial", "all-disks"},
		{"snapshot delete", "allow-partial auto-approve input", "message"},
		{"backup", "allow-partial", "auto-approve"},
		{"backup scan", "allow-partial", "host"},
		{"destroy", "allow-partial", "purge"},
		{"apply", "", "allow-partial addr login stack input host-timeouts"},
		{"rollback", "", "allow-partial"},
		{"fmt", "addr=a login=a stack=a host-timeouts=read=1m input=false", "chdir no-color"},
		{"plan", "input=false", "addr stack host-timeouts"},
		{"init", "addr=a stack=a", "host-timeouts input"},
		{"token list", "stack=a host-timeouts=read=1m", "addr"},
		{"token create", "host-timeouts=read=1m", "addr stack"},
		{"tls ca create", "addr=a", "chdir"},
		{"tls cert revoke", "stack=a", "addr"},
	} {
		words := strings.Fields(c.command)
		help := printed(t, append(words, "-help")...)
		completed := printed(t, append(append([]string{cobra.ShellCompRequestCmd}, words...), "--")...)
		check := func(flag string, want bool) {
			name, _, _ := strings.Cut(flag, "=")
			listed := regexp.MustCompile(`(?m)^ *(-\w, )?--` + name + `\s`)
			if listed.MatchString(help) != want || listed.MatchString(completed) != want {
				t.Errorf("%s: want -%s shown: %v, in:\n%s\n%s", c.command, name, want, help, completed)
			}
		}
		for flag := range strings.FieldsSeq(c.shown) {
			check(flag, true)
		}
		for flag := range strings.FieldsSeq(c.hidden) {
			check(flag, false)
			if _, err := parseLine(c.command + " -" + flag); err != nil {
				t.Errorf("%s -%s: %v", c.command, flag, err)
			}
		}
	}
}

func TestHiddenGlobalFlagKeepsItsEffect(t *testing.T) {
	var out bytes.Buffer
	c := &cli.Context{Out: &out, Err: &out}
	if code := run(t.Context(), []string{"-addr", "a", "version", "-input=false"}, c); code != cli.ExitOK ||
		c.Addr != "a" || !c.NoInput {
		t.Errorf("exit code %d, address %q, NoInput %v:\n%s", code, c.Addr, c.NoInput, &out)
	}
}

func TestHelpNamesEveryCommandOnOneScreen(t *testing.T) {
	help, all := printed(t, "-help"), printed(t, "help", "-all")
	if printed(t) != help || printed(t, "help") != help {
		t.Error("novaplan, novaplan help and novaplan -help differ")
	}
	if n := strings.Count(help, "\n"); n > 45 {
		t.Errorf("the help has %d lines", n)
	}
	_, daily, _ := strings.Cut(help, "Daily commands:")
	daily, more, _ := strings.Cut(daily, "More commands:")
	more, _, _ = strings.Cut(more, "\n\n")
	named := strings.Fields(strings.ReplaceAll(more, ",", ""))
	for _, name := range dailyCommands {
		if !strings.Contains(daily, "\n  "+name+" ") {
			t.Errorf("%s is not among the daily commands", name)
		}
	}
	for _, cmd := range quietRoot().Commands() {
		name := cmd.Name()
		if want := !cmd.Hidden && !slices.Contains(dailyCommands, name); slices.Contains(named, name) != want {
			t.Errorf("want %s among the further commands: %v", name, want)
		}
		if strings.Contains(all, "\n  "+name+" ") == cmd.Hidden {
			t.Errorf("want %s in help -all: %v", name, !cmd.Hidden)
		}
	}
}

func TestHelpHasNoFooterForOlderScripts(t *testing.T) {
	for command, older := range map[string]string{"confirm": "allow-partial", "token": "revoke "} {
		if help := printed(t, command, "-help"); strings.Contains(help, older) {
			t.Errorf("the help of %s has %q:\n%s", command, older, help)
		}
	}
}
