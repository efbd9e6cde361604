// Package property checks properties with rapid, on the same cases in every run of make test and CI.
package property

import (
	"errors"
	"flag"
	"sync"
	"testing"

	"pgregory.net/rapid"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// setFlags guards rapid's flags, which parallel tests read.
var setFlags sync.Once

// Check is rapid.Check with a fixed seed. In tier.All, which the test must list, the seed is fresh. A failure prints
// the -rapid.seed that repeats it.
func Check(t *testing.T, property func(*rapid.T)) {
	t.Helper()
	searches := tier.Reaches(t, tier.All)
	setFlags.Do(func() {
		// rapid would replay the file of a failed search in the faster tiers.
		err := flag.Set("rapid.nofailfile", "true")
		if !searches && flag.Lookup("rapid.seed").Value.String() == "0" {
			err = errors.Join(err, flag.Set("rapid.seed", "1"))
		}
		if err != nil {
			t.Fatal(err)
		}
	})
	rapid.Check(t, property)
}
