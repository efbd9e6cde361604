package reconcile_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// onlyWhenDue has intervals so long that only a due backup wakes the drift controller in time.
var onlyWhenDue = driftcontrol.Options{Interval: 20 * time.Hour, Housekeeping: 30 * time.Hour}

// nightly makes guests whose window is from 23:00 to 01:00 in Berlin, and returns when it first opens.
func (l *lab) nightly(guests int, folder string) time.Time {
	l.wantInstances(guests)
	for i := range l.spec.Instances {
		l.spec.Instances[i].Backup = &spec.Backup{
			Interval: 24 * time.Hour, At: "23:00", StartWithin: 2 * time.Hour, TimeZone: "Europe/Berlin", Keep: 1,
			Folder: folder,
		}
	}
	l.apply()
	return planner.NextBackup(l.rec.State(), time.Now())
}

// A window has time to begin four of six copies. The others come first in the next, with a server and with cron.
func TestGuestsThatMissTheirNightComeFirst(t *testing.T) {
	for _, cron := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 1, false)
			l.opts.Retry, l.spec.Backup.ParallelPerHost = time.Hour, 2
			l.startController()
			defer l.kill()
			opens := l.nightly(6, "")
			l.must(l.world.Do("delay * CopyDisk 70m"))
			if !cron {
				defer l.startDriftController(onlyWhenDue)()
			}
			var missed []spec.Address
			for range 2 {
				if time.Sleep(time.Until(opens)); cron {
					l.approve()
				}
				time.Sleep(6 * time.Hour)
				made := slices.DeleteFunc(l.backups(state.Done), func(op *state.Operation) bool {
					return op.Started.Before(opens)
				})
				if len(made) != 4 || made[1].Started.Sub(opens) > time.Minute {
					t.Fatalf("cron %t: %d copies from %s on\n%s", cron, len(made), opens, l.dump())
				}
				for _, op := range made[:len(missed)] {
					if !slices.Contains(missed, op.Instance) {
						t.Errorf("cron %t: %s came before %s", cron, op.Instance, missed)
					}
				}
				missed, opens = nil, opens.Add(24*time.Hour)
				for turn := range planner.BackupTurns(l.rec.State()) {
					if turn.IsOverdue(l.rec.State(), time.Now()) {
						missed = append(missed, turn.Address)
					}
				}
				if l.checkPlanEmpty(); len(missed) != 2 {
					t.Fatalf("cron %t: %s are overdue", cron, missed)
				}
			}
		})
	}
}

// A slow copy holds up neither other hosts' copies nor repairs, and failures are retried only within the window.
func TestSlowAndFailingBackupsHoldUpNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 3, false)
		l.opts.Retry, l.opts.Parallelism = time.Hour, 1
		l.startController()
		defer l.kill()
		opens := l.nightly(9, "")
		l.must(l.world.Do("delay kvm1 CopyDisk 30m"))
		l.must(l.world.Do("fail kvm2 CopyDisk err=nospace"))
		defer l.startDriftController(onlyWhenDue)()
		time.Sleep(time.Until(opens) + 5*time.Minute)
		if n := len(l.backups(state.Done)); n != 3 {
			t.Fatalf("%d copies are made, want those of kvm3\n%s", n, l.dump())
		}
		for i := range 9 {
			if in, host := l.vm(i); host == 1 && l.rec.State().Busy(in.Address) == nil {
				l.must(l.openHost(host).DestroyDomain(t.Context(), in.UUID))
				if time.Sleep(time.Minute); l.powerOf(in.UUID) != hypervisor.PowerRunning {
					t.Errorf("%s isn't started\n%s", in.Address, l.dump())
				}
			}
		}
		time.Sleep(8 * time.Hour)
		failed := l.backups(state.Failed)
		if len(failed) < 9 || failed[len(failed)-1].Started.Sub(opens) > 2*time.Hour {
			t.Errorf("%d tries\n%s", len(failed), l.dump())
		}
	})
}

// In two weeks with a change of the clocks, seven guests that began together get a night each for their full copies.
func TestWeeksOfNights(t *testing.T) {
	tier.Of(t, tier.CI)
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(78 * 24 * time.Hour)
		l := newLab(t, 2, false)
		l.opts.Retry = time.Hour
		l.startController()
		defer l.kill()
		l.nightly(7, "b")
		for i := range l.spec.Instances {
			l.spec.Instances[i].Backup.FullEvery = 7
		}
		l.apply()
		defer l.startDriftController(onlyWhenDue)()
		for night := range 14 {
			begun, full, times := time.Now(), 0, ""
			time.Sleep(24 * time.Hour)
			for _, b := range l.rec.State().Backups.All() {
				if b.At.After(begun) {
					if times += b.At.In(spec.TimeZone("Europe/Berlin")).Format("15:04 "); b.Parent == "" {
						full++
					}
				}
			}
			if times != strings.Repeat("23:00 ", 7) || night > 0 && full != 1 {
				t.Fatalf("night %d has %d full copies, and backups at %s", night, full, times)
			}
		}
	})
}
