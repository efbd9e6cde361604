package main

import (
	"hash/crc32"
	"path/filepath"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// mainJob is the only test that make test runs whatever it uses.
const mainJob = "e2e TestQuickstart"

// leftToCI lists the folders whose tests make test leaves to CI, with their subfolders. Most take longer to build than
// to run, and make test reaches their code through the scripts, the main job and the packages above them.
var leftToCI = []string{
	"cmd/novaplan/internal", "internal/server", "internal/test/labtest", "packaging", "planner/internal",
	"reconcile/doctor", "reconcile/driftcontrol", "reconcile/housekeeping", "reconcile/hypervisor",
	"reconcile/internal/chore", "reconcile/internal/connections", "reconcile/internal/progress", "reconcile/observe",
	"reconcile/operation", "reconcile/remedy", "spec/lang/gitsource", "spec/watch",
}

// A package with more than maxRaced tests that use nothing in real time runs the same goroutines again and again. CI
// gives one in raceSample of those tests to the race detector, and make test-all the others.
const (
	maxRaced   = 100
	raceSample = 8
)

func isSlow(t tier.Tier) bool { return t >= tier.CI }

// fastestTier returns the fastest tier that may run a test, by what it uses and where it is.
func fastestTier(t test) tier.Tier {
	isInside := func(dir string) bool { return strings.HasPrefix(filepath.ToSlash(t.folder.path)+"/", dir+"/") }
	switch {
	case t.uses == awsSDK:
		return tier.All
	case t.uses != "" && t.String() != mainJob, slices.ContainsFunc(leftToCI, isInside):
		return tier.CI
	}
	return tier.Quick
}

// deriveTiers moves tests out of tiers that are too fast for them, and samples large packages for the race detector.
func deriveTiers(tests []test, graph useGraph) {
	virtual := map[string]int{} // by package
	for i := range tests {
		t := &tests[i]
		t.uses = graph.slowUse(*t)
		if t.uses == "" {
			virtual[t.Package]++
		}
		if fastest := fastestTier(*t); t.tiers[0] < fastest {
			slower := slices.DeleteFunc(t.tiers, func(own tier.Tier) bool { return own <= fastest })
			t.tiers = append([]tier.Tier{fastest}, slower...)
		}
	}
	for i, t := range tests {
		// The name decides, so that a new test doesn't change the sample.
		if t.uses == "" && virtual[t.Package] > maxRaced && crc32.ChecksumIEEE([]byte(t.Test))%raceSample != 0 {
			tests[i].raceTier = tier.All
		}
	}
}
