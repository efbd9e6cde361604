package main

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"
)

// status says how a test ended, in the words of the summary.
type status string

const (
	passed         status = "passed"
	passedEarlier  status = "passed earlier"
	leftOut        status = "left out"
	passedRepeated status = "failed once and passed when repeated"
	unfinished     status = "NOT FINISHED"
	failed         status = "FAILED"
)

var statuses = []status{passed, passedEarlier, leftOut, passedRepeated, unfinished, failed}

// maxNames is the number of tests that the summary names for one reason. It names all that have failed.
const maxNames = 25

type outcome struct {
	status status
	reason string // for passedEarlier, the revision
}

// result holds the outcomes of a part: of its top-level tests, and of some subtests and failed packages.
type result struct {
	part     part
	names    []name // what the part has to run, in order
	outcomes map[name]outcome
	took     time.Duration
	costs    costs
}

func newResult(p part) *result {
	res := &result{part: p, outcomes: map[name]outcome{}, costs: costs{}}
	if p.target != "" {
		res.names = []name{{"make", p.target}}
	}
	for _, t := range p.tests {
		res.names = append(res.names, t.name)
	}
	for _, n := range res.names {
		res.outcomes[n] = outcome{status: unfinished}
	}
	return res
}

// with returns the top-level tests that have a status.
func (res *result) with(s status) []name {
	return slices.DeleteFunc(slices.Clone(res.names), func(n name) bool { return res.outcomes[n].status != s })
}

// has reports whether any test, subtest or package has a status.
func (res *result) has(s status) bool { return len(res.byReason(s)) > 0 }

func (res *result) byReason(s status) map[string][]string {
	groups := map[string][]string{}
	for n, o := range res.outcomes {
		if o.status == s {
			groups[o.reason] = append(groups[o.reason], n.String())
		}
	}
	return groups
}

// sumUp prints the results, and returns an error if a test has failed or wasn't finished, or if none has run.
func sumUp(out io.Writer, o options, results []*result) error {
	var total time.Duration
	var hasFailed, hasPassed bool
	printCosts(out, results)
	fmt.Fprintln(out, "\n=== summary")
	for _, res := range results {
		var counts []string
		for _, s := range statuses {
			if n := len(res.with(s)); n > 0 {
				counts = append(counts, fmt.Sprint(n, " ", s))
			}
		}
		fmt.Fprintf(out, "%-10s%8s  %s\n", res.part.name, res.took.Round(time.Second), strings.Join(counts, ", "))
		for _, s := range statuses[1:] {
			if s != leftOut || !res.part.isRace {
				res.printDetails(out, s)
			}
		}
		total += res.took
		hasFailed = hasFailed || res.has(failed) || res.has(unfinished)
		hasPassed = hasPassed || res.has(passed) || res.has(passedEarlier) || res.has(passedRepeated)
	}
	fmt.Fprintf(out, "%-10s%8s  tier %s\n", "total", total.Round(time.Second), o.to)
	switch {
	case hasFailed:
		return errors.New("not all tests have passed; the same command with RESUME=1 runs only the others")
	case !hasPassed:
		return errors.New("all selected tests were left out")
	}
	return nil
}

func (res *result) printDetails(out io.Writer, s status) {
	groups := res.byReason(s)
	for _, reason := range slices.Sorted(maps.Keys(groups)) {
		names := slices.Sorted(slices.Values(groups[reason]))
		if s == passedEarlier {
			fmt.Fprintf(out, "  %d %s, at revision %s\n", len(names), s, reason)
			continue
		}
		if s != failed && len(names) > maxNames {
			names = append(names[:maxNames], fmt.Sprintf("and %d more", len(names)-maxNames))
		}
		fmt.Fprintf(out, "  %s\n    %s\n", strings.TrimSpace(string(s)+": "+reason), strings.Join(names, "\n    "))
	}
}
