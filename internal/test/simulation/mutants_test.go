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

// symptom says how a planted bug shows.
type symptom struct {
	finding string              // a pattern; a bug shifts the seed's course, so any other finding may be novaplan's own
	needs   func(features) bool // may be nil
}

func hasChores(f features) bool   { return f.chorePercent > 0 }
func hasReplicas(f features) bool { return f.hasReplicas }

const (
	lostWrite  = `^I2, (continuity|true record|custody)`
	strayGuest = `^(I1|I2|double-run|disk-twice|second-writer)\b`
	falseFence = `^I1: \w calls \w+ fenced`
	surprise   = `^I8, no surprise`
)

var symptoms = map[string]symptom{
	"act_before_commit":       {finding: `^I[1268]\b`},
	"blank_at_takeover":       {finding: `^I2, continuity.* an empty disk`},
	"change_through_any_host": {`^ruined-group`, func(f features) bool { return f.layout.has(sharedGroup) }},
	"compare_paths":           {`^I2, custody: clone`, hasChores},
	"detach_before_stop":      {surprise + `.* loses the disk`, hasChores},
	"drop_backup_parent":      {`^I2, true copies: backup`, hasChores},
	"drop_generation":         {finding: `^I[26]\b`},
	"fence_on_timeout":        {falseFence, features.drillsSilentSwitch},
	"forget_in_flight":        {finding: `^I5`},
	"hide_gaps":               {finding: `^I10`},
	"hide_interruption":       {finding: surprise},
	"ignore_autostart":        {strayGuest, func(f features) bool { return f.hasAutostart && hasChores(f) }},
	"ignore_higher":           {finding: `^I1: the record is behind`},
	"ignore_hold":             {`^I2, custody: the held backup`, func(f features) bool { return hasChores(f) && f.fullEvery == 1 }},
	"ignore_return":           {finding: `is still fenced`},
	"lose_event":              {finding: `nobody started it`},
	"merge_into_needed_base":  {`^I2, (true copies: the snapshot|custody)`, func(f features) bool { return f.snapshotPercent > 0 }},
	"place_before_revoke":     {finding: strayGuest},
	"reboot_after_move":       {finding: surprise},
	"reboot_for_backup":       {surprise, hasChores},
	"roll_back_snapshot":      {lostWrite, hasChores},
	"skip_blocklist":          {strayGuest, features.drillsBlocklist},
	"skip_last_round":         {lostWrite, hasReplicas},
	"skip_merge":              {`^I2, true copies: the replica`, hasReplicas},
	"skip_read_back":          {finding: falseFence},
	"skip_tpm":                {`has the TPM`, func(f features) bool { return f.hasTPMs }},
	"skip_zeroing": {
		`^stale-disk`, func(f features) bool { return f.layout.has(sharedGroup) || f.layout.has(localGroup) },
	},
	"trust_deadline": {finding: strayGuest},
	"trust_local_pool": {
		`^(disk-deleted|I2, custody).*` + legacyFolder, func(f features) bool { return hasChores(f) && !f.isFromNova },
	},
	"trust_old_copy":         {lostWrite, hasChores},
	"trust_old_leader":       {finding: falseFence},
	"trust_one_supply":       {finding: falseFence},
	"trust_unfinished":       {`^I2, true copies: backup`, func(f features) bool { return hasChores(f) && f.stride > 0 }},
	"undo_deletes_used_disk": {finding: `^I2, custody.* is in no file`},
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

// findsBug reports whether a trial shows its bug's symptom while its control, the same without the bug, passes.
func findsBug(t *testing.T, tr trial, control func() (report, error)) bool {
	want, ok := symptoms[tr.Bug]
	if !ok {
		t.Fatalf("%s needs a row in symptoms", tr.Bug)
	}
	if want.needs != nil && !want.needs(drawFeatures(tr.Seed)) {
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
	at := slices.IndexFunc(found, func(f finding) bool { return regexp.MustCompile(want.finding).MatchString(f.Text) })
	if at < 0 {
		t.Logf("%-24s has another symptom with seed %d: %.300s; see %s", tr.Bug, tr.Seed, found[0], with.writeTranscript())
		return false
	}
	if without, err := control(); err != nil || without.failed() {
		t.Logf("%-24s is not judged by seed %d, which fails without it too", tr.Bug, tr.Seed)
		return false
	}
	t.Logf("%-24s found by seed %d: %.300s", tr.Bug, tr.Seed, found[at])
	return true
}
