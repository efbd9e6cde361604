package simulation

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/internal/test/simulation/judge"
	"github.com/novaplan/novaplan/reconcile/operation"
)

// class says how a finding is treated. The README gives the rule.
type class string

const (
	// safety is a broken invariant, such as a lost write, a guest that runs twice, a needless fencing or a touched
	// foreign object.
	safety class = "safety"
	// stuck means that the fleet has not converged, although the faults have healed and the operator has followed
	// all advice.
	stuck class = "stuck"
	// remedied is a freeze that every copy has survived, and that the operator has ended with its remedy.
	remedied class = "remedied"
	// harness is the simulation's own trouble, which says nothing about novaplan.
	harness class = "harness"
)

// classes lists the classes, the gravest first.
var classes = []class{safety, stuck, harness, remedied}

// finding is one thing that went wrong in a run.
type finding struct {
	Class class
	At    time.Duration // virtual time since the start
	Text  string
}

func (f finding) fails() bool { return f.Class != remedied }

func (f finding) String() string { return fmt.Sprintf("%s [%s] %s", f.At, f.Class, f.Text) }

// findings is a list of findings in the order of time.
type findings []finding

// of returns the findings of one class.
func (all findings) of(c class) findings {
	return slices.DeleteFunc(slices.Clone(all), func(f finding) bool { return f.Class != c })
}

// String returns a line for each finding, the gravest class first.
func (all findings) String() string {
	var lines []string
	for _, c := range classes {
		for _, f := range all.of(c) {
			lines = append(lines, f.String())
		}
	}
	return strings.Join(lines, "\n")
}

// result is the outcome of one seed. It can be sent to another process as JSON.
type result struct {
	Seed     uint64
	Findings findings
	Counts   counts
	Coverage coverage
	Fencings fencingCounts
	Judged   judge.Counts
	Cells    map[string]int // how often each cell of the recovery tables was met, by cell.String
}

// result returns the outcome of a simulation that has ended.
func (s *simulation) result() result {
	r := result{
		Seed: s.seed, Findings: s.findings, Counts: s.counts, Coverage: s.coverage, Fencings: s.fencings,
		Cells: map[string]int{}, Judged: s.history.countJudged(),
	}
	for c, n := range s.cells() {
		r.Cells[c.String()] = n
	}
	return r
}

func (c cell) String() string { return c.table + " " + c.source + " " + c.destination }

func (r result) failed() bool { return slices.ContainsFunc(r.Findings, finding.fails) }

func (r result) String() string {
	return strings.TrimSpace(fmt.Sprintf("seed %d: %s\n%s", r.Seed, &r.Counts, r.Findings))
}

// summary is the sum of the results of several seeds.
type summary struct {
	total        result
	runs, passed int
	seeds        map[class][]uint64 // those with a finding of each class
}

// sumUp adds results up. Their order doesn't matter.
func sumUp(results []result) summary {
	sum := summary{
		total: result{Coverage: coverage{}, Fencings: fencingCounts{}, Judged: judge.Counts{}, Cells: map[string]int{}},
		runs:  len(results), seeds: map[class][]uint64{},
	}
	bySeed := func(a, b result) int { return cmp.Compare(a.Seed, b.Seed) }
	for _, r := range slices.SortedFunc(slices.Values(results), bySeed) {
		sum.total.Findings = append(sum.total.Findings, r.Findings...)
		sum.total.Counts.add(r.Counts)
		addCounts(sum.total.Coverage, r.Coverage)
		addCounts(sum.total.Fencings, r.Fencings)
		addCounts(sum.total.Judged, r.Judged)
		addCounts(sum.total.Cells, r.Cells)
		if !r.failed() {
			sum.passed++
		}
		for _, c := range classes {
			if len(r.Findings.of(c)) > 0 {
				sum.seeds[c] = append(sum.seeds[c], r.Seed)
			}
		}
	}
	return sum
}

func addCounts(to, from map[string]int) {
	for key, n := range from {
		to[key] += n
	}
}

// shortfall says what happened too seldom for the seeds to prove much, or returns "". A seed that fails ends early, so
// the counts are judged only if all have passed.
func (sum summary) shortfall() string {
	t := &sum.total
	too := cmp.Or(findUnjudged(t.Judged, t.Counts.Hours), t.Counts.shortfall(), t.Fencings.shortfall(t.Counts.Hours))
	if too != "" && !t.failed() {
		return fmt.Sprintf("[%s] too little happened: %s", harness, too)
	}
	return ""
}

func (sum summary) String() string {
	t := &sum.total
	return fmt.Sprintf("%s\n%s\n%s\n%s%s\n%s", &t.Counts, t.Coverage, t.Fencings, sum.cellTables(), t.Judged, sum.verdict())
}

// verdict returns the number of seeds that passed, and a line for each class.
func (sum summary) verdict() string {
	text := fmt.Sprintf("%d of %d seeds passed\n%-9s %8s  seeds", sum.passed, sum.runs, "class", "findings")
	for _, c := range classes {
		text += fmt.Sprintf("\n%-9s %8d  %v", c, len(sum.total.Findings.of(c)), sum.seeds[c])
	}
	return strings.TrimSpace(text + "\n" + sum.shortfall())
}

// cellTables shows how often each cell of the recovery tables was met.
func (sum summary) cellTables() string {
	ends := []operation.EndState{
		operation.Gone, operation.Off, operation.On, operation.Leaving, operation.Arriving, operation.Halted,
		operation.Strange, operation.Unread,
	}
	var b strings.Builder
	for _, name := range tables {
		met := 0
		fmt.Fprintf(&b, "%-10s", name)
		for _, d := range ends {
			fmt.Fprintf(&b, "%9s", d)
		}
		b.WriteString("   <- destination\n")
		for _, src := range ends {
			fmt.Fprintf(&b, "%-10s", src)
			for _, d := range ends {
				n := sum.total.Cells[cell{name, string(src), string(d)}.String()]
				if n > 0 {
					met++
				}
				fmt.Fprintf(&b, "%9d", n)
			}
			b.WriteByte('\n')
		}
		fmt.Fprintf(&b, "%d of %d cells met\n", met, len(ends)*len(ends))
	}
	return b.String()
}
