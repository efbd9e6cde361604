package main

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

func TestMain(m *testing.M) {
	// The scripts wait for their processes more than they work. Whoever gives -parallel overrides this.
	if err := flag.Set("test.parallel", strconv.Itoa(3*runtime.GOMAXPROCS(0))); err != nil {
		panic(err)
	}
	// Whoever runs the tests under nohup has what they start ignore a closed terminal too, unless somebody listens
	// here.
	if filepath.Base(os.Args[0]) != "novaplan" && signal.Ignored(syscall.SIGHUP) {
		signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	}
	testscript.Main(m, map[string]func(){"novaplan": func() { os.Exit(realMain()) }})
}

// TestScripts runs testdata/script/*.txtar: what a user types, and what comes of it. All of it happens on
// simulated hosts, whose truth survives the commands. With -short only what has servers and several commands at once.
func TestScripts(t *testing.T) {
	testscript.Run(t, testscript.Params{
		Files: scripts(t),
		Setup: func(e *testscript.Env) error {
			e.Setenv("HOME", e.WorkDir)
			e.Setenv("XDG_CONFIG_HOME", filepath.Join(e.WorkDir, ".config"))
			e.Setenv("XDG_CACHE_HOME", filepath.Join(e.WorkDir, ".cache"))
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
			"until":  until,
			"edit":   edit,
			"absent": absent,
			"behind": behind,
			"hosts":  hosts,
			"logs":   logs,
			"ports":  ports,
			"told":   told,

			"datagrams": datagrams,
		},
	})
}

// scripts returns the scripts to run.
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
func until(ts *testscript.TestScript, _ bool, args []string) {
	want := regexp.MustCompile(args[0])
	const most = 2000
	var out []byte
	for range most {
		cmd := exec.Command(args[1], args[2:]...)
		cmd.Dir, cmd.Env = ts.Getenv("WORK"), append(os.Environ(), "PATH="+ts.Getenv("PATH"), "HOME="+ts.Getenv("HOME"))
		out, _ = cmd.CombinedOutput() // it may fail until it matches
		if want.Match(out) {
			return
		}
		time.Sleep(50 * time.Millisecond) // each try is a process: leave the machine to what is waited for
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

// behind does something on a simulated host behind novaplan's back: behind HOST destroy|pause|undefine|age|deaf ADDRESS
func behind(ts *testscript.TestScript, _ bool, args []string) {
	w, err := sim.Open(ts.MkAbs(".novaplan/sim/hosts"), sim.Options{})
	ts.Check(err)
	defer w.Close()
	ctx := context.Background()
	host := w.Behind(args[0])
	domains, err := host.ListDomains(ctx)
	ts.Check(err)
	for _, d := range domains {
		if d.Stamp != nil && d.Stamp.Address == args[2] {
			if args[1] == "deaf" {
				w.SetDeaf(args[0], d.UUID, true)
				return
			}
			ts.Check(meddle(ctx, host, args[1], d))
			return
		}
	}
	ts.Fatalf("%s is not on %s", args[2], args[0])
}

var createdAt = regexp.MustCompile(`"created_at":"\d+`)

func meddle(ctx context.Context, host hypervisor.Host, verb string, d hypervisor.Domain) error {
	switch verb {
	case "pause":
		return host.PauseDomain(ctx, d.UUID)
	case "destroy":
		return host.DestroyDomain(ctx, d.UUID)
	case "age": // by years, in the stamp that a takeover reads
		stamp := *d.Stamp
		stamp.Record = createdAt.ReplaceAllString(stamp.Record, `"created_at":"2020`)
		return host.SetStamp(ctx, d.UUID, stamp)
	}
	if err := host.DestroyDomain(ctx, d.UUID); err != nil {
		return err
	}
	return host.UndefineDomain(ctx, d.UUID)
}
