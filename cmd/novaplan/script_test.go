package main

import (
	"bytes"
	"flag"
	"fmt"
	"hash/crc32"
	"maps"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

func TestMain(m *testing.M) {
	// The scripts mostly wait, so run more of them in parallel. The -parallel flag overrides this.
	if err := flag.Set("test.parallel", strconv.Itoa(3*runtime.GOMAXPROCS(0))); err != nil {
		panic(err)
	}
	// Under nohup, child processes would inherit the ignored SIGHUP unless a handler is installed here.
	if filepath.Base(os.Args[0]) != "novaplan" && signal.Ignored(syscall.SIGHUP) {
		signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	}
	testscript.Main(m, map[string]func(){
		"novaplan":           func() { os.Exit(realMain()) },
		"novaplan-confirmed": confirmedMain,
	})
}

// everydayScripts are the scripts of make test. The slower tiers run the others.
var everydayScripts = strings.Fields(`
	accidents backup bad_flags bad_plan choose drain drift evacuate eval events everyday_edits fence fmt found group
	hardware_placement init lists migrate_confirm module_lists output plan_markdown pools power rebuild rename
	replica_failover rescue resize resolve restore_dead_host rollback rollout_roll saved secret security_group
	server_check shelve_local simulate snapshot takeover undelete volume windows
`)

// maxEverydayCommands keeps make test within its time.
const maxEverydayCommands = 530

// maxCommandsInCI keeps CI within its time. make test-all runs the scripts that have more commands.
const maxCommandsInCI = 25

// commandLine matches a line of a script that starts a process.
var commandLine = regexp.MustCompile(`(?m)^(\[\S+\] |! )*(exec|follow|novaplan)\b`)

func TestFirstTierHasFewCommands(t *testing.T) {
	commands := 0
	for _, name := range everydayScripts {
		text := readScript(t, "testdata/script/"+name+".txtar")
		if realTimeLine.Match(text) {
			t.Errorf("%s takes real time: remove it from everydayScripts, and CI will run it", name)
		}
		commands += len(commandLine.FindAll(text, -1))
	}
	if commands > maxEverydayCommands {
		t.Errorf("the scripts of make test have %d commands, and the limit is %d: remove the rarest script from "+
			"everydayScripts, and CI will run it", commands, maxEverydayCommands)
	}
}

func isEveryday(script string) bool {
	return slices.Contains(everydayScripts, strings.TrimSuffix(filepath.Base(script), ".txtar"))
}

// TestScripts runs the everyday command-line scenarios in testdata/script/*.txtar on simulated hosts, whose state
// persists between commands. -run TestScripts/NAME also finds the scripts of the next two tests.
func TestScripts(t *testing.T) {
	files := slices.DeleteFunc(scripts(t), func(file string) bool { return !isEveryday(file) })
	testscript.Run(t, scriptParams(files...))
}

// TestScriptsOfRarerCases runs the other scripts that have one command at a time.
func TestScriptsOfRarerCases(t *testing.T) {
	tier.Of(t, tier.CI, tier.All)
	files := slices.DeleteFunc(scriptsOfTier(t), func(file string) bool {
		return isEveryday(file) || takesRealTime(t, file)
	})
	if len(files) == 0 && testing.Short() {
		t.Skip("-short has no such script")
	}
	testscript.Run(t, scriptParams(files...))
}

// TestScriptsInRealTime runs the scripts that start servers or background processes, or wait.
func TestScriptsInRealTime(t *testing.T) {
	tier.Of(t, tier.CI, tier.All)
	files := slices.DeleteFunc(scriptsOfTier(t), func(file string) bool { return !takesRealTime(t, file) })
	if testing.Short() && !tier.Reaches(t, tier.All) { // Under the race detector, CI has time for a sixth of them.
		files = slices.DeleteFunc(files, func(file string) bool {
			return crc32.ChecksumIEEE([]byte(filepath.Base(file)))%6 != 0
		})
	}
	testscript.Run(t, realTimeParams(files...))
}

// scriptsOfTier returns the scripts that are short enough for the tier of this run.
func scriptsOfTier(t *testing.T) []string {
	return slices.DeleteFunc(scripts(t), func(file string) bool {
		return !tier.Reaches(t, tier.All) && len(commandLine.FindAll(readScript(t, file), -1)) > maxCommandsInCI
	})
}

func readScript(t *testing.T, file string) []byte {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// realTimeLine matches a line that runs something in the background, sleeps or has a command of realTimeParams.
var realTimeLine = regexp.MustCompile(`(?m)^[^#\n]*( &(\w+&)? *($|#)|\bsleep \d)|` +
	`^(\[\S+\] |! )*(until|logs|serving|ports|datagrams|scheduler) [^={]`)

func takesRealTime(t *testing.T, script string) bool {
	return realTimeLine.Match(readScript(t, script))
}

// realTimeParams adds the commands that wait or serve to scriptParams. Each new one must be in realTimeLine.
func realTimeParams(files ...string) testscript.Params {
	params := scriptParams(files...)
	maps.Copy(params.Cmds, map[string]func(*testscript.TestScript, bool, []string){
		"edit":      editLater,
		"until":     until,
		"logs":      logs,
		"serving":   serving,
		"ports":     ports,
		"datagrams": datagrams,
		"scheduler": externalScheduler,
	})
	return params
}

func scriptParams(files ...string) testscript.Params {
	return testscript.Params{
		Files: files,
		Setup: func(e *testscript.Env) error {
			e.Setenv("HOME", e.WorkDir)
			e.Setenv("XDG_CONFIG_HOME", filepath.Join(e.WorkDir, ".config"))
			e.Setenv("XDG_CACHE_HOME", filepath.Join(e.WorkDir, ".cache"))
			examples, err := filepath.Abs("../../examples")
			if err != nil {
				return err
			}
			e.Setenv("EXAMPLES", examples)
			example, err := os.ReadFile("../../examples/simulated/fleet.np.hcl")
			if err != nil {
				return err
			}
			return os.WriteFile(filepath.Join(e.WorkDir, "example.np.hcl"), example, 0o644)
		},
		Condition: func(name string) (bool, error) {
			if name != "root" {
				return false, fmt.Errorf("unknown condition %s", name)
			}
			return os.Getuid() == 0, nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"edit":   edit,
			"absent": absent,
			"behind": behind,
			"follow": follow,
			"paste":  paste,
			"amend":  amend,
			"hosts":  hosts,
			"told":   told,
		},
	}
}

// scripts returns all scripts, and with -short only some with servers or concurrent commands.
func scripts(t *testing.T) []string {
	patterns := []string{"*"}
	if testing.Short() {
		patterns = []string{"server_*", "watch_s*", "interrupt", "kill"}
	}
	var files []string
	for _, pattern := range patterns {
		some, err := filepath.Glob("testdata/script/" + pattern + ".txtar")
		if err != nil || len(some) == 0 {
			t.Fatalf("no script is called %s (%v)", pattern, err)
		}
		files = append(files, some...)
	}
	return files
}

// until runs a command again and again until its output matches: until REGEXP COMMAND ARG...
//
// The command runs in $WORK, even after cd.
func until(ts *testscript.TestScript, _ bool, args []string) {
	want := regexp.MustCompile(args[0])
	const most = 2000
	var out []byte
	for range most {
		cmd := exec.Command(args[1], args[2:]...)
		cmd.Dir, cmd.Env = ts.Getenv("WORK"), append(os.Environ(), "PATH="+ts.Getenv("PATH"), "HOME="+ts.Getenv("HOME"),
			"XDG_CONFIG_HOME=", "NOVAPLAN_ADDR=", "NOVAPLAN_LOGIN=") // These would lead to the developer's own fleet.
		out, _ = cmd.CombinedOutput() // it may fail until it matches
		if want.Match(out) {
			return
		}
		time.Sleep(50 * time.Millisecond) // each try starts a process, so leave CPU for the awaited work
	}
	ts.Fatalf("%q never matched; last:\n%s", args[0], out)
}

// datagrams listens as systemd does and keeps a line of each datagram: datagrams SOCKET FILE
func datagrams(ts *testscript.TestScript, _ bool, args []string) {
	short, done := platform.ShortSocketPath(ts.MkAbs(args[0]))
	defer done()
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: short, Net: "unixgram"})
	ts.Check(err)
	file, err := os.Create(ts.MkAbs(args[1]))
	ts.Check(err)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer file.Close()
		for text := make([]byte, 4096); ; {
			n, err := conn.Read(text)
			if err != nil {
				return
			}
			_, _ = fmt.Fprintf(file, "%s\n", text[:n]) // the script waits for it
		}
	}()
	ts.Defer(func() { conn.Close(); <-ended })
}

