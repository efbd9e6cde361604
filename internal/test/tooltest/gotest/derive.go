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
	"cmd/novaplan/internal", "internal/server", "internal/test/deps", "internal/test/labtest", "packaging",
	"planner/internal", "reconcile/doctor", "reconcile/driftcontrol", "reconcile/housekeeping",
	"reconcile/hypervisor", "reconcile/internal/chore", "reconcile/internal/connections", "reconcile/internal/progress",
	"reconcile/observe", "reconcile/operation", "reconcile/remedy", "spec/lang/gitsource", "spec/watch",
}

// make test runs one in testSample of the tests of a package that has more than maxInTest, and CI the others.
const (
	maxInTest  = 300
	testSample = 3
)

// leftToAllUnderRace lists the folders that only make test-all runs under the race detector, with their subfolders. CI
// reaches their goroutines through the scripts with servers, and saves a binary for each.
var leftToAllUnderRace = []string{
	"cmd/novaplan/internal", "internal", "packaging", "reconcile/backup", "reconcile/disk", "reconcile/doctor",
	"reconcile/hypervisor/sim", "reconcile/observe", "reconcile/operation", "spec",
}

// A package with more than maxRaced tests that use nothing in real time runs the same goroutines again and again. CI
// gives one in raceSample of those tests to the race detector, and make test-all the others.
const (
	maxRaced   = 100
	raceSample = 16
)

func isSlow(t tier.Tier) bool { return t >= tier.CI }

func (t test) isInside(dir string) bool {
	return strings.HasPrefix(filepath.ToSlash(t.folder.path)+"/", dir+"/")
}

// isSampled reports whether a test is in a sample of one in n. Its name decides, so a new test changes no sample.
func (t test) isSampled(n uint32) bool { return crc32.ChecksumIEEE([]byte(t.Test))%n == 0 }

// fastestTier returns the fastest tier that may run a test, by what it uses, where it is, and how many tests without
// real time its package has.
func fastestTier(t test, virtual int) tier.Tier {
	switch {
	case t.uses == awsSDK:
		return tier.All
	case t.uses != "" && t.String() != mainJob, slices.ContainsFunc(leftToCI, t.isInside),
		virtual > maxInTest && !t.isSampled(testSample):
		return tier.CI
	}
	return tier.Quick
}

// deriveTiers moves tests out of tiers that are too fast for them, and samples large packages.
func deriveTiers(tests []test, graph useGraph) {
	virtual := map[string]int{} // by package
	for i := range tests {
		t := &tests[i]
		t.uses = graph.slowUse(*t)
		if t.uses == "" {
			virtual[t.Package]++
		}
	}
	for i := range tests {
		t := &tests[i]
		if fastest := fastestTier(*t, virtual[t.Package]); t.tiers[0] < fastest {
			slower := slices.DeleteFunc(t.tiers, func(own tier.Tier) bool { return own <= fastest })
			t.tiers = append([]tier.Tier{fastest}, slower...)
		}
		if slices.ContainsFunc(leftToAllUnderRace, t.isInside) ||
			t.uses == "" && virtual[t.Package] > maxRaced && !t.isSampled(raceSample) {
			t.raceTier = tier.All
		}
	}
}
