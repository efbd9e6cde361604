// Package tier lets a test say which command runs it. A test that says nothing runs in every go test and in make test.
//
//	func TestFencing(t *testing.T) {
//		tier.Of(t, tier.CI)
//
// The command gotest finds these calls in the source, so a test's own call must be its first statement.
package tier

import (
	"fmt"
	"os"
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
	top, _, _ := strings.Cut(t.Name(), "/")
	value, _ := declared.Load(top)
	if tiers, _ := value.([]Tier); tier > Test && !slices.Contains(tiers, tier) {
		t.Fatalf("%s has cases for the tier %q, which doesn't run it; add that tier to its call of tier.Of", top, tier)
	}
	current, err := Parse(os.Getenv(Env))
	if err != nil {
		t.Fatalf("%s: %v", Env, err)
	}
	return current >= tier
}
