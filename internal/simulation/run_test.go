package simulation

import (
	"cmp"
	"crypto/rand"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime/pprof"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/novaplan/novaplan/reconcile/operation"
)

var (
	firstSeed = flag.Uint64("seed", 0, "the first seed; 0: NOVAPLAN_SIM_SEED, or 1")
	hours     = flag.Float64("hours", 0, "cluster-hours to simulate, a seed for each; 0: NOVAPLAN_SIM_HOURS, or 0.5")
)

// watchdog is the real time after which a seed ends the process. A busy loop in a synctest bubble stops virtual time,
// so no timeout inside it would fire.
const watchdog = 10 * time.Minute

// TestSimulation simulates a cluster under faults. It fails if an invariant is violated or too few faults occurred.
func TestSimulation(t *testing.T) {
	first, total := seed(t), cmp.Or(*hours, float64(numberFromEnv(t, "NOVAPLAN_SIM_HOURS")), 0.5)
	all := &report{cells: map[cell]int{}, coverage: coverage{}, fencings: fencingCounts{}}
	t.Run("seeds", func(t *testing.T) {
		for n := first; total > 0; n, total = n+1, total-1 {
			d := time.Duration(min(total, 1) * float64(time.Hour))
			t.Run(fmt.Sprint(n), func(t *testing.T) {
				t.Parallel()
				all.add(run(t, n, d))
			})
		}
	})
	t.Logf("%s\n%s\n%s\n%s", &all.counts, all.coverage, all.fencings, all.table())
	shortfall := cmp.Or(all.counts.shortfall(), all.fencings.shortfall(all.counts.Hours))
	if shortfall != "" && !t.Failed() {
		t.Errorf("too little happened: %s", shortfall)
	}
}

// seed returns the first seed to run.
func seed(t *testing.T) uint64 { return cmp.Or(*firstSeed, numberFromEnv(t, "NOVAPLAN_SIM_SEED"), 1) }

// numberFromEnv returns the number in an environment variable, or 0 if that is unset.
func numberFromEnv(t *testing.T, name string) uint64 {
	n, err := strconv.ParseUint(cmp.Or(os.Getenv(name), "0"), 10, 64)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return n
}

// run simulates one seed under the watchdog.
func run(t *testing.T, seed uint64, d time.Duration) *simulation {
	t.Helper()
	dog := time.AfterFunc(watchdog, func() {
		fmt.Fprintf(os.Stderr, "seed %d takes more than %s of real time\n", seed, watchdog)
		_ = pprof.Lookup("goroutine").WriteTo(os.Stderr, 1)
		os.Exit(2)
	})
	defer dog.Stop()
	began := time.Now()
	s := simulate(t, seed, d)
	t.Logf("seed %d: %s in %s", seed, &s.counts, time.Since(began).Round(time.Millisecond))
	if len(s.failures) > 0 {
		t.Errorf("seed %d broke:\n%s\nrepeat it with: go test ./internal/simulation -run Simulation -seed %d -hours "+
			"%g\nwhat happened is in %s",
			seed, strings.Join(s.failures, "\n"), seed, d.Hours(), s.writeTranscript())
	}
	return s
}

// writeTranscript writes the simulation's log to a new file and returns its path. A failure may not come again, so no
// later run overwrites it.
func (s *simulation) writeTranscript() string {
	name := filepath.Join(os.TempDir(), fmt.Sprintf("novaplan-simulation-seed-%d-%.6s.log", s.seed, rand.Text()))
	if err := os.WriteFile(name, []byte(strings.Join(s.lines, "\n")+"\n"), 0o600); err != nil {
		return err.Error()
	}
	return name
}

// report aggregates the results of all seeds.
type report struct {
	mu       sync.Mutex
	counts   counts
	cells    map[cell]int
	coverage coverage
	fencings fencingCounts
}

func (r *report) add(s *simulation) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.counts.add(s.counts)
	for name, n := range s.coverage {
		r.coverage[name] += n
	}
	for event, n := range s.fencings {
		r.fencings[event] += n
	}
	for c, n := range s.cells() {
		r.cells[c] += n
	}
}

// table shows how often each cell of the recovery tables was met.
func (r *report) table() string {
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
				n := r.cells[cell{name, string(src), string(d)}]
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