// edit replaces text in a file: edit FILE OLD NEW. OLD must be there.
func edit(ts *testscript.TestScript, _ bool, args []string) {
	path := ts.MkAbs(args[0])
	old, err := os.ReadFile(path)
	ts.Check(err)
	if !bytes.Contains(old, []byte(args[1])) {
		ts.Fatalf("%s has no %q", args[0], args[1])
	}
	ts.Check(os.WriteFile(path, bytes.ReplaceAll(old, []byte(args[1]), []byte(args[2])), 0o644))
}

// editLater is edit beside a server or watcher.
func editLater(ts *testscript.TestScript, not bool, args []string) {
	awaitFileClock(ts)
	edit(ts, not, args)
}

// awaitFileClock waits until files get times after the present. Their clock lags by a few milliseconds, and a server
// doesn't apply a folder that seems to have been saved before the last revision.
func awaitFileClock(ts *testscript.TestScript) {
	now := time.Now()
	probe, err := os.CreateTemp("", "clock")
	ts.Check(err)
	defer os.Remove(probe.Name())
	defer probe.Close()
	for !platform.ChangedAt(probe.Name()).After(now) {
		time.Sleep(time.Millisecond)
		_, err := probe.WriteString(".")
		ts.Check(err)
	}
}

// absent fails when a text is in any file below a folder: absent TEXT DIR
func absent(ts *testscript.TestScript, _ bool, args []string) {
	ts.Check(filepath.WalkDir(ts.MkAbs(args[1]), func(path string, d os.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if bytes.Contains(data, []byte(args[0])) {
			ts.Fatalf("%s holds %q", path, args[0])
		}
		return nil
	}))
}

