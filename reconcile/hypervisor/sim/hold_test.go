package sim

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// inFolder runs f in virtual time on a world with a journal. do executes a line as another process would.
func inFolder(t *testing.T, f func(t *testing.T, w *World, do func(line string) error)) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		w, err := Open(dir, Options{})
		must(t, err)
		defer w.Close()
		f(t, w, func(line string) error { return DoIn(contextWithTimeout(t, time.Second), dir, line) })
	})
}

func TestHeldCallsWaitForTheirRelease(t *testing.T) {
	inFolder(t, func(t *testing.T, w *World, do func(string) error) {
		a, b := open(t, w, "a1"), open(t, w, "b1")
		must(t, do("hold a1 StartDomain"))
		want(t, "await before a call", do("await a1 StartDomain"), context.DeadlineExceeded)
		started := make(chan error, 3)
		for _, name := range []string{"one", "two", "three"} {
			id := defineGuest(t, a, localPool, name).UUID
			go func() { started <- a.StartDomain(t.Context(), id) }()
		}
		wantRunning := func(n int) {
			t.Helper()
			wait(time.Second)
			if running := len(w.Truth().Runs); running != n || len(started) != n {
				t.Fatalf("%d guests run and %d calls have ended, want %d", running, len(started), n)
			}
		}
		must(t, do("await a1 StartDomain 3"))
		wantRunning(0)
		must(t, do("release a1 StartDomain 1"))
		wantRunning(1)
		want(t, "await a released call", do("await a1 StartDomain 3"), context.DeadlineExceeded)
		must(t, do("release a1 StartDomain"))
		wantRunning(3)
		for range 3 {
			must(t, <-started)
		}
		must(t, a.StartDomain(t.Context(), defineGuest(t, a, localPool, "later").UUID))

		must(t, do("hold a1 *"))
		must(t, b.StartDomain(t.Context(), defineGuest(t, b, localPool, "elsewhere").UUID))
		_, err := w.OpenDirect("a1").ListDomains(t.Context())
		must(t, err)
	})
}

func TestHeldCallThatIsGivenUpHasNoEffect(t *testing.T) {
	inFolder(t, func(t *testing.T, w *World, do func(string) error) {
		a := open(t, w, "a1")
		id := defineGuest(t, a, localPool, "web").UUID
		must(t, do("hold * *"))
		want(t, "start", a.StartDomain(contextWithTimeout(t, time.Second), id), hypervisor.ErrUnknown)
		want(t, "await", do("await * *"), context.DeadlineExceeded)
		must(t, do("release * *"))
		wait(time.Second)
		wantPower(t, w, "a1", id, hypervisor.PowerOff)
	})
}

func TestHoldsOutliveAProcessButItsCallsDoNot(t *testing.T) {
	dir := t.TempDir()
	must(t, DoIn(t.Context(), dir, "hold * StartDomain"))
	h := string(holdIn(dir, "*", "StartDomain"))
	must(t, os.WriteFile(filepath.Join(h, "call1"), nil, 0o600))
	must(t, DoIn(t.Context(), dir, "down a1"))
	if calls, err := os.ReadDir(h); err != nil || len(calls) > 0 {
		t.Errorf("the hold has %v: %v", calls, err)
	}
}

func TestHoldsRefuseNonsense(t *testing.T) {
	inFolder(t, func(t *testing.T, w *World, do func(string) error) {
		for line, why := range map[string]string{
			"hold a1": "want HOST METHOD", "hold a1 StartDomain 2": "want HOST METHOD",
			"await a1 StartDomain 0": "not a number", "release a1 StartDomain all": "not a number",
			"await a1 StartDomain": "no such hold", "release a1 StartDomain": "no such hold",
		} {
			if err := do(line); err == nil || !strings.Contains(err.Error(), why) {
				t.Errorf("%s: %v, want %q", line, err, why)
			}
		}
		if err := w.Do("hold a1 StartDomain"); err == nil || !strings.Contains(err.Error(), "DoIn") {
			t.Errorf("a hold from within: %v", err)
		}
	})
}
