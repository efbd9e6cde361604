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
func (f *fleet) nightly(guests int, folder string) time.Time {
	f.wantInstances(guests)
	for i := range f.spec.Instances {
		f.spec.Instances[i].Backup = &spec.Backup{
			Interval: 24 * time.Hour, At: "23:00", StartWithin: 2 * time.Hour, TimeZone: "Europe/Berlin", Keep: 1,
			Folder: folder,
		}
	}
	f.apply()
	return planner.NextBackup(f.rec.State(), time.Now())
}

// A window has time to begin four of six copies. The others come first in the next, with a server and with cron.
func TestGuestsThatMissTheirNightComeFirst(t *testing.T) {
	for _, cron := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 1, false)
			f.opts.Retry, f.spec.Backup.ParallelPerHost = time.Hour, 2
			f.startController()
			defer f.kill()
			opens := f.nightly(6, "")
			f.must(f.world.Do("delay * CopyDisk 70m"))
			if !cron {
				defer f.startDriftController(onlyWhenDue)()
			}
			var missed []spec.Address
			for range 2 {
				if time.Sleep(time.Until(opens)); cron {
					f.approve()
				}
				time.Sleep(6 * time.Hour)
				made := slices.DeleteFunc(f.backups(state.Done), func(op *state.Operation) bool {
					return op.Started.Before(opens)
				})
				if len(made) != 4 || made[1].Started.Sub(opens) > time.Minute {
					t.Fatalf("cron %t: %d copies from %s on\n%s", cron, len(made), opens, f.dump())
				}
				for _, op := range made[:len(missed)] {
					if !slices.Contains(missed, op.Instance) {
						t.Errorf("cron %t: %s came before %s", cron, op.Instance, missed)
					}
				}
				missed, opens = nil, opens.Add(24*time.Hour)
				for turn := range planner.BackupTurns(f.rec.State()) {
					if turn.IsOverdue(f.rec.State(), time.Now()) {
						missed = append(missed, turn.Address)
					}
				}
				if f.checkPlanEmpty(); len(missed) != 2 {
					t.Fatalf("cron %t: %s are overdue", cron, missed)
				}
			}
		})
	}
}

// A slow copy holds up neither other hosts' copies nor repairs, and failures are retried only within the window.
func TestSlowAndFailingBackupsHoldUpNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, false)
		f.opts.Retry, f.opts.Parallelism = time.Hour, 1
		f.startController()
		defer f.kill()
		opens := f.nightly(9, "")
		f.must(f.world.Do("delay kvm1 CopyDisk 30m"))
		f.must(f.world.Do("fail kvm2 CopyDisk err=nospace"))
		defer f.startDriftController(onlyWhenDue)()
		time.Sleep(time.Until(opens) + 5*time.Minute)
		if n := len(f.backups(state.Done)); n != 3 {
			t.Fatalf("%d copies are made, want those of kvm3\n%s", n, f.dump())
		}
		for i := range 9 {
			if in, host := f.vm(i); host == 1 && f.rec.State().Busy(in.Address) == nil {
				f.must(f.openHost(host).DestroyDomain(t.Context(), in.UUID))
				if time.Sleep(time.Minute); f.powerOf(in.UUID) != hypervisor.PowerRunning {
					t.Errorf("%s isn't started\n%s", in.Address, f.dump())
				}
			}
		}
		time.Sleep(8 * time.Hour)
		failed := f.backups(state.Failed)
		if len(failed) < 9 || failed[len(failed)-1].Started.Sub(opens) > 2*time.Hour {
			t.Errorf("%d tries\n%s", len(failed), f.dump())
		}
	})
}

// In two weeks with a change of the clocks, seven guests that began together get a night each for their full copies.
func TestWeeksOfNights(t *testing.T) {
	tier.Of(t, tier.CI)
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(78 * 24 * time.Hour)
		f := newFleet(t, 2, false)
		f.opts.Retry = time.Hour
		f.startController()
		defer f.kill()
		f.nightly(7, "b")
		for i := range f.spec.Instances {
			f.spec.Instances[i].Backup.FullEvery = 7
		}
		f.apply()
		defer f.startDriftController(onlyWhenDue)()
		for night := range 14 {
			begun, full, times := time.Now(), 0, ""
			time.Sleep(24 * time.Hour)
			for _, b := range f.rec.State().Backups.All() {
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
