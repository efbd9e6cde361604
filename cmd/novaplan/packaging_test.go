package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
)

// TestTheServiceLeavesRemovedMembers checks that the packaged service doesn't restart after a removed member's exit
// code.
func TestTheServiceLeavesRemovedMembers(t *testing.T) {
	unit, err := os.ReadFile("../../packaging/novaplan.service")
	if err != nil {
		t.Fatal(err)
	}
	if want := fmt.Sprintf("\nRestartPreventExitStatus=%d\n", cli.ExitRemoved); !strings.Contains(string(unit), want) {
		t.Errorf("the service lacks %q", want)
	}
}

// TestPackagedConfiguration checks the Debian package's configuration, both as shipped and with all its suggested
// settings enabled.
func TestPackagedConfiguration(t *testing.T) {
	const file = "../../packaging/server.hcl"
	c, _, diags := config.Read(file)
	if len(diags) > 0 || c.DataDir != "/var/lib/novaplan" || c.Address != config.DefaultAddress || c.Expect != 1 {
		t.Errorf("as it comes: %s, %v", c.Summary(), diags)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for _, line := range []string{
		"tls ca create -dir " + dir, "tls cert create -server alpha -ip 10.0.0.1 -dir " + dir,
	} {
		if code := run(t.Context(), strings.Fields(line),
			&cli.Context{In: &bytes.Buffer{}, Out: &bytes.Buffer{}, Err: &bytes.Buffer{}}); code != 0 {
			t.Fatalf("novaplan %s: exit %d", line, code)
		}
	}
	t.Setenv("CREDENTIALS_DIRECTORY", "/run/credentials")
	suggested := regexp.MustCompile(`(?m)^# ((?:\w+ +=|tls|archive|notify|  \w+ +[={]|\}).*)$`).
		ReplaceAllString(string(text), "$1")
	path := filepath.Join(dir, "server.hcl")
	if err := os.WriteFile(path, []byte(strings.ReplaceAll(suggested, "/etc/novaplan/fleet", dir)), 0o600); err != nil {
		t.Fatal(err)
	}
	c, _, diags = config.Read(path)
	if len(diags) > 0 || c.Name != "alpha" || c.Expect != 3 || c.SecretsKey != "/run/credentials/novaplan_secrets.key" {
		t.Errorf("with all that it suggests: %s, %v\n%s", c.Summary(), diags, suggested)
	}
}
