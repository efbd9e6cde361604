//go:build lab

package e2e

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// TestOperationExamples runs the most demanding example in examples/operations on real hosts: a host dies and comes
// back.
func TestOperationExamples(t *testing.T) {
	t.Parallel()
	b, err := build()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience) // it waits for guests several times
	defer cancel()
	cmd := exec.CommandContext(ctx, "../../examples/operations/evacuate", "-lab")
	cmd.Env = append(os.Environ(), "NOVAPLAN="+b.path, "TMPDIR="+t.TempDir())
	out, err := cmd.CombinedOutput()
	for _, proof := range []string{"instance.web: evacuate kvm1 -> kvm2 done", "\n$ novaplan plan\nNo changes."} {
		if err != nil || !strings.Contains(string(out), proof) {
			t.Fatalf("%v, want %q in:\n%s", err, proof, out)
		}
	}
}
