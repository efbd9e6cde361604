package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
)

// window is a pseudo-terminal with novaplan running in it.
type window struct {
	t      *testing.T
	cmd    *exec.Cmd
	master *os.File
	ended  chan error

	mu   sync.Mutex
	text bytes.Buffer
	seen int
	news chan struct{}
}

// onTerminal starts a command in dir on a pseudo-terminal. Use wait to match its output.
func onTerminal(t *testing.T, dir string, args ...string) *window {
	t.Helper()
	return inWindow(t, dir, exec.Command("novaplan", args...))
}

// inWindow starts any program on a pseudo-terminal.
func inWindow(t *testing.T, dir string, cmd *exec.Cmd) *window {
	t.Helper()
	// O_NONBLOCK lets Close interrupt a read.
	fd, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		t.Skipf("no pseudo-terminal: %v", err)
	}
	master := os.NewFile(uintptr(fd), "/dev/ptmx")
	number, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	slave, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer slave.Close()
	x := &window{
		t: t, master: master, cmd: cmd, ended: make(chan error, 1),
		news: make(chan struct{}, 1),
	}
	x.cmd.Dir, x.cmd.Env = dir, append(os.Environ(), "HOME="+dir, "XDG_CONFIG_HOME="+dir+"/.config",
		"XDG_CACHE_HOME="+dir+"/.cache", "NO_COLOR=1", "TERM=dumb")
	x.cmd.Stdin, x.cmd.Stdout, x.cmd.Stderr = slave, slave, slave
	x.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := x.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go x.read()
	go func() { x.ended <- x.cmd.Wait() }()
	t.Cleanup(func() { _ = x.cmd.Process.Kill() })
	return x
}

func (x *window) read() {
	for buffer := make([]byte, 4096); ; {
		n, err := x.master.Read(buffer)
		if err != nil {
			return // either end was closed
		}
		x.mu.Lock()
		x.text.Write(buffer[:n])
		x.mu.Unlock()
		select {
		case x.news <- struct{}{}:
		default:
		}
	}
}

// wait blocks until the output after the previous match matches pattern.
func (x *window) wait(pattern string) {
	x.t.Helper()
	want := regexp.MustCompile(pattern)
	for late := time.After(hangGuard); ; {
		x.mu.Lock()
		at := want.FindIndex(x.text.Bytes()[x.seen:])
		if at != nil {
			x.seen += at[1]
		}
		text := x.text.String()
		x.mu.Unlock()
		if at != nil {
			return
		}
		select {
		case <-x.news:
		case <-late:
			x.t.Fatalf("never %q behind what was seen; all of it:\n%s", pattern, text)
		}
	}
}

func (x *window) types(text string) {
	x.t.Helper()
	if _, err := x.master.WriteString(text); err != nil {
		x.t.Fatal(err)
	}
}

// hangUp closes the terminal, and waits until the command has lost it. A process that another test is just starting
// keeps it open for a moment.
func (x *window) hangUp() {
	x.t.Helper()
	x.master.Close()
	noTerminal := regexp.MustCompile(`\) \S \d+ \d+ \d+ 0 `) // State, parent, group and session precede it.
	for late := time.After(hangGuard); ; {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", x.cmd.Process.Pid))
		if err != nil || noTerminal.Match(stat) {
			return
		}
		select {
		case <-time.After(time.Millisecond):
		case <-late:
			x.t.Fatalf("it keeps its terminal: %s", stat)
		}
	}
}

// exits returns the exit code, or -1 after a signal.
func (x *window) exits() int {
	x.t.Helper()
	select {
	case <-x.ended:
		return x.cmd.ProcessState.ExitCode()
	case <-time.After(hangGuard):
		x.t.Fatalf("it never ended:\n%s", x.text.String())
		return 0
	}
}

