package simulation

import (
	"cmp"
	"flag"
	"math"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

var (
	firstSeed   = flag.Uint64("seed", 0, "the first seed; 0: the test chooses")
	hours       = flag.Float64("hours", 0, "cluster-hours to simulate, a seed for each; 0: the test chooses")
	ordinary    = flag.Bool("ordinary", false, "run all seeds of TestSimulation on ordinary Go")
	replicated  = flag.Bool("replicas", false, "let TestSimulation skip the seeds without replicas")
	snapshotted = flag.Bool("snapshots", false, "let TestSimulation skip the seeds with few snapshots")
)

func TestFixedHour(t *testing.T) {
	tier.Of(t, tier.CI)
	needReplay(t)
	checkHours(t, hoursFrom(1, 1))
}

// TestEveryLayout simulates an hour of each layout of pools. That is long enough to require the rarer events too.
func TestEveryLayout(t *testing.T) {
	tier.Of(t, tier.All)
	needReplay(t)
	checkHours(t, hoursFrom(1, float64(len(layouts))))
}

// TestSimulation runs the seeds that the flags name, or else searches with fresh ones. The last third of those runs on
// ordinary Go, which preempts goroutines and runs them in parallel.
func TestSimulation(t *testing.T) {
	tier.Of(t, tier.All)
	total := 30.0
	if testing.Short() {
		total = 0.5
	} else if *firstSeed != 0 {
		total = 1
	}
	trials := hoursFrom(cmp.Or(*firstSeed, 1e6+rand.Uint64N(1e9)), cmp.Or(*hours, total))
	if len(trials) == 0 {
		t.Fatal("-hours must be positive")
	}
	for i, seed := 0, trials[0].Seed; i < len(trials) && (*replicated || *snapshotted); seed++ {
		if f := drawFeatures(seed); (f.hasReplicas || !*replicated) && (f.snapshotPercent > 0 || !*snapshotted) {
			trials[i].Seed, i = seed, i+1
		}
	}
	allOrdinary := *ordinary || testing.Short() || !canReplay(t)
	for i := range trials {
		trials[i].Ordinary = allOrdinary || *firstSeed == 0 && i >= max(1, len(trials)*2/3)
	}
	t.Logf("seeds %d to %d", trials[0].Seed, trials[len(trials)-1].Seed)
	checkHours(t, trials)
}

// hoursFrom returns a trial with faults for each hour or part of one.
func hoursFrom(seed uint64, hours float64) (trials []trial) {
	for ; hours > 0; seed, hours = seed+1, hours-1 {
		d := time.Duration(math.Round(min(hours, 1) * float64(time.Hour)))
		trials = append(trials, trial{Scenario: "faults", Seed: seed, Duration: d})
	}
	return trials
}

// checkHours runs all trials and sums them up. It fails if an invariant is violated or too few faults occurred.
func checkHours(t *testing.T, trials []trial) {
	var mu sync.Mutex
	var results []result
	t.Run("seeds", func(t *testing.T) {
		for _, tr := range trials {
			t.Run(tr.name(), func(t *testing.T) {
				t.Parallel()
				r := tr.check(t)
				mu.Lock()
				defer mu.Unlock()
				results = append(results, r.result)
			})
		}
	})
	sum := sumUp(results)
	if t.Log(sum); sum.shortfall() != "" {
		t.Fail()
	}
}

// checkScenario runs a scenario with each seed on the patched Go, and in the tier All on ordinary Go too.
func checkScenario(t *testing.T, scenario string, d time.Duration, seeds ...uint64) {
	t.Parallel()
	for _, seed := range seeds {
		for _, isOrdinary := range []bool{false, true} {
			tr := trial{Scenario: scenario, Seed: seed, Duration: d, Ordinary: isOrdinary}
			t.Run(tr.name(), func(t *testing.T) {
				if isOrdinary {
					tier.Of(t, tier.All)
				} else {
					needReplay(t)
				}
				tr.check(t)
			})
		}
	}
}
