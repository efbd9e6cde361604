//go:build linux

package fenceagent

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// The real agent runs a stand-in for ssh, which notes its arguments.
func TestAPCOverSSHAsksForNoDroppedProtocol(t *testing.T) {
	tier.Of(t, tier.CI)
	need(t, "fence_apc")
	apc := with(hypervisor.Switch{Agent: "fence_apc"}, "ip=127.0.0.1", "username=a", "password=b", "plug=1", "ssh=true")
	path, input, err := new(Agents).prepare(t.Context(), apc)
	must(t, err)
	ssh := filepath.Join(t.TempDir(), "ssh")
	must(t, os.WriteFile(ssh, []byte("#!/bin/sh\necho \"$@\" >$0.args\n"), 0o700))
	agent := exec.CommandContext(t.Context(), path)
	agent.Stdin = strings.NewReader("action=status\nssh_path=" + ssh + "\n" + input)
	said, _ := agent.CombinedOutput() // No switch answers.
	if args, err := os.ReadFile(ssh + ".args"); err != nil || !strings.Contains(string(args), " -2") ||
		strings.Contains(string(args), "blowfish") {
		t.Errorf("ssh got %s (%v): %s", args, err, said)
	}
}
