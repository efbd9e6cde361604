package main

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
)

func TestNoPanicReachesAUser(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	var out strings.Builder
	c := &cli.Context{In: strings.NewReader(""), Out: panics{}, Err: &out}
	if code := run(t.Context(), []string{"version"}, c); code != cli.ExitFailure ||
		!strings.Contains(out.String(), "this is a bug of novaplan") {
		t.Errorf("exit code %d, said %q", code, out.String())
	}
}

type panics struct{}

func (panics) Write([]byte) (int, error) { panic("told to") }
