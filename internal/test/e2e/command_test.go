//go:build lab

package e2e

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/test/tooltest"
)

// binary is the program under test and its folder.
type binary struct{ dir, path string }

var build = sync.OnceValues(func() (binary, error) {
	dir, err := os.MkdirTemp("", "program-")
	if err != nil {
		return binary{}, err
	}
	shared, err := tooltest.Binary()
	if err != nil {
		return binary{}, err
	}
	// A copy, because another test run may replace the shared file during these long tests.
	b := binary{dir, filepath.Join(dir, "novaplan")}
	return b, exec.Command("cp", shared, b.path).Run()
})

func TestMain(m *testing.M) {
	dir, err := settle()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	_ = os.Setenv("NOVAPLAN_HOST_TIMEOUTS", "connect=15s,read=30s") // Tests kill and cut off hosts.
	code := m.Run()
	_ = os.RemoveAll(dir)
	os.Exit(code)
}

// hurry makes commands give up soon on a host that is silent.
func (f *fleet) hurry() { f.env = append(f.env, "NOVAPLAN_HOST_TIMEOUTS=connect=5s") }

// command prepares novaplan with arguments, in the fleet's folder.
func (f *fleet) command(args ...string) *exec.Cmd {
	f.t.Helper()
	b, err := build()
	if err != nil {
		f.t.Fatal(err)
	}
	line := append(append(f.via[:len(f.via):len(f.via)], cmp.Or(f.program, b.path)), args...)
	ctx, cancel := context.WithTimeout(f.t.Context(), cmp.Or(f.patience, patience))
	f.t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	cmd.Dir = f.dir
	cmd.Env = append(append(os.Environ(), f.env...), "XDG_CONFIG_HOME="+f.config,
		"XDG_CACHE_HOME="+filepath.Join(b.dir, "cache"))
	return cmd
}

// start starts a command that dies with the test process, even if that is killed before it can clean up. The kernel
// ties the parent-death signal to the starting thread, so that thread must live as long as the tests.
func start(cmd *exec.Cmd) error {
	cmd.SysProcAttr = cmp.Or(cmd.SysProcAttr, &syscall.SysProcAttr{})
	cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
	started := make(chan error)
	starter() <- func() { started <- cmd.Start() }
	return <-started
}

// starter returns a channel that runs functions on a thread that lives as long as the tests.
var starter = sync.OnceValue(func() chan<- func() {
	work := make(chan func())
	go func() {
		runtime.LockOSThread()
		for do := range work {
			do()
		}
	}()
	return work
})

// result is how a command ended.
type result struct {
	t              *testing.T
	command        string
	stdout, stderr string
	code           int
}

// run runs novaplan to its end.
func (f *fleet) run(args ...string) result {
	f.t.Helper()
	return f.begin(args...).wait()
}

// ok fails the test unless the command succeeded.
func (r result) ok() result {
	r.t.Helper()
	return r.exits(0)
}

// err returns what the command wrote as an error, or nil if it succeeded.
func (r result) err() error {
	if r.code == 0 {
		return nil
	}
	return fmt.Errorf("%s: exit code %d\n%s%s", r.command, r.code, r.stdout, r.stderr)
}

// exits fails the test unless the command ended with the exit code.
func (r result) exits(code int) result {
	r.t.Helper()
	if r.code != code {
		r.t.Fatalf("%s: exit code %d, want %d\n%s%s", r.command, r.code, code, r.stdout, r.stderr)
	}
	return r
}

// says fails the test unless the command wrote each of the texts.
func (r result) says(texts ...string) result {
	r.t.Helper()
	for _, text := range texts {
		if !strings.Contains(r.stdout+r.stderr, text) {
			r.t.Errorf("%s doesn't say %q:\n%s%s", r.command, text, r.stdout, r.stderr)
		}
	}
	return r
}

// process is a running novaplan.
type process struct {
	t      *testing.T
	args   []string
	cmd    *exec.Cmd
	stdin  io.WriteCloser
	out    *bufio.Reader
	lines  bytes.Buffer // standard output read so far
	stderr messages
}

// messages collects a process's standard error and lets other goroutines wait for text in it.
type messages struct {
	mu      sync.Mutex
	text    bytes.Buffer
	waiting map[string]chan struct{}
}

func (m *messages) Write(p []byte) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n, err := m.text.Write(p)
	m.tell()
	return n, err
}

func (m *messages) tell() {
	for text, heard := range m.waiting {
		if bytes.Contains(m.text.Bytes(), []byte(text)) {
			close(heard)
			delete(m.waiting, text)
		}
	}
}

func (m *messages) String() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.text.String()
}

// says waits until the process has written the text to standard error.
func (p *process) says(text string) {
	p.t.Helper()
	heard := make(chan struct{})
	p.stderr.mu.Lock()
	p.stderr.waiting = map[string]chan struct{}{text: heard}
	p.stderr.tell()
	p.stderr.mu.Unlock()
	select {
	case <-heard:
	case <-within(p.t).Done():
		p.t.Fatalf("%s never said %q:\n%s", p.cmd, text, p.stderr.String())
	}
}

// begin starts novaplan.
func (f *fleet) begin(args ...string) *process {
	f.t.Helper()
	p := &process{t: f.t, args: args, cmd: f.command(args...)}
	p.cmd.Stderr = &p.stderr
	stdin, err := p.cmd.StdinPipe()
	if err != nil {
		f.t.Fatal(err)
	}
	stdout, err := p.cmd.StdoutPipe()
	if err != nil {
		f.t.Fatal(err)
	}
	p.stdin, p.out = stdin, bufio.NewReader(stdout)
	if err := start(p.cmd); err != nil {
		f.t.Fatal(err)
	}
	return p
}

// line reads a line of standard output; false at its end.
func (p *process) line() (string, bool) {
	p.t.Helper()
	line, err := p.out.ReadString('\n')
	p.lines.WriteString(line)
	if err != nil && !errors.Is(err, io.EOF) {
		p.t.Fatalf("%s: %v", p.cmd, err)
	}
	return line, err == nil
}

// wait reads all that is still to come and returns how the command ended. A command killed by a signal has the
// exit code -1.
func (p *process) wait() result {
	p.t.Helper()
	for _, more := p.line(); more; {
		_, more = p.line()
	}
	if err := p.cmd.Wait(); err != nil && p.cmd.ProcessState == nil {
		p.t.Fatalf("%s: %v", p.cmd, err)
	}
	return result{
		t: p.t, command: "novaplan " + strings.Join(p.args, " "),
		stdout: p.lines.String(), stderr: p.stderr.String(), code: p.cmd.ProcessState.ExitCode(),
	}
}

// until reads the events of a -json command until one matches. It returns false if the command exits first.
func (p *process) until(wanted func(wire.Event) bool) bool {
	p.t.Helper()
	for {
		line, more := p.line()
		if !more {
			return false
		}
		var e wire.Event
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			p.t.Fatalf("%s: %v in %q", p.cmd, err, line)
		}
		if wanted(e) {
			return true
		}
	}
}

// signal sends the process a signal.
func (p *process) signal(s syscall.Signal) {
	p.t.Helper()
	if err := p.cmd.Process.Signal(s); err != nil {
		p.t.Fatalf("%s: signal %d: %v", p.cmd, s, err)
	}
}

// step matches the beginning of a step of an operation on an instance, "" for any.
func step(instance, name string) func(wire.Event) bool {
	return func(e wire.Event) bool {
		return e.Type == wire.EventProgress && e.Step == name && (instance == "" || e.Operation.Instance == instance)
	}
}
