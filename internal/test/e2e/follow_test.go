//go:build lab

package e2e

import (
	"io"
	"strings"

	"github.com/novaplan/novaplan/internal/test/advicetest"
)

// follow runs the first command that r advised and that matches pattern, and confirms its questions.
func (f *fleet) follow(r result, pattern string) result {
	f.t.Helper()
	args, err := advicetest.Command(r.stderr+r.stdout, pattern)
	if err != nil {
		f.t.Fatalf("%s: %v", r.command, err)
	}
	cmd := f.command(args...)
	stdin, err := cmd.StdinPipe()
	if err != nil {
		f.t.Fatal(err)
	}
	var stdout, stderr strings.Builder
	cmd.Stdout, cmd.Stderr = &stdout, io.MultiWriter(&stderr, &advicetest.Confirmer{Stdin: stdin})
	if err := start(cmd); err != nil {
		f.t.Fatal(err)
	}
	if err := cmd.Wait(); cmd.ProcessState == nil {
		f.t.Fatalf("%s: %v", cmd, err)
	}
	return result{
		t: f.t, command: "novaplan " + strings.Join(args, " "),
		stdout: stdout.String(), stderr: stderr.String(), code: cmd.ProcessState.ExitCode(),
	}
}
