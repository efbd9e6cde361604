// Package tooltest lets a test say that it needs a program, and builds novaplan for tests.
package tooltest

import (
	"os"
	"os/exec"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// HadGuests is logged by a failed test that ran emulated guests. The command gotest repeats only such tests.
const HadGuests = "this test ran emulated guests"

// Need ends the test unless all the programs are on the path.
func Need(t testing.TB, programs ...string) {
	t.Helper()
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			Missing(t, program, "install")
		}
	}
}

// Missing ends a test that lacks something which a target of the Makefile installs. The test fails if the Makefile
// runs it as root, and so could install that. Otherwise it is skipped.
func Missing(t testing.TB, what, target string) {
	t.Helper()
	if os.Getenv(tier.Env) != "" && os.Geteuid() == 0 {
		t.Fatalf("needs %s, which make %s should have installed", what, target)
	}
	t.Skipf("needs %s: sudo make %s", what, target)
}
