package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// The sample is only parsed, so it needn't compile.
func TestTierFollowsFromWhatATestUses(t *testing.T) {
	const header = `package sample
import ("net/http/httptest"; "os/exec"; "sample/sitetest"; "sample/product"; "testing/synctest"; clock "time")
`
	enterSample(t, map[string]string{
		"a_test.go": header + `
func pause() { clock.Sleep(1) }
var steps = map[string]func(){"pause": pause}
type slow struct{}
func (*slow) read() { pause() }
type fast struct{}
func (fast) read() {}
func newSlow() *slow

func TestPure(t *testing.T)       { product.Poll(); exec.Command("git").Run() }
func TestHelper(t *testing.T)     { pause() }
func TestTable(t *testing.T)      { steps["pause"]() }
func TestMethod(t *testing.T)     { newSlow().read() }
func TestOtherType(t *testing.T)  { fast{}.read() }
func TestIdleMethod(t *testing.T) { newSlow() }
func TestShadow(t *testing.T)     { pause := 1; t.Log(pause) }
func TestTimer(t *testing.T)      { <-time.After(1) }
func TestGuard(t *testing.T)      { select { case <-done: case <-time.After(1): t.Fatal() } }
func TestPoll(t *testing.T)       { select { case <-done: case <-time.After(1): } }
func TestGoroutine(t *testing.T)  { go t.Log() }
func TestGroup(t *testing.T)      { group.Go(t.Fail) }
func TestBubble(t *testing.T)     { synctest.Test(t, func(t *testing.T) { go pause() }) }
func TestProcess(t *testing.T)    { synctest.Test(t, nil); exec.Command("git").Start() }
func TestServer(t *testing.T)     { httptest.NewServer(nil) }
func TestBrowser(t *testing.T)    { sitetest.Browse(t) }
func TestInsists(t *testing.T)    { tier.Of(t, tier.Test, tier.All); pause() }
func TestRare(t *testing.T)       { tier.Of(t, tier.All); pause() }
func TestCase(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	t.Run("rare", func(t *testing.T) { tier.Of(t, tier.All); pause() })
}`,
		"lab_test.go":           labHeader + `func TestHosts(t *testing.T) { tier.Of(t, tier.Test) }`,
		"e2e/lab_test.go":       labHeader + `func TestQuickstart(t *testing.T) { tier.Of(t, tier.Test) }`,
		"ec2/a_test.go":         header + `func TestBesideTheSDK(t *testing.T) {}`,
		"ec2/b_test.go":         `package ec2; import "github.com/aws/aws-sdk-go-v2/aws"`,
		"packaging/a/a_test.go": header + `func TestListed(t *testing.T) {}`,
		"packagings/a_test.go":  header + `func TestUnlisted(t *testing.T) {}`,
		"product/product.go":    header + `func Poll() { clock.Sleep(1) }`,
		"sitetest/site.go":      header + `func Browse(t *testing.T) { tier.Require(t, tier.CI, "a browser") }`,
	})
	tests, err := readInventory(".")
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]string{}
	for _, found := range tests {
		got[strings.TrimPrefix(found.Test, "Test")] = strings.TrimSpace(fmt.Sprintln(found.tiers, found.uses))
	}
	const quick, ci = "[quick]", "[ci] "
	want := map[string]string{
		"Pure": quick, "OtherType": quick, "IdleMethod": quick, "Shadow": quick, "Guard": quick, "Bubble": quick,
		"Helper": ci + realWait, "Table": ci + realWait, "Method": ci + realWait, "Timer": ci + realWait,
		"Poll":      ci + realWait,
		"Goroutine": ci + realGoroutine, "Group": ci + realGoroutine, "Process": ci + backgroundProcess,
		"Server": ci + realServer, "Browser": ci + "a browser", "Hosts": ci + realHosts,
		"Insists": "[ci all] " + realWait, "Rare": "[all] " + realWait, "Case": "[quick all]",
		"Quickstart": "[test] " + realHosts, "BesideTheSDK": "[all] " + awsSDK, "Listed": "[ci]", "Unlisted": quick,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestRaceDetectorSamplesLargePackagesInCI(t *testing.T) {
	large := header + "func serve() {\n\tgo serve()\n}\n"
	for i := range 2 * maxRaced {
		large += fmt.Sprintf("func TestVirtual%d(t *testing.T) {}\nfunc TestReal%[1]d(t *testing.T) { serve() }\n", i)
	}
	enterSample(t, map[string]string{"a_test.go": large})
	count := func(args, prefix string) (n int) {
		for _, name := range selectedTests(t, args) {
			if strings.HasPrefix(name, prefix) {
				n++
			}
		}
		return n
	}
	sample, rest := count("-part race ci", "TestVirtual"), count("-part race -from all all", "TestVirtual")
	if sample == 0 || sample > maxRaced || sample+rest != 2*maxRaced {
		t.Errorf("of %d tests in virtual time, CI takes %d and make test-all adds %d", 2*maxRaced, sample, rest)
	}
	if n := count("-part race ci", "TestReal"); n != 2*maxRaced {
		t.Errorf("of %d tests in real time, CI takes %d", 2*maxRaced, n)
	}
}

func TestFirstTierSamplesVeryLargePackages(t *testing.T) {
	large := header
	for i := range 2 * maxInTest {
		large += fmt.Sprintf("func TestVirtual%d(t *testing.T) {}\n", i)
	}
	enterSample(t, map[string]string{"a_test.go": large})
	sample, rest := len(selectedTests(t, "-part unit test")), len(selectedTests(t, "-part unit -from ci ci"))
	if sample == 0 || sample > maxInTest || sample+rest != 2*maxInTest {
		t.Errorf("of %d tests, make test takes %d and CI adds %d", 2*maxInTest, sample, rest)
	}
}
