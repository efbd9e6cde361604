//go:build lab

package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// leftovers is the name prefix of each test process's temporary directory, which holds the binary, specs and server
// data. The process ID follows it.
const leftovers = "novaplan-e2e-"

// settle makes a folder for all temporary files of this process, and removes those of processes that were killed. Their
// labs end by themselves.
func settle() (dir string, err error) {
	parent := os.TempDir()
	if err := sweep(parent); err != nil {
		return "", err
	}
	dir = filepath.Join(parent, leftovers+strconv.Itoa(os.Getpid()))
	return dir, errors.Join(os.Mkdir(dir, 0o700), os.Setenv("TMPDIR", dir))
}

// sweep removes the directories of processes that no longer exist.
func sweep(parent string) error {
	found, err := filepath.Glob(filepath.Join(parent, leftovers+"*"))
	for _, dir := range found {
		pid, unknown := strconv.Atoi(strings.TrimPrefix(filepath.Base(dir), leftovers))
		// A directory with our own PID belongs to an earlier process.
		if unknown == nil && (pid == os.Getpid() || errors.Is(syscall.Kill(pid, 0), syscall.ESRCH)) {
			err = errors.Join(err, os.RemoveAll(dir))
		}
	}
	return err
}

// TestSweep checks that only the directories of dead processes are removed.
func TestSweep(t *testing.T) {
	tier.Of(t, tier.CI)
	t.Parallel()
	ended := exec.Command("true")
	if err := ended.Run(); err != nil {
		t.Fatal(err)
	}
	parent := t.TempDir()
	kept := map[string]bool{
		leftovers + strconv.Itoa(ended.Process.Pid): false, leftovers + strconv.Itoa(os.Getppid()): true,
		leftovers + "notes": true, fmt.Sprintf("other-%d", ended.Process.Pid): true,
	}
	for name := range kept {
		if err := os.MkdirAll(filepath.Join(parent, name, "data"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if err := sweep(parent); err != nil {
		t.Fatal(err)
	}
	for name, want := range kept {
		if _, err := os.Stat(filepath.Join(parent, name)); (err == nil) != want {
			t.Errorf("%s: %v", name, err)
		}
	}
}