// guestsOn creates a spec directory with instances on a simulated host. save rewrites it with a different count.
func guestsOn(t *testing.T, guests int) (dir string, save func(guests int)) {
	t.Helper()
	dir = t.TempDir()
	save = func(guests int) {
		t.Helper()
		text := fmt.Sprintf(`
host "a1" { uri = "sim://a1" }
flavor "small" {
  vcpus = 1
  ram   = "1GiB"
  disk  = "5GiB"
}
image "debian" { source = "https://images.example.org/debian-13.qcow2" }
instance "web" {
  count  = %d
  flavor = flavor.small
  image  = image.debian
}
`, guests)
		if err := os.WriteFile(filepath.Join(dir, "fleet.np.hcl"), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	save(guests)
	return dir, save
}

// TestSecondYes: an answer applies only to the prompt at which it was typed, never to a later one.
func TestSecondYes(t *testing.T) {
	t.Parallel()
	dir, save := guestsOn(t, 3)
	x := onTerminal(t, dir, "watch")
	x.wait(`The fleet matches the spec\.`)
	save(2)
	x.wait(`Type yes to do it`)
	x.types("yes\nyes\nyes\n")
	x.wait(`1 operation done\.`)
	x.wait(`The fleet matches the spec\.`)
	save(1)
	x.wait(`Type yes to do it`)
	x.types("no\n")
	x.wait(`Nothing was changed\.`)
	x.types("\x03")
	x.wait(`No longer watching\.`)
	if code := x.exits(); code != cli.ExitOK {
		t.Errorf("exit code %d", code)
	}
	if n := strings.Count(x.text.String(), "terminate on a1 done"); n != 1 {
		t.Errorf("%d guests were terminated, one was agreed to", n)
	}
}

// TestAnswerToThePlanBefore: the plan changes while the user types. The rest of the answer must not approve the new
// plan.
func TestAnswerToThePlanBefore(t *testing.T) {
	t.Parallel()
	dir, save := guestsOn(t, 5)
	x := onTerminal(t, dir, "watch", "-max-changes", "5")
	x.wait(`The fleet matches the spec\.`)
	save(4)
	x.wait(`Type yes to do it`)
	x.types("ye")
	save(2)
	x.wait(`Type yes to do it`)
	x.types("s\n")
	x.wait(`"s" is neither yes nor no: the plan still waits\.`)
	x.types("\n")
	x.wait(`"" is neither yes nor no`)
	x.types("yes\n")
	x.wait(`3 operations done\.`)
}

// TestTypedBeforeTheQuestion: every prompt first discards input that was typed ahead.
func TestTypedBeforeTheQuestion(t *testing.T) {
	t.Parallel()
	dir, _ := guestsOn(t, 1)
	x := onTerminal(t, dir, "apply")
	x.types("yes\n") // the command has hardly begun
	x.wait(`Do this\? Type yes to go on`)
	x.types("no\n")
	x.wait(`Nothing was changed\.`)
	if code := x.exits(); code != cli.ExitFailure {
		t.Errorf("exit code %d", code)
	}
}

// TestClosedTerminal: running operations finish after the terminal is closed, although output is no longer possible.
func TestClosedTerminal(t *testing.T) {
	t.Parallel()
	for _, command := range [][]string{{"watch"}, {"apply", "-auto-approve"}} {
		t.Run(command[0], func(t *testing.T) {
			t.Parallel()
			dir, _ := guestsOn(t, 1)
			do := func(line string) {
				t.Helper()
				if err := doOnHosts(filepath.Join(dir, folderHosts), line); err != nil {
					t.Fatal(err)
				}
			}
			wantStatus := func(state string) {
				t.Helper()
				out, err := exec.Command("novaplan", "status", dir).CombinedOutput()
				if err != nil || !regexp.MustCompile(`instance.web\[0\] +a1 +`+state).Match(out) {
					t.Errorf("the guest isn't %s: %v\n%s", state, err, out)
				}
			}
			do("hold a1 StartDomain")
			x := onTerminal(t, dir, command...)
			x.wait(`instance.web\[0\]: create on a1 \.\.\.`)
			do("await a1 StartDomain")
			x.hangUp()
			wantStatus("creating")
			do("release a1 StartDomain")
			if code := x.exits(); code == -1 {
				t.Errorf("it was killed: %v", x.cmd.ProcessState)
			}
			wantStatus("running")
		})
	}
}

// TestEvalPrompt: the prompt outlives a mistake, continues an open bracket, and has a history.
func TestEvalPrompt(t *testing.T) {
	t.Parallel()
	dir, _ := guestsOn(t, 3)
	x := onTerminal(t, dir, "eval")
	for _, step := range [][2]string{
		{"", `> `}, {"flavor.smal\r", `(?s)Did you mean flavor\.small\?.*> `}, {"max(1,\r", `,\r\n  `},
		{"length(instance.web))\r", `\n3\r\n> `}, {"6 * 7\r", `42\r\n> `}, {"\x1b[A + 1\r", `43\r\n> `},
	} {
		x.types(step[0])
		x.wait(step[1])
	}
	if x.types("\x04"); x.exits() != 0 {
		t.Error("Ctrl-D is a failure")
	}
}

func TestTablesOfLongNamesFitATerminal(t *testing.T) {
	dir := applyLongNames(t)
	onTerminal(t, dir, "status", "-o", "wide").wait(`\nINSTANCE +MAC +UUID +DOMAIN\r`)
	for line, whole := range wideTables {
		args := append([]string{"-c", `novaplan "$@"; echo THE END`, "sh"}, strings.Fields(line)...)
		x := inWindow(t, dir, exec.Command("sh", args...))
		x.wait("THE END")
		x.mu.Lock()
		out := strings.ReplaceAll(x.text.String(), "\r", "")
		x.mu.Unlock()
		isTooWide := func(row string) bool { return utf8.RuneCountInString(row) > render.MaxWidth }
		if !strings.Contains(out, whole) || slices.ContainsFunc(rowsOfTables(out), isTooWide) {
			t.Errorf("%s doesn't show %s, or has a row that is too wide:\n%s", line, whole, out)
		}
	}
}
