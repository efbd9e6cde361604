// Gotest runs go test for the Makefile: gotest FLAGS... -- PACKAGES...
//
// Unlike go test, it prints each skipped test with its reason, and each slow one with its time. It also repeats failed
// tests once, if all of them ran emulated guests, whose boot can time out on a busy machine. Any other failure fails.
package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/tooltest"
)

// maxRepeats is the number of failures that a busy machine can explain.
const maxRepeats = 4

// slowSeconds is the time from which a test is listed although it has passed.
const slowSeconds = 20

func main() {
	split := slices.Index(os.Args, "--")
	if split < 0 {
		fmt.Fprintln(os.Stderr, "usage: gotest FLAGS... -- PACKAGES...")
		os.Exit(2)
	}
	if err := run(os.Stdout, os.Args[1:split], os.Args[split+1:]); err != nil {
		fmt.Fprintln(os.Stderr, "go test:", err)
		os.Exit(1)
	}
}

func run(out io.Writer, flags, packages []string) error {
	repeatable, err := goTest(out, flags, packages...)
	if len(repeatable) == 0 || len(repeatable) > maxRepeats {
		return err
	}
	for _, t := range repeatable {
		fmt.Fprintln(out, "=== once more:", t.Package, t.Test)
		if _, err := goTest(out, flags, "-count=1", "-run=^"+t.Test+"$", t.Package); err != nil {
			return err
		}
	}
	fmt.Fprintln(out, "=== failed once and passed when repeated, look into it:", repeatable)
	return nil
}

// goTest runs go test. It returns the failed tests if all failures may be repeated.
func goTest(out io.Writer, flags []string, args ...string) ([]test, error) {
	cmd := exec.Command("go", slices.Concat([]string{"test", "-json"}, flags, args)...)
	cmd.Stderr = os.Stderr
	events, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	r := report{out: out, lines: map[test][]string{}, hadGuests: map[test]bool{}}
	for decoder := json.NewDecoder(events); decoder.More(); {
		var e event
		if err := decoder.Decode(&e); err != nil {
			return nil, err
		}
		r.add(e)
	}
	if err = cmd.Wait(); r.final {
		return nil, err
	}
	return r.failed, err
}

// test names a test, or a package if Test is empty.
type test struct{ Package, Test string }

// event is a line of go test -json.
type event struct {
	test
	Action, Output string
	Elapsed        float64
}

type report struct {
	out       io.Writer
	lines     map[test][]string // the output of tests that haven't ended
	hadGuests map[test]bool     // by top-level test
	failed    []test            // top-level tests
	final     bool              // some failure must not be repeated
}

func (r *report) add(e event) {
	top, _, isSubtest := strings.Cut(e.Test, "/")
	switch e.Action {
	case "build-output":
		fmt.Fprint(r.out, e.Output)
	case "output":
		if !strings.HasPrefix(e.Output, "=== ") {
			r.lines[e.test] = append(r.lines[e.test], e.Output)
		}
		if strings.Contains(e.Output, tooltest.HadGuests) {
			r.hadGuests[test{e.Package, top}] = true
		}
	case "pass":
		if lines := r.lines[e.test]; e.Test == "" && len(lines) > 0 {
			fmt.Fprint(r.out, lines[len(lines)-1])
		} else if strings.Count(e.Test, "/") < 2 && e.Elapsed >= slowSeconds {
			fmt.Fprintf(r.out, "slow\t%s %s\t%.0fs\n", path.Base(e.Package), e.Test, e.Elapsed)
		}
		delete(r.lines, e.test)
	case "skip":
		if e.Test != "" {
			r.flush(e.test)
		}
	case "fail":
		if e.Test == "" {
			r.failPackage(e.test)
		} else if !isSubtest {
			r.failed, r.final = append(r.failed, e.test), r.final || !r.hadGuests[e.test]
		}
		r.flush(e.test)
	}
}

// failPackage handles failures that repeating single tests would hide: those of the build or of TestMain, and panics
// and timeouts, after which the remaining tests haven't run.
func (r *report) failPackage(p test) {
	inPackage := func(t test) bool { return t.Package == p.Package }
	ranAll := slices.Contains(r.lines[p], "FAIL\n")
	r.final = r.final || !ranAll || !slices.ContainsFunc(r.failed, inPackage)
	for t := range r.lines {
		if inPackage(t) && t != p {
			r.flush(t)
		}
	}
}

func (r *report) flush(t test) {
	fmt.Fprint(r.out, strings.Join(r.lines[t], ""))
	delete(r.lines, t)
}
