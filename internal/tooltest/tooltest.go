// Package tooltest lets a test say which programs it needs. Without them it is skipped, except in make test, which has
// installed them.
package tooltest

import (
	"os"
	"os/exec"
	"testing"
)

// Need ends the test unless all the programs are on the path.
func Need(t testing.TB, programs ...string) {
	t.Helper()
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			Missing(t, program, "install")
		}
	}
}

// Missing ends a test that lacks something which a target of the Makefile installs.
func Missing(t testing.TB, what, target string) {
	t.Helper()
	if os.Getenv("NOVAPLAN_TEST_ALL") != "" {
		t.Fatalf("needs %s, which make %s should have installed", what, target)
	}
	t.Skipf("needs %s: make %s", what, target)
}
