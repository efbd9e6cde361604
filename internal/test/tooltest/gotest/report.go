package main

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// slowSeconds is the time from which a test is listed although it has passed.
const slowSeconds = 20

// event is a line of go test -json.
type event struct {
	name
	Action, Output string
	Elapsed        float64
}

// report turns the events of one go test into outcomes, and prints failures and slow tests as they end.
type report struct {
	out       io.Writer
	note      func(name, outcome)
	needsCase bool // a test passes only if one of its subtests has passed

	lines         map[name][]string // the output of tests that haven't ended
	isRunning     map[name]bool     // false while a parallel test waits for its turn
	hasPassedCase map[name]bool     // by top-level test with subtests
	hadGuests     map[name]bool     // by top-level test
	hasFailed     map[string]bool   // the packages with a failed test
	repeatable    []name            // the failed top-level tests that ran emulated guests
}

func newReport(out io.Writer, note func(name, outcome)) *report {
	return &report{
		out: out, note: note, lines: map[name][]string{}, isRunning: map[name]bool{},
		hasPassedCase: map[name]bool{}, hadGuests: map[name]bool{}, hasFailed: map[string]bool{},
	}
}

func (r *report) add(e event) {
	switch e.Action {
	case "build-output":
		fmt.Fprint(r.out, e.Output)
	case "run", "cont", "pause":
		r.isRunning[e.name] = e.Action != "pause"
	case "output":
		if !strings.HasPrefix(e.Output, "=== ") {
			r.lines[e.name] = append(r.lines[e.name], e.Output)
		}
		if strings.Contains(e.Output, tooltest.HadGuests) {
			r.hadGuests[e.top()] = true
		}
	case "pass", "skip", "fail":
		if e.Test == "" {
			r.endPackage(e)
		} else {
			r.endTest(e)
		}
		delete(r.lines, e.name)
		delete(r.isRunning, e.name)
	}
}

func (r *report) endTest(e event) {
	output, isTop := strings.Join(r.lines[e.name], ""), e.name == e.top()
	isDeferred := e.Action == "skip" && strings.Contains(output, tier.Deferred)
	if !isTop {
		r.hasPassedCase[e.top()] = r.hasPassedCase[e.top()] || e.Action == "pass"
	}
	hasPassedCase, hasCases := r.hasPassedCase[e.name]
	switch {
	case isDeferred && isTop:
		r.note(e.name, outcome{failed, "no tier runs it: call tier.Of in the test's own first statement"})
	case isDeferred: // tier.Of has checked that a slower tier runs the subtest.
	case e.Action == "skip":
		r.note(e.name, outcome{leftOut, lastMessage(output)})
	case e.Action == "fail":
		fmt.Fprint(r.out, output)
		if isTop || strings.Contains(output, tier.Independent) {
			r.hasFailed[e.Package] = r.hasFailed[e.Package] || isTop
			r.note(e.name, outcome{status: failed})
		}
		if r.hadGuests[e.name] {
			r.repeatable = append(r.repeatable, e.name)
		}
	case isTop && (hasCases || r.needsCase) && !hasPassedCase:
		r.note(e.name, outcome{leftOut, "none of its cases has run"})
	case isTop || strings.Contains(output, tier.Independent):
		r.note(e.name, outcome{status: passed})
	}
	if e.Action == "pass" && strings.Count(e.Test, "/") < 2 && e.Elapsed >= slowSeconds {
		fmt.Fprintf(r.out, "slow\t%s\t%.0fs\n", e.name, e.Elapsed)
	}
}

var logLine = regexp.MustCompile(`(?m)^\s+\S+\.go:\d+: (.+)$`)

// lastMessage returns what a test has logged last.
func lastMessage(output string) string {
	if all := logLine.FindAllStringSubmatch(output, -1); len(all) > 0 {
		return all[len(all)-1][1]
	}
	return "no reason is given"
}

// endPackage also handles the failures that belong to no ended test: of the build, of TestMain, panics and timeouts.
func (r *report) endPackage(e event) {
	lines := r.lines[e.name]
	if e.Action != "fail" {
		fmt.Fprint(r.out, strings.Join(lines[max(0, len(lines)-1):], ""))
		return
	}
	for n, output := range r.lines {
		if n.Package == e.Package && n != e.name {
			fmt.Fprint(r.out, strings.Join(output, ""))
		}
	}
	fmt.Fprint(r.out, strings.Join(lines, ""))
	if ranAll := slices.Contains(lines, "FAIL\n"); !ranAll {
		r.repeatable = slices.DeleteFunc(r.repeatable, func(n name) bool { return n.Package == e.Package })
	}
	for n, isRunning := range r.isRunning {
		if n.Package == e.Package && isRunning && n == n.top() {
			r.hasFailed[e.Package] = true
			r.note(n, outcome{failed, "its process ended while it ran"})
		}
	}
	if !r.hasFailed[e.Package] {
		r.note(e.name, outcome{failed, "the package's build or its TestMain"})
	}
}
