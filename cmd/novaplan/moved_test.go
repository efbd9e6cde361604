package main

import (
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
)

const movedSpec = `
host "a" { uri = "sim://a" }
flavor "small" {
  vcpus = 1
  ram   = "1GiB"
  disk  = "5GiB"
}
image "os" { source = "os.qcow2" }
instance "survivor" {
  flavor = flavor.small
  image  = image.os
}
`

// interrupter is a standard error that interrupts its command once that has written a text.
type interrupter struct {
	said      strings.Builder
	at        string
	interrupt func()
}

func (w *interrupter) Write(p []byte) (int, error) {
	if w.said.Write(p); strings.Contains(w.said.String(), w.at) {
		w.interrupt()
	}
	return len(p), nil
}

func TestEveryCommandSaysThatTheFleetMoved(t *testing.T) {
	const server = "https://alpha.example.org:8440"
	home, fleet := t.TempDir(), t.TempDir()
	for _, name := range []string{"HOME", "XDG_CACHE_HOME", "XDG_CONFIG_HOME"} {
		t.Setenv(name, home)
	}
	t.Chdir(fleet)
	self, err := os.FindProcess(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	novaplan := func(args ...string) (code int, stdout, stderr string) {
		var out strings.Builder
		errs := &interrupter{at: server, interrupt: func() {}}
		if args[0] == "watch" { // It would try again for ever.
			errs.interrupt = sync.OnceFunc(func() { _ = self.Signal(os.Interrupt) })
		}
		code = run(t.Context(), args, &cli.Context{In: strings.NewReader(""), Out: &out, Err: errs})
		return code, out.String(), errs.said.String()
	}
	if err := os.WriteFile("fleet.np.hcl", []byte(movedSpec), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{"apply -auto-approve", "operator move -out fleet.snapshot -to " + server} {
		if code, _, said := novaplan(strings.Fields(line)...); code != cli.ExitOK {
			t.Fatalf("%s: %s", line, said)
		}
	}
	check := func(args ...string) {
		_, stdout, stderr := novaplan(args...)
		if n := strings.Count(stderr, "moved to the servers at "+server); n == 0 || n > 1 && args[0] != "watch" {
			t.Errorf("%s doesn't name the servers once: %s", args, stderr)
		}
		if strings.Contains(stdout, "survivor") && args[0] != "graph" || strings.Contains(stdout, "No changes") {
			t.Errorf("%s shows the old record: %s", args, stdout)
		}
	}
	aboutNoFolder := []string{"version", "completion", "man", "openapi", "evaluate", "help", "server"}
	var visit func(cmd *cobra.Command)
	visit = func(cmd *cobra.Command) {
		args := strings.Fields(cmd.CommandPath())[1:]
		if len(args) > 0 && slices.Contains(aboutNoFolder, args[0]) {
			return
		}
		if len(args) > 0 {
			check(args...)
		}
		if strings.HasPrefix(cmd.Use, cmd.Name()+" ADDRESS") {
			check(append(args, "instance.survivor")...)
		}
		for _, sub := range cmd.Commands() {
			visit(sub)
		}
	}
	visit(newRoot(&cli.Context{}))
	check("backup", "list")
	check("status", "-json")
	t.Chdir(home)
	check("status", fleet)
	check("validate", fleet)
	if _, _, said := novaplan("validate", "-addr", "no.sock", fleet); strings.Contains(said, server) {
		t.Errorf("although a server is named: %s", said)
	}
}
