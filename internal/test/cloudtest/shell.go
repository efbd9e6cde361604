package cloudtest

import (
	"cmp"
	_ "embed"
	"encoding/json"
	"os"
	"strings"
	"testing"
)

//go:embed testdata/openstack.py
var shellScript string

// Shell runs the commands of Debian's `openstack` in one process, one after another. It is for one test.
type Shell struct {
	t        testing.TB
	commands *json.Encoder
	results  *json.Decoder
}

// Result is how a command of a Shell ended.
type Result struct {
	Status   int
	Out, Err string
}

// Shell starts a client that is logged in as the user, and ends with the test.
func (u *User) Shell(t testing.TB) *Shell {
	t.Helper()
	cmd := u.OpenStack(t)
	cmd.Path = Program(t, "python3", "python3")
	cmd.Args, cmd.Stderr = []string{cmd.Path, "-c", shellScript}, os.Stderr
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := cmp.Or(inErr, outErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	return &Shell{t: t, commands: json.NewEncoder(in), results: json.NewDecoder(out)}
}

// Try runs a command. line is split at spaces, and further arguments are passed as they are.
func (s *Shell) Try(line string, args ...string) (r Result) {
	s.t.Helper()
	if err := cmp.Or(s.commands.Encode(append(strings.Fields(line), args...)), s.results.Decode(&r)); err != nil {
		s.t.Fatalf("openstack %s: %v", line, err)
	}
	return r
}

// Run is Try for a command that must succeed. It returns the output without the space around it.
func (s *Shell) Run(line string, args ...string) string {
	s.t.Helper()
	r := s.Try(line, args...)
	if r.Status != 0 {
		s.t.Fatalf("openstack %s %q: status %d\n%s%s", line, args, r.Status, r.Out, r.Err)
	}
	return strings.TrimSpace(r.Out)
}

// Expect is Run for a command whose output must contain a text.
func (s *Shell) Expect(want, line string, args ...string) {
	s.t.Helper()
	if out := s.Run(line, args...); !strings.Contains(out, want) {
		s.t.Errorf("openstack %s %q: want %q in\n%s", line, args, want, out)
	}
}

// Fail is Try for a command that must fail with a message that contains a text.
func (s *Shell) Fail(want, line string, args ...string) {
	s.t.Helper()
	if r := s.Try(line, args...); r.Status == 0 || !strings.Contains(r.Err, want) {
		s.t.Errorf("openstack %s %q: status %d, want a failure with %q\n%s%s", line, args, r.Status, want, r.Out, r.Err)
	}
}
