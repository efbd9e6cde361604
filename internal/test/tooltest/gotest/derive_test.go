package main

import (
	"os"
	"slices"
	"testing"
)

// maxFirstTierBinaries keeps make test within its time, much of which goes into compiling and linking tests.
const maxFirstTierBinaries = 64

//tier:race all
func TestFirstTierHasFewBinaries(t *testing.T) {
	t.Chdir("../../../..")
	tests, err := readInventory(".")
	if err != nil {
		t.Fatal(err)
	}
	binaries := map[string]bool{}
	for _, found := range tests {
		if !isSlow(found.tiers[0]) {
			binaries[found.Package] = true
		}
	}
	if len(binaries) > maxFirstTierBinaries {
		t.Errorf("make test builds %d test binaries, and the limit is %d: add a folder that seldom changes to "+
			"leftToCI in derive.go; `make test LIST=1` lists the packages", len(binaries), maxFirstTierBinaries)
	}
	for _, dir := range slices.Concat(leftToCI, leftToAllUnderRace) {
		if _, err := os.Stat(dir); err != nil {
			t.Errorf("a list of folders is out of date: %v", err)
		}
	}
}
