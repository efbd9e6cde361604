package reconcile_test

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// maxFirstTierFleets keeps make test within its time. Loops make many of the fleets, so only a run can count them.
const maxFirstTierFleets = 3400

func TestMain(m *testing.M) {
	tooltest.RunWithLessGC(m)
	if os.Getenv(tier.Env) != tier.Test.String() {
		return
	}
	if err := checkFleetCount(); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

// checkFleetCount returns an error if the tests have called newFleet too often, and names those with the most calls.
func checkFleetCount() error {
	total, byTest := 0, map[string]int{}
	for name, count := range fleetCounts.Range {
		test, _, _ := strings.Cut(name.(string), "/")
		fleets := int(count.(*atomic.Int64).Load())
		byTest[test] += fleets
		total += fleets
	}
	if total <= maxFirstTierFleets {
		return nil
	}
	tests := slices.SortedFunc(maps.Keys(byTest), func(a, b string) int { return byTest[b] - byTest[a] })
	var most strings.Builder
	for _, test := range tests[:min(10, len(tests))] {
		fmt.Fprintf(&most, "\n%6d %s", byTest[test], test)
	}
	return fmt.Errorf("make test simulates %d fleets, and the limit is %d: sample a loop with tier.Samples, or begin "+
		"a rare test with tier.Of(t, tier.CI); these tests have the most:%s", total, maxFirstTierFleets, &most)
}