// logs waits until a background program has written a match after the previous one: logs FILE REGEXP
func logs(ts *testscript.TestScript, _ bool, args []string) {
	offset := "OFFSET_" + args[0]
	seen, _ := strconv.Atoi(ts.Getenv(offset))
	ts.Setenv(offset, strconv.Itoa(awaitMatch(ts, args[0], args[1], seen)))
}

// serving waits until a server accepts connections: serving LOGFILE. A server logs that before or after it is elected,
// so the whole file is searched, and the position of logs stays as it is.
func serving(ts *testscript.TestScript, _ bool, args []string) {
	awaitMatch(ts, args[0], "msg=serving", 0)
}

// awaitMatch waits until a file matches pattern after offset, and returns the end of the match.
func awaitMatch(ts *testscript.TestScript, file, pattern string, offset int) int {
	want := regexp.MustCompile("(?m)" + pattern)
	poll := time.NewTicker(2 * time.Millisecond)
	defer poll.Stop()
	for timeout := time.After(hangGuard); ; {
		text, _ := os.ReadFile(ts.MkAbs(file)) // The file may not exist yet.
		if at := want.FindIndex(text[min(offset, len(text)):]); at != nil {
			return offset + at[1]
		}
		select {
		case <-poll.C:
		case <-timeout:
			ts.Fatalf("%s never has %q after byte %d; all of it:\n%s", file, pattern, offset, text)
		}
	}
}

// ports replaces words in a file with free port numbers: ports FILE WORD...
func ports(ts *testscript.TestScript, _ bool, args []string) {
	path := ts.MkAbs(args[0])
	text, err := os.ReadFile(path)
	ts.Check(err)
	for _, word := range args[1:] {
		text = bytes.ReplaceAll(text, []byte(word), []byte(tooltest.ReservePort()))
	}
	ts.Check(os.WriteFile(path, text, 0o644))
}
