package main

import (
	"hash/crc32"
	"slices"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// mainJob is the only test that make test runs whatever it uses.
const mainJob = "e2e TestQuickstart"

// A package with more than maxRaced tests that use nothing in real time runs the same goroutines again and again. CI
// gives one in raceSample of those tests to the race detector, and make test-all the others.
const (
	maxRaced   = 100
	raceSample = 4
)

func isSlow(t tier.Tier) bool { return t >= tier.CI }

// deriveTiers puts the tests that use something slow into CI, and samples large packages for the race detector.
func deriveTiers(tests []test, graph useGraph) {
	virtual := map[string]int{} // by package
	for i := range tests {
		t := &tests[i]
		t.uses = graph.slowUse(*t)
		if t.uses == "" {
			virtual[t.Package]++
		} else if !isSlow(t.tiers[0]) && t.String() != mainJob {
			slower := slices.DeleteFunc(t.tiers, func(own tier.Tier) bool { return own <= tier.CI })
			t.tiers = append([]tier.Tier{tier.CI}, slower...)
		}
	}
	for i, t := range tests {
		// The name decides, so that a new test doesn't change the sample.
		if t.uses == "" && virtual[t.Package] > maxRaced && crc32.ChecksumIEEE([]byte(t.Test))%raceSample != 0 {
			tests[i].raceTier = tier.All
		}
	}
}
