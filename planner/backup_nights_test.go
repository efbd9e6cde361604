package planner

import (
	"fmt"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

func withBackupRules(t *testing.T, guests int, rules spec.Backup) *testFleet {
	s := fleetSpec(1+guests/10, many("web", "small", guests)...)
	for i := range s.Instances {
		s.Instances[i].Backup = &rules
	}
	w := newTestFleet(t, s)
	w.converge(s)
	return w
}

func TestFirstBackupDoesNotWaitAnInterval(t *testing.T) {
	clock := func(d time.Duration) string { return testTime.Add(d).Format(spec.TimeOfDay) }
	for wait, rules := range map[time.Duration]spec.Backup{
		10 * time.Minute: {},
		3 * time.Hour:    {At: clock(3 * time.Hour), StartWithin: time.Hour},
	} {
		rules.Interval, rules.Keep, rules.Folder = 7*24*time.Hour, 1, "b"
		w := withBackupRules(t, 1, rules)
		w.passed = wait - time.Minute
		w.checkConverged()
		w.passed = wait
		if len(backups(w.replan())) != 1 {
			t.Errorf("no backup after %s with %+v", wait, rules)
		}
	}
}

// Guests of different sizes begin on one night. From the next on, each night has about a seventh of the full copies.
func TestFullCopiesAreSpreadOverTheNights(t *testing.T) {
	const guests = 200
	w := withBackupRules(t, guests, spec.Backup{
		Interval: 24 * time.Hour, At: "23:00", StartWithin: 6 * time.Hour, Keep: 7, FullEvery: 7, Folder: "b",
	})
	newest, size, total := map[spec.Address]*state.Backup{}, map[spec.Address]int64{}, int64(0)
	for i, in := range w.st.Whole().Instances {
		size[in.Address] = int64(10+i*i%397) << 30
		total += size[in.Address]
	}
	for night := range 21 {
		w.passed += NextBackup(w.st, w.now()).Sub(w.now())
		var copied int64
		for left := guests; left > 0; left -= guests / 2 { // The second half is planned after midnight.
			ops := w.replan().Operations
			if len(ops) != left {
				t.Fatalf("night %d: %d backups are due at %s, want %d", night, len(ops), w.now(), left)
			}
			for _, op := range ops[:guests/2] {
				a := op.Instance
				in, _ := w.st.Instances.Get(string(a))
				b := &state.Backup{ID: fmt.Sprint(a, night), Instance: a, UUID: in.UUID, At: w.now()}
				if night > 0 && !op.Backup.Full {
					if chain, _ := w.st.Chain(newest[a]); len(chain) < 7 {
						b.Parent = newest[a].ID
					}
				} else if night > 7 {
					t.Errorf("night %d: %s still changes its night", night, a)
				}
				if b.Parent == "" {
					b.Disks, copied = []state.BackupDisk{{FileBytes: size[a]}}, copied+size[a]
				}
				newest[a], w.st.Backups = b, w.st.Backups.With(b.ID, b)
			}
			w.st = w.st.Reindex()
			w.passed += 2 * time.Hour
		}
		if night > 0 && (copied > total/6 || copied < total/9) {
			t.Errorf("night %d has %d%% of the full copies", night, 100*copied/total)
		}
	}
}
