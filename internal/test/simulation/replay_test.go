package simulation

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

func TestSeedReplays(t *testing.T) {
	tier.Of(t, tier.All)
	needReplay(t)
	t.Parallel()
	checkReplay(t, hoursFrom(10, 0.1)[0])
}

func TestEveryLayoutReplays(t *testing.T) {
	tier.Of(t, tier.All)
	needReplay(t)
	for _, tr := range hoursFrom(cmp.Or(*firstSeed, 12), cmp.Or(*hours, float64(len(layouts)))) {
		t.Run(tr.name(), func(t *testing.T) {
			t.Parallel()
			tr.Duration /= 4
			checkReplay(t, tr)
		})
	}
}

// TestSeedDecidesChance checks that each source of chance gives the same with one seed, and something else with
// another.
func TestSeedDecidesChance(t *testing.T) {
	tier.Of(t, tier.CI)
	needReplay(t)
	one, two := checkReplay(t, trial{Scenario: "chance", Seed: 1}), checkReplay(t, trial{Scenario: "chance", Seed: 2})
	for _, line := range one.Transcript {
		if slices.Contains(two.Transcript, line) {
			t.Errorf("two seeds give the same %s", line)
		}
	}
}

// checkReplay runs a trial twice, the second time with debug lines, and compares the transcripts.
func checkReplay(t *testing.T, tr trial) report {
	first := tr.check(t)
	tr.Verbose = true
	second := tr.check(t)
	if len(first.Transcript) == 0 {
		t.Error("the transcript is empty")
	}
	if difference := firstDifference(first.Transcript, second.Transcript); difference != "" {
		t.Errorf("seed %d doesn't replay: %s\nthe transcripts are %s and %s",
			tr.Seed, difference, first.writeTranscript(), second.writeTranscript())
	}
	return first
}

// firstDifference shows the first line in which two transcripts differ. It returns "" if there is none.
func firstDifference(a, b []string) string {
	end := []string{"(the end)"}
	a, b = slices.Concat(a, end), slices.Concat(b, end)
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] {
			return fmt.Sprintf("line %d differs:\n%s\n%s", i+1, a[i], b[i])
		}
	}
	return ""
}

func TestFirstDifference(t *testing.T) {
	for other, want := range map[string]string{
		"a b": "", "a c d": "line 2 differs:\nb\nc", "a": "line 2 differs:\nb\n(the end)",
		"a b c": "line 3 differs:\n(the end)\nc",
	} {
		if got := firstDifference([]string{"a", "b"}, strings.Fields(other)); got != want {
			t.Errorf("with %q: got %q, want %q", other, got, want)
		}
	}
}

// logChance writes a line for each thing that Go leaves to chance.
func logChance(t *testing.T, seed uint64, _ time.Duration) *simulation {
	s := &simulation{seed: seed, history: newHistory(time.Now())}
	note := func(values ...any) { s.lines = append(s.lines, fmt.Sprint(values...)) }
	race := func(source string, wait func()) {
		var order []int // The patched Go runs one goroutine at a time.
		var running sync.WaitGroup
		for i := range 500 {
			running.Go(func() {
				wait()
				order = append(order, i)
			})
		}
		running.Wait()
		note(source, order)
	}
	synctest.Test(t, func(t *testing.T) {
		note("number ", rand.Uint64())
		note("UUID ", uuid.NewString())
		byName, byAddress := map[string]int{}, map[struct{ p *int }]int{}
		for i := range 500 {
			byName[fmt.Sprint(i)], byAddress[struct{ p *int }{&i}] = i, i
		}
		note("order of names ", slices.Collect(maps.Values(byName)))
		note("order of addresses ", slices.Collect(maps.Values(byAddress)))
		race("order of goroutines ", func() { _ = strings.Repeat("garbage", 10_000) })
		race("order of timers ", func() {
			select {
			case <-time.After(time.Second):
			case <-time.After(time.Second):
				time.Sleep(time.Second)
			}
		})
		parent, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		race("order of cancellations ", func() {
			ctx, cancel := context.WithCancel(parent)
			defer cancel()
			<-ctx.Done()
		})
	})
	return s
}
