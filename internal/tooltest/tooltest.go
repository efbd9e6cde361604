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
			Missing(t, program)
		}
	}
}

// Missing ends a test that lacks something.
func Missing(t testing.TB, what string) {
	t.Helper()
	if os.Getenv("NOVAPLAN_TEST_ALL") != "" {
		t.Fatalf("needs %s, which make install should have installed", what)
	}
	t.Skipf("needs %s: make install", what)
}
