//go:build lab

package e2e

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestOperationExamples runs the most demanding example in examples/operations on real hosts: a host dies and comes
// back.
func TestOperationExamples(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	out, err := runExample(t, nil, "evacuate")
	for _, proof := range []string{"instance.web: evacuate kvm1 -> kvm2 done", "\n$ novaplan plan\nNo changes."} {
		if err != nil || !strings.Contains(out, proof) {
			t.Fatalf("%v, want %q in:\n%s", err, proof, out)
		}
	}
}

// runExample runs a script of examples/operations on real hosts, and returns its output.
func runExample(t *testing.T, env []string, name string, options ...string) (string, error) {
	b, err := build()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*patience) // it waits for guests several times
	defer cancel()
	cmd := exec.CommandContext(ctx, "../../../examples/operations/"+name, append(options, "-lab")...)
	cmd.Env = slices.Concat(os.Environ(), env, []string{"NOVAPLAN=" + b.path, "TMPDIR=" + t.TempDir()})
	// A command that outlived the script would outlive its lab too, and dial the lab's addresses by the default route.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	var out strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &out
	if err = start(cmd); err == nil {
		err = cmd.Wait()
	}
	return out.String(), err
}
