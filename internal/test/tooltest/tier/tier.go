// Package tier lets a test say which command runs it.
//
//	func TestFencing(t *testing.T) {
//		tier.Of(t, tier.All)
//
// The command gotest finds these calls in the source, so a test's own call must be its first statement. A test that
// says nothing runs in make test, unless gotest finds that it uses something that belongs in CI.
package tier

import (
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
)

// Tier is a set of tests that run together. A greater tier is slower.
type Tier int

// The tiers.
const (
	Quick  Tier = iota // go test, and make test
	Test               // make test
	CI                 // make test-ci, which .ci/run calls
	All                // make test-all
	Manual             // measurements and tests on whole machines, which have targets of their own
)

// Env is the environment variable that names the slowest tier to run.
const Env = "NOVAPLAN_TEST_TIER"

// Deferred begins the reason of a test that is skipped because it belongs to a slower tier.
const Deferred = "belongs to a slower tier"

// Independent is logged by a subtest that has a tier of its own, and so doesn't depend on its siblings.
const Independent = "this case has a tier of its own"

// RaceInAll is a line in the comment of a test that only make test-all runs under the race detector. The test's own
// tier still runs it without.
const RaceInAll = "//tier:race all"

var names = []string{"quick", "test", "ci", "all", "manual"}

func (t Tier) String() string { return names[t] }

// Parse returns the tier with a name, in any case. The empty name stands for Quick.
func Parse(name string) (Tier, error) {
	i := slices.Index(names, strings.ToLower(name))
	if i < 0 && name != "" {
		return Quick, fmt.Errorf("there is no tier %q; use one of %s", name, strings.Join(names, ", "))
	}
	return Tier(max(i, 0)), nil
}

// declared holds the tiers of the top-level tests, by name.
var declared sync.Map

// Of skips the test unless the run reaches its first tier. A test that takes more cases in slower tiers lists those
// too, and runs again in each. Its subtests then call Of with one of them, or it asks Reaches.
func Of(t testing.TB, first Tier, slower ...Tier) {
	t.Helper()
	isSubtest := strings.Contains(t.Name(), "/")
	if !isSubtest {
		declared.Store(t.Name(), append([]Tier{first}, slower...))
	}
	if !Reaches(t, first) {
		t.Skipf("%s: set %s=%s", Deferred, Env, first)
	}
	if isSubtest {
		t.Log(Independent)
	}
}

// Reaches reports whether the run includes a tier. It fails a test that asks for a tier that never starts it, because
// the cases that it keeps for that tier would never run.
func Reaches(t testing.TB, tier Tier) bool {
	t.Helper()
	if tier > Test && !slices.Contains(tiersOf(t), tier) {
		t.Fatalf("the test has cases for the tier %q, which doesn't run it; add that tier to its call of tier.Of", tier)
	}
	return current(t) >= tier
}

// Samples reports whether a test that is whole in a tier should take only some of its cases: in faster tiers, and with
// -short.
func Samples(t testing.TB, whole Tier) bool {
	t.Helper()
	return !Reaches(t, whole) || testing.Short()
}

// Require is for helpers that give a test something slow, or something that only a slower tier installs. With CI it
// puts their callers into CI, because gotest finds the call in the source, and go test runs them only if -run asks for
// them. A test that requires a slower tier must name it, and fails otherwise.
func Require(t testing.TB, tier Tier, what string) {
	t.Helper()
	switch _, isTest := t.(*testing.T); {
	case !isTest || current(t) >= tier:
	case tier != CI || os.Getenv(Env) != "":
		t.Fatalf("a test that uses %s belongs to the tier %q or a slower one; say so with tier.Of", what, tier)
	case runPattern() == "" && !hasLabTag():
		t.Skipf("%s, because it uses %s: set %s=%s", Deferred, what, Env, tier)
	}
}

// tiersOf returns the tiers of t's top-level test.
func tiersOf(t testing.TB) []Tier {
	top, _, _ := strings.Cut(t.Name(), "/")
	tiers, _ := declared.LoadOrStore(top, []Tier{Quick})
	return tiers.([]Tier)
}

// current returns the slowest tier of this run. Unless Env says which, go test runs what it was asked for: with -run or
// the tag lab a test runs as in its first tier, and a pattern with a slash chooses among all of its cases.
func current(t testing.TB) Tier {
	t.Helper()
	name, pattern := os.Getenv(Env), runPattern()
	switch {
	case name == "" && strings.Contains(pattern, "/"):
		return All
	case name == "" && (pattern != "" || hasLabTag()):
		return min(tiersOf(t)[0], All)
	}
	tier, err := Parse(name)
	if err != nil {
		t.Fatalf("%s: %v", Env, err)
	}
	return tier
}

func runPattern() string { return flag.Lookup("test.run").Value.String() }

var hasLabTag = sync.OnceValue(func() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.ContainsFunc(info.Settings, func(s debug.BuildSetting) bool {
		return s.Key == "-tags" && slices.Contains(strings.Split(s.Value, ","), "lab")
	})
})
