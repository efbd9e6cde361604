//go:build linux

// Package browsertest runs the scripts of internal/server/web/test, which drive Chromium, from Go tests that have set
// up the servers. Begin at Run.
package browsertest

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// scriptTimeout ends a script that hangs.
const scriptTimeout = 15 * time.Minute

// Require ends the test if Node, Chromium or the tools of the page's package.json are missing.
// Call it before an expensive setup; Run calls it too.
func Require(t testing.TB) {
	t.Helper()
	tier.Require(t, tier.CI, "a browser")
	if err := Check(); err != nil {
		tooltest.Missing(t, "a browser ("+err.Error()+")", "install-ci")
	}
}

// Check returns an error if a tool that the scripts need is missing.
func Check() error {
	_, node := exec.LookPath("node")
	_, browser := findChromium()
	_, modules := os.Stat(filepath.Join(webDir(), "node_modules", "playwright-core"))
	return errors.Join(node, browser, modules)
}

// Run runs web/test/SCRIPT with Node, in web/, and fails the test if the script fails. The script gets the variables
// of env ("NAME=value") in addition to those of this process, and the browser's paths in CHROMIUM and HEADLESS_SHELL.
// Its output goes to the test's log.
//
// If the test process is killed, the kernel kills Node, and Chromium exits because its control pipe is closed.
func Run(t testing.TB, script string, env ...string) {
	t.Helper()
	RunVia(t, nil, script, env...)
}

// RunVia is like Run, and starts Node through a command that keeps its process ID, such as nsenter.
func RunVia(t testing.TB, prefix []string, script string, env ...string) {
	t.Helper()
	Require(t)
	trackScripts()
	temp, err := os.MkdirTemp("", "browser") // t.TempDir is too long for the path of Chromium's socket
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(temp)
	ctx, cancel := context.WithTimeout(t.Context(), scriptTimeout)
	defer cancel()

	browser, _ := findChromium() // Require has found it
	// The headless shell has Chromium's engine without its windows, and needs about half the processor time.
	shell, _ := exec.LookPath(cmp.Or(os.Getenv("CHROMIUM"), "chromium-headless-shell"))
	line := append(slices.Clone(prefix), "node", "--test-reporter=spec", filepath.Join("test", script))
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	cmd.Dir = webDir()
	cmd.Env = append(append(cmd.Environ(), "CHROMIUM="+browser, "HEADLESS_SHELL="+cmp.Or(shell, browser),
		"TMPDIR="+temp), env...)
	cmd.Stdout = t.Output()
	cmd.Stderr = cmd.Stdout
	cmd.WaitDelay = 10 * time.Second
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	runtime.LockOSThread() // Pdeathsig fires when the starting thread ends
	defer runtime.UnlockOSThread()
	if err := cmd.Run(); err != nil {
		t.Fatalf("internal/server/web/test/%s: %v", script, errors.Join(err, ctx.Err()))
	}
}

func findChromium() (string, error) { return exec.LookPath(cmp.Or(os.Getenv("CHROMIUM"), "chromium")) }

// webDir returns the folder web/ of the module that contains the working directory.
func webDir() string {
	dir, _ := os.Getwd() // on failure, Check reports the missing tools
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			break
		}
	}
	return filepath.Join(dir, "internal/server/web")
}

// trackScripts lists the scripts' folders, so that `go test` doesn't reuse a cached result after a script changed.
func trackScripts() {
	_ = filepath.WalkDir(filepath.Join(webDir(), "test"), func(string, fs.DirEntry, error) error { return nil })
}
