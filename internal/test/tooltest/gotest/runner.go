package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// maxRepeats is the number of failures that a busy machine can explain.
const maxRepeats = 4

type runner struct {
	options
	out     io.Writer
	journal *journal
}

// run runs what is left to do of a part.
func (r runner) run(ctx context.Context, p part) *result {
	res := newResult(p)
	for _, n := range res.names {
		if revision, ok := r.journal.passed[entry{p.name, n}]; ok {
			res.outcomes[n] = outcome{passedEarlier, revision}
		} else if p.needsRoot && !r.isRoot {
			res.outcomes[n] = outcome{leftOut, "needs root for network namespaces: use sudo"}
		}
	}
	if ctx.Err() != nil || len(res.with(unfinished)) == 0 {
		return res
	}
	fmt.Fprintln(r.out, "===", p.name)
	began := time.Now()
	if p.target != "" {
		r.runTarget(ctx, res)
	} else {
		r.runTests(ctx, res)
	}
	res.took = time.Since(began)
	return res
}

func (r runner) runTarget(ctx context.Context, res *result) {
	cmd := exec.Command("make", "--no-print-directory", res.part.target)
	cmd.Stdout, cmd.Stderr = r.out, r.out
	if err := cmd.Run(); err == nil {
		r.note(res, res.names[0], outcome{status: passed})
	} else if ctx.Err() == nil {
		r.note(res, res.names[0], outcome{status: failed})
	}
}

func (r runner) runTests(ctx context.Context, res *result) {
	// A panic ends all tests of its package, so the others are started again.
	var repeatable []name
	for todo := res.with(unfinished); len(todo) > 0 && ctx.Err() == nil; {
		report := r.goTest(ctx, res, todo)
		repeatable = append(repeatable, report.repeatable...)
		todo = slices.DeleteFunc(res.with(unfinished), func(n name) bool { return !report.hasFailed[n.Package] })
	}
	// The boot of an emulated guest can time out on a busy machine. No other failure is repeated.
	for _, n := range repeatable {
		if len(repeatable) > maxRepeats || ctx.Err() != nil {
			break
		}
		fmt.Fprintln(r.out, "=== once more:", n)
		r.goTest(ctx, res, []name{n})
		if res.outcomes[n].status == passed {
			res.outcomes[n] = outcome{status: passedRepeated}
		} else {
			res.outcomes[n] = outcome{status: failed}
		}
	}
}

// note records how a test ended. One that ran only some of its cases isn't done when a run is resumed.
func (r runner) note(res *result, n name, o outcome) {
	res.outcomes[n] = o
	if o.status != passed || r.cases == "" || n != n.top() {
		r.journal.add(entry{res.part.name, n}, o.status == passed)
	}
}

// goTest runs go test once, and notes the outcomes as they arrive.
func (r runner) goTest(ctx context.Context, res *result, tests []name) *report {
	report := newReport(r.out, func(n name, o outcome) {
		if ctx.Err() == nil { // An interrupt makes tests fail.
			r.note(res, n, o)
		}
	})
	report.needsCase = r.cases != ""
	done := r.journal.passedCases(res.part.name)
	for _, n := range done {
		report.hasPassedCase[n.top()] = true
	}
	if err := r.runSelected(res, tests, done, report); err != nil && ctx.Err() == nil && !res.has(failed) {
		res.outcomes[name{"go", "test"}] = outcome{failed, err.Error()}
	}
	return report
}

// runSelected runs tests without the skipped cases, and adds what that has cost to the result.
func (r runner) runSelected(res *result, tests, skipped []name, report *report) error {
	dir, err := os.MkdirTemp("", "gotest")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	selection, err := writeSelection(dir, res.part.tests, tests, r.cases, skipped)
	if err != nil {
		return err
	}
	cmd := r.command(res.part, tests, selection)
	err = readEvents(cmd, report.add)
	if ended := cmd.ProcessState; ended != nil {
		res.costs.add(dir, tests, ended.UserTime()+ended.SystemTime())
	}
	return err
}

func (r runner) command(p part, tests []name, selection string) *exec.Cmd {
	timeout := "-timeout=1h"
	if r.to >= tier.All {
		timeout = "-timeout=8h"
	}
	var packages []string
	for _, n := range tests {
		packages = append(packages, n.Package)
	}
	// make check runs vet.
	args := []string{"test", "-json", "-vet=off", "-count=1", timeout, "-exec", "sh '" + selection + "'"}
	cmd := exec.Command("go", slices.Concat(args, strings.Fields(p.flags), slices.Compact(packages))...)
	cmd.Env = slices.Concat(os.Environ(), p.env, []string{tier.Env + "=" + r.to.String()})
	cmd.Stderr = os.Stderr
	return cmd
}

func readEvents(cmd *exec.Cmd, add func(event)) error {
	events, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	for decoder := json.NewDecoder(events); decoder.More(); {
		var e event
		if err := decoder.Decode(&e); err != nil {
			return errors.Join(err, events.Close(), cmd.Wait())
		}
		add(e)
	}
	return cmd.Wait()
}
