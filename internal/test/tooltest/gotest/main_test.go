package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const header = `package sample
import ("testing"; "sample/tier")
var _ = tier.Quick
`

// helpers let a sample's tests record that they ran, and fail only at their first run.
const helpers = `package sample
import ("os"; "testing")
func ran(t *testing.T) {
	old, _ := os.ReadFile("ran")
	os.WriteFile("ran", append(old, t.Name()[4:]+" "...), 0o600)
}
func first(t *testing.T) bool { ran(t); return os.Mkdir("_"+t.Name()[:8], 0o700) == nil }
func guests(t *testing.T) { t.Run("lab", func(t *testing.T) { t.Error("` + tooltest.HadGuests + `") }) }
`

const labHeader = "//go:build lab\n\n" + header

// enterSample makes a module with these files and a copy of package tier the current directory.
func enterSample(t *testing.T, files map[string]string) {
	source, err := os.ReadFile("../tier/tier.go")
	files["tier/tier.go"], files["helpers_test.go"] = string(source), helpers
	files["go.mod"] = "module sample\ngo 1.27\n"
	t.Chdir(t.TempDir())
	for name, text := range files {
		err = errors.Join(err, os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(text), 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
}

// takeRan returns the tests that have run since the last call.
func takeRan() string {
	ran, _ := os.ReadFile("ran") // There is no file if none has.
	_ = os.Remove("ran")
	return strings.TrimSpace(string(ran))
}

// call is a command line, with sudo if root runs it, and what it must do.
type call struct {
	args, ran string
	fails     bool
	says      []string
}

func expect(t *testing.T, calls ...call) {
	t.Helper()
	for _, c := range calls {
		args, isRoot := strings.CutPrefix(c.args, "sudo ")
		o, err := parseOptions(strings.Fields(args))
		var out strings.Builder
		o.isRoot = isRoot
		if err == nil {
			err = run(t.Context(), &out, o)
		}
		if err != nil {
			out.WriteString(err.Error())
		}
		lacks := func(s string) bool { return !strings.Contains(out.String(), s) }
		if ran := takeRan(); ran != c.ran || (err != nil) != c.fails || slices.ContainsFunc(c.says, lacks) {
			// The sample's marker must not get this test repeated.
			t.Errorf("%+v ran %q:\n%s", c, ran, strings.ReplaceAll(out.String(), tooltest.HadGuests, "guests"))
		}
	}
}

func TestEachTierRunsItsTests(t *testing.T) {
	tier.Of(t, tier.CI)
	enterSample(t, map[string]string{
		"a_test.go": header + `
func TestPlain(t *testing.T) { ran(t) }
func TestSkips(t *testing.T) { t.Skip("the reason") }
func TestSlow(t *testing.T) { tier.Of(t, tier.CI); ran(t) }
func TestServer(t *testing.T) { tier.Require(t, tier.CI, "a server"); ran(t) }
func TestByHand(t *testing.T) { tier.Of(t, tier.Manual); ran(t) }
func TestMany(t *testing.T) {
	tier.Of(t, tier.Test, tier.All)
	t.Run("common", ran)
	t.Run("rare", func(t *testing.T) { tier.Of(t, tier.All); ran(t) })
}`,
		"lab_test.go": labHeader + `func TestHosts(t *testing.T) { tier.Of(t, tier.CI); ran(t) }`,
	})
	expect(t,
		call{args: "sudo test", ran: "Plain Many/common", says: []string{
			"the reason\n    sample TestSkips", "=== processor time of unit", " s  sample\n", " s  compiling and linking",
		}},
		call{args: "-from ci ci", ran: "Slow Server", says: []string{"use sudo\n    sample TestHosts"}},
		call{args: "-part lab ci", fails: true, says: []string{"all selected tests were left out"}},
		call{args: "sudo -from ci ci", ran: "Slow Server Hosts"},
		call{args: "sudo -part unit,lab all", ran: "Plain Slow Server Many/common Many/rare Hosts"},
		call{args: "-list -run Server ci", says: []string{"[ci]\tsample\tTestServer\tuses a server"}},
		call{args: "-run Many/rare all", ran: "Many/rare"},
		call{args: "-run Many/typo all", fails: true, says: []string{"none of its cases"}},
		call{args: "-run Many/rare test", fails: true, says: []string{"none of its cases"}},
		call{args: "-run Slow test", fails: true, says: []string{"no test of this tier matches"}},
		call{args: "-part race test", fails: true, says: []string{"it has unit, lab"}},
	)
	t.Setenv(tier.Env, "")
	for args, want := range map[string]string{
		"": "Plain", "-run Slow|Server|ByHand|Many": "Slow Server Many/common", "-run Many/rare": "Many/rare",
		"-tags lab": "Plain Slow Server Many/common Hosts",
	} {
		out, err := exec.Command("go", strings.Fields("test -vet=off "+args)...).CombinedOutput()
		if got := takeRan(); got != want || err != nil {
			t.Errorf("go test %s ran %q, want %q: %v\n%s", args, got, want, err, out)
		}
	}
}

func TestRaceDetectorTakesATestInASlowerTier(t *testing.T) {
	enterSample(t, map[string]string{"a_test.go": header + `
func serve() {
	go serve()
}
func TestPlain(t *testing.T) {}
// TestSweep is slow.
//
` + tier.RaceInAll + `
func TestSweep(t *testing.T) {}`})
	for args, want := range map[string]string{
		"-part unit test":          "TestPlain TestSweep",
		"-part race ci":            "TestPlain",
		"-part race all":           "TestPlain TestSweep",
		"-part race -from all all": "TestSweep",
	} {
		if got := selectedTests(t, args); strings.Join(got, " ") != want {
			t.Errorf("%s takes %q, want %q", args, got, want)
		}
	}
}

// selectedTests returns the names of the tests that a command line selects in its first part.
func selectedTests(t *testing.T, args string) (names []string) {
	tests, readErr := readInventory(".")
	o, err := parseOptions(strings.Fields(args))
	parts, selectErr := selectParts(tests, o)
	if err := errors.Join(readErr, err, selectErr); err != nil {
		t.Fatalf("%s: %v", args, err)
	}
	for _, found := range parts[0].tests {
		names = append(names, found.Test)
	}
	return names
}

func TestBadDeclarationsAreRefused(t *testing.T) {
	enterSample(t, map[string]string{
		"a_test.go": header + `func TestLate(t *testing.T) { t.Parallel(); tier.Of(t, tier.CI) }
func TestComputed(t *testing.T) { tier.Of(t, ci) }
func TestUnsorted(t *testing.T) { tier.Of(t, tier.All, tier.CI) }`,
		"lab_test.go": labHeader + `func TestSilent(t *testing.T) {}`,
		"odd_test.go": "//go:build nightly\n\n" + header + `func TestHidden(t *testing.T) {}`,
	})
	expect(t, call{args: "test", fails: true, says: []string{
		"a_test.go:4:1: TestLate must call", "TestComputed must give", "TestUnsorted must give",
		"TestSilent uses the lab", "TestHidden has a build constraint",
	}})
}

//tier:race all
func TestEveryTestOfTheModuleHasATier(t *testing.T) {
	tests, err := readInventory("../../../..")
	if err != nil || !slices.ContainsFunc(tests, func(found test) bool { return found.Test == t.Name() }) {
		t.Fatalf("found %d tests: %v", len(tests), err)
	}
	if !slices.ContainsFunc(tests, func(found test) bool { return found.String() == mainJob && !isSlow(found.tiers[0]) }) {
		t.Errorf("make test doesn't run the main job, %s", mainJob)
	}
	for _, found := range tests {
		hasTarget := strings.HasSuffix(found.Package, "/e2e/kvm") || strings.HasPrefix(found.String(), "e2e TestFigures")
		if slices.Contains(found.tiers, tier.Manual) && !hasTarget {
			t.Errorf("%s is manual, but neither make test-kvm nor make bench-hosts runs it", found.name)
		}
	}
}

func TestNoTestIsLeftOutInSilence(t *testing.T) {
	tier.Of(t, tier.CI)
	enterSample(t, map[string]string{
		"a_test.go": header + `
func slow(t *testing.T) { tier.Of(t, tier.CI) }
func TestHelper(t *testing.T) { slow(t) }
func TestCase(t *testing.T) { t.Run("slow", slow) }
func TestCeph(t *testing.T) { tier.Require(t, tier.All, "Ceph") }`,
		"idle/a_test.go":   header + "func TestMain(*testing.M) {}\nfunc TestNever(*testing.T) {}",
		"broken/a_test.go": header + "func TestBroken(*testing.T) { typo() }",
	})
	expect(t,
		call{args: "-run Never test", fails: true, says: []string{"NOT FINISHED:\n    idle TestNever"}},
		call{args: "test", fails: true, says: []string{
			"3 FAILED", "no tier runs it", "which doesn't run it", "uses Ceph belongs to", "undefined: typo",
		}},
	)
}

func TestRunGoesOnAfterFailuresAndResumes(t *testing.T) {
	tier.Of(t, tier.CI)
	enterSample(t, map[string]string{
		"Makefile": "check: ; printf 'check ' >>ran; ! mkdir _check\nfuzz: ; printf 'fuzz ' >>ran\n",
		"a_test.go": header + `
func TestPanics(t *testing.T) { if first(t) { panic("a bug") } }
func TestCrashes(t *testing.T) { if first(t) { go panic("another"); select {} } }
func TestMany(t *testing.T) {
	tier.Of(t, tier.All)
	t.Run("setup", ran)
	t.Run("it's/(good)", func(t *testing.T) { tier.Of(t, tier.All); ran(t) })
	t.Run("it's/bad", func(t *testing.T) { tier.Of(t, tier.All); if first(t) { t.Fail() } })
}
func TestLast(t *testing.T) { ran(t) }`,
	})
	const all = "-part check,unit,fuzz all"
	expect(t,
		call{args: all, ran: "check Panics Crashes Many/setup Many/it's/(good) Many/it's/bad Last fuzz", fails: true,
			says: []string{"1 passed, 3 FAILED", "FAILED:\n    make check", "a bug", "another", "RESUME=1"}},
		call{args: "-run Many/setup all", ran: "Many/setup"},
		call{args: "-resume " + all, ran: "check Panics Crashes Many/setup Many/it's/bad"},
		call{args: "-resume " + all, says: []string{"4 passed earlier"}},
		call{args: "-run Last all", ran: "Last"},
	)
}

func TestOnlyTestsWithGuestsAreRepeated(t *testing.T) {
	tier.Of(t, tier.CI)
	enterSample(t, map[string]string{"a_test.go": header + `
func TestUnit(t *testing.T) { if first(t) { t.Error("a race") } }
func TestGuests(t *testing.T) { if first(t) { guests(t) } }
func TestBoots(t *testing.T) { if first(t) { guests(t) } }
func TestPanics(t *testing.T) { if first(t) { guests(t); panic("a bug") } }
func TestAlways(t *testing.T) { ran(t); guests(t) }`})
	expect(t,
		call{args: "-run Guests test", ran: "Guests Guests", says: []string{"1 failed once and passed when repeated"}},
		call{args: "-run Boots|Unit test", ran: "Unit Boots Boots", fails: true, says: []string{"a race"}},
		call{args: "-run Panics test", ran: "Panics", fails: true, says: []string{"a bug"}},
		call{args: "-run Always test", ran: "Always Always", fails: true, says: []string{"once more"}},
	)
}
