package simulation

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/novaplan/novaplan/internal/test/simulation/replay"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const (
	bugsFile = "../../mutant/mutant.go"
	bugEnv   = "NOVAPLAN_PLANTED"
)

// buildWithBugs builds the tests in a folder of bin/test. One build serves all bugs: in its copy of bugsFile, the
// constants are variables that the environment sets.
func buildWithBugs(build func(string, replay.Overlay) (string, error), folder string) (string, error) {
	here, err := os.Getwd()
	if err != nil {
		return "", err
	}
	source, err := os.ReadFile(bugsFile)
	if err != nil {
		return "", err
	}
	text := strings.NewReplacer(
		`const planted = ""`, `import "os"; var planted = os.Getenv("`+bugEnv+`")`, "const (", "var (",
	).Replace(string(source))
	return build(filepath.Join(here, "../../../bin/test", folder), replay.Overlay{filepath.Join(here, bugsFile): text})
}

// canShow reports whether a seed has what a bug needs in order to show.
func canShow(bug string, f features) bool {
	switch bug {
	case "change_through_any_host":
		return f.layout.has(sharedGroup)
	case "skip_zeroing":
		return f.layout.has(sharedGroup) || f.layout.has(localGroup)
	case "skip_blocklist":
		return f.layout.has(cephPool) && f.hasLeases
	case "skip_merge", "skip_last_round":
		return f.hasReplicas
	case "skip_tpm":
		return f.hasTPMs
	case "trust_local_pool":
		return f.chorePercent > 0 && !f.isFromNova
	case "compare_paths", "drop_backup_parent", "reboot_for_backup", "roll_back_snapshot", "trust_old_copy":
		return f.chorePercent > 0
	}
	return true
}

// TestPlantedBugs simulates hours with each bug, until a seed fails that passes without the bug.
func TestPlantedBugs(t *testing.T) {
	tier.Of(t, tier.All)
	if testing.Short() {
		t.Skip("-short is for the race detector, which planted bugs are built without")
	}
	source, err := os.ReadFile(bugsFile)
	bugs := regexp.MustCompile(`planted == "(\w+)"`).FindAllStringSubmatch(string(source), -1)
	if len(bugs) == 0 {
		t.Fatalf("%s lists no bugs: %v", bugsFile, err)
	}
	trials, isOrdinary := hoursFrom(cmp.Or(*firstSeed, 1), cmp.Or(*hours, 60)), !canReplay(t)
	controls := make([]func() (report, error), len(trials))
	for i := range trials {
		trials[i].Ordinary = isOrdinary
		controls[i] = sync.OnceValues(func() (report, error) { return trials[i].run(t.Context()) })
	}
	for _, bug := range bugs {
		t.Run(bug[1], func(t *testing.T) {
			t.Parallel()
			for i, tr := range trials {
				tr.Bug = bug[1]
				if findsBug(t, tr, controls[i]) {
					return
				}
			}
			t.Errorf("%-24s NOT FOUND by %d seeds", bug[1], len(trials))
		})
	}
}

// findsBug reports whether a trial finds fault with novaplan while its control, the same without the bug, passes.
func findsBug(t *testing.T, tr trial, control func() (report, error)) bool {
	if !canShow(tr.Bug, drawFeatures(tr.Seed)) {
		return false
	}
	with, err := tr.run(t.Context())
	if err != nil {
		t.Logf("%-24s has no report with seed %d: %.1000s", tr.Bug, tr.Seed, err)
	}
	found := slices.Concat(with.Findings.of(safety), with.Findings.of(stuck))
	if len(found) == 0 {
		return false
	}
	if without, err := control(); err != nil || without.failed() {
		t.Logf("%-24s is not judged by seed %d, which fails without it too", tr.Bug, tr.Seed)
		return false
	}
	t.Logf("%-24s found by seed %d: %.300s", tr.Bug, tr.Seed, found[0])
	return true
}
