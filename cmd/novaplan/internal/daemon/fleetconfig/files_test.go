package fleetconfig

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/archive"
)

func TestNoMemberDeletesArchivesThatItKeptBefore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		f.start("alpha", `archive { dir = "/a" }`, f.key)
		expect := func(m *member, dir string, keep, days int, spared int64) {
			t.Helper()
			want := archive.Schedule{Dir: dir, Interval: time.Hour, Keep: keep, KeepDaily: days, SpareBefore: spared}
			if got := m.InForce().Archive; got != want {
				t.Errorf("%s goes by %+v, want %+v", m.name, got, want)
			}
		}
		beta := f.start("beta", "archive {\ndir = \"/nas\"\nkeep = 48\nkeep_daily = 365\n}", f.key)
		expect(beta, "/nas", 48, 365, 0)
		expect(f.start("gamma", "archive {\ndir = \"/c\"\ninterval = \"168h\"\n}", f.key), "/c", 24, 169, 0)
		joined, delta := time.Now().Unix(), f.start("delta", "", f.key)
		time.Sleep(time.Minute)
		delta.restart("")
		expect(delta, "/a", 24, 14, joined)
		beta.reload("") // This is the advice.
		expect(beta, "/a", 24, 14, time.Now().Unix())
	})
}

// signers is the path of an allowed_signers file.
type signers string

func newSigners(t *testing.T) signers {
	s := signers(filepath.Join(t.TempDir(), "signers"))
	s.set(t, "ann", 0)
	return s
}

// set writes the file, or removes it for "", and waits.
func (s signers) set(t *testing.T, keys string, wait time.Duration) {
	err := os.WriteFile(string(s), []byte(keys), 0o600)
	if keys == "" {
		err = os.Remove(string(s))
	}
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(wait)
	synctest.Wait()
}

func (s signers) block() string {
	return fmt.Sprintf("repository {\nurl = \"/fleet.git\"\nallowed_signers = %q\n}\n", s)
}

func (m *member) expectKeys(keys, problem string) {
	m.f.t.Helper()
	if m.expect("main", problem); string(*m.InForce().Repository.Signers) != keys {
		m.f.t.Fatalf("%s allows %q, want %q", m.name, *m.InForce().Repository.Signers, keys)
	}
}

func TestKeysOfALostFileStopCounting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lost = "can't read its allowed_signers"
		f, file, copied := newFleet(t), newSigners(t), newSigners(t)
		alpha, beta := f.start("alpha", file.block(), f.key), f.start("beta", copied.block(), f.key)
		gamma := f.start("gamma", "", f.key)
		copied.set(t, "", time.Minute)
		beta.expectKeys("", lost)
		gamma.expectKeys("ann", "")
		file.set(t, "", 5*time.Second)
		alpha.expectKeys("ann", "")
		time.Sleep(time.Minute)
		alpha.expectKeys("", lost)
		gamma.expectKeys("", "")
		file.set(t, "bob", 5*time.Second) // This is the advice.
		alpha.expectKeys("bob", "")
		gamma.expectKeys("bob", "")
	})
}

func TestNewSignersBringNoOldBlockBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, file := newFleet(t), newSigners(t)
		alpha, beta := f.start("alpha", file.block(), f.key), f.start("beta", "", f.key)
		beta.reload(follows("two"))
		file.set(t, "bob", time.Minute)
		beta.expect("two", "")
		beta.reload("")
		file.set(t, "cyd", time.Minute)
		alpha.stop()
		file.set(t, "dan", 0)
		alpha.restart(file.block())
		alpha.expect("", "was removed from the fleet")
	})
}
