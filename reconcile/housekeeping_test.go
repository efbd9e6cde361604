package reconcile_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/task"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// tasksWhere returns the names of the controller's tasks that meet a condition.
func (f *fleet) tasksWhere(meets func(task.Status) bool) (names []string) {
	synctest.Wait()
	for _, s := range f.c.Tasks().Statuses() {
		if meets(s) {
			names = append(names, s.Name)
		}
	}
	return names
}

func isFailing(s task.Status) bool { return s.IsFailing }

// withExpiringTrash runs a test on three hosts with a drift controller, and trash on each that expires soon.
func withExpiringTrash(t *testing.T, fault func(*fleet), test func(*fleet)) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, false)
		f.startController()
		defer f.kill()
		f.wantInstances(21)
		f.keepOnlyFirst(5 * time.Minute)
		fault(f)
		defer f.startDriftController(driftcontrol.Options{Housekeeping: 6 * time.Minute})()
		test(f)
	})
}

func TestChoreThatKeepsFailing(t *testing.T) {
	withExpiringTrash(t, func(f *fleet) { f.must(f.world.Do("fail * DeleteVolume err=refused")) }, func(f *fleet) {
		time.Sleep(40 * time.Minute)
		if got := f.tasksWhere(isFailing); !slices.Equal(got, []string{"trash-purge"}) {
			f.t.Errorf("failing: %v", got)
		}
		f.must(f.world.Do("clear"))
		time.Sleep(8 * time.Minute)
		if got := f.tasksWhere(isFailing); len(got) > 0 || f.rec.State().Trash.Len() > 0 {
			f.t.Errorf("failing after the fault: %v, with %d entries left", got, f.rec.State().Trash.Len())
		}
	})
}

func TestSilentHostMakesNoChoreFail(t *testing.T) {
	for _, condition := range []sim.Condition{sim.Down, sim.Cut, sim.Hung} {
		withExpiringTrash(t, func(f *fleet) { f.world.SetCondition("kvm3", condition) }, func(f *fleet) {
			time.Sleep(3 * time.Hour)
			waiting := f.tasksWhere(func(s task.Status) bool { return s.IsPostponed && s.LastSuccess.IsZero() })
			if len(f.tasksWhere(isFailing)) > 0 || !slices.Contains(waiting, "trash-purge") {
				f.t.Errorf("%v: %+v", condition, f.c.Tasks().Statuses())
			}
		})
	}
}

func TestFencedHostExcusesNoTimeoutOfOthers(t *testing.T) {
	withExpiringTrash(t, func(f *fleet) {
		f.world.SetCondition("kvm3", sim.Down)
		f.setMode(3, spec.ModeFenced)
		f.apply()
	}, func(f *fleet) {
		f.must(f.world.Do("delay kvm2 DeleteVolume 24h"))
		time.Sleep(2 * time.Hour)
		if got := f.tasksWhere(isFailing); !slices.Equal(got, []string{"trash-purge"}) {
			f.t.Errorf("failing: %v of %+v", got, f.c.Tasks().Statuses())
		}
	})
}

// withUnevenHosts runs a test on two hosts of which the second is empty, with a rebalance block.
func withUnevenHosts(t *testing.T, by spec.Measure, test func(*fleet)) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.wantInstances(12)
		f.setMode(2, spec.ModeCordon)
		f.apply()
		f.setMode(2, spec.ModeActive)
		f.spec.Scheduler.Rebalance = &spec.Rebalance{By: by, MaxMoves: 2}
		f.apply()
		test(f)
	})
}

func TestRemovedRebalanceBlockNoLongerFails(t *testing.T) {
	withUnevenHosts(t, spec.ByLoad, func(f *fleet) {
		f.must(f.world.Do("fail * GuestUse err=refused"))
		defer f.startDriftController(driftcontrol.Options{})()
		time.Sleep(4 * time.Hour)
		if got := f.tasksWhere(isFailing); !slices.Equal(got, []string{"rebalance"}) {
			f.t.Fatalf("failing: %v", got)
		}
		f.spec.Scheduler.Rebalance = nil
		f.apply()
		time.Sleep(time.Minute)
		if got := f.tasksWhere(isFailing); len(got) > 0 {
			f.t.Errorf("failing without the block: %v", got)
		}
	})
}

// While one chore is stuck in a call, repairs and the chores that don't come after it go on.
func TestStuckChoreDelaysNothingElse(t *testing.T) {
	withExpiringTrash(t, func(f *fleet) { f.must(f.world.Do("delay * DeleteVolume 24h")) }, func(f *fleet) {
		isPurging := func() bool {
			return slices.Contains(f.tasksWhere(func(s task.Status) bool {
				return !s.RoundBegan.IsZero() && time.Since(s.RoundBegan) > time.Second
			}), "trash-purge")
		}
		f.timeUntil(time.Hour, "the start of the purge", isPurging)
		began := time.Now()
		f.timeUntil(10*time.Second, "the repair", f.crashFirst())
		time.Sleep(8 * time.Minute)
		again := f.tasksWhere(func(s task.Status) bool { return s.LastSuccess.After(began) })
		if !isPurging() || !slices.Contains(again, "firmware-copies") || slices.Contains(again, "image-eviction") {
			f.t.Errorf("%+v", f.c.Tasks().Statuses())
		}
	})
}

// A purge judges each entry by the newest record, since much can happen while it deletes the earlier ones.
func TestLongPurgeKeepsWhatIsNeededAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		f.startController()
		defer f.kill()
		f.wantInstances(6)
		f.keepOnlyFirst(time.Minute)
		time.Sleep(time.Hour)
		f.wantInstances(6)
		f.apply()
		f.must(f.world.Do("delay * DeleteVolume 20s"))
		ended := make(chan error)
		go func() { ended <- f.c.Housekeeping(t.Context()) }()
		f.timeUntil(time.Hour, "the start of the purge", func() bool { return f.rec.State().Trash.Len() == 4 })
		for _, trash := range f.rec.State().Trash.All() {
			freeze := &state.Freeze{Instance: trash.Instance, Why: state.Unresolved}
			if r, err := f.rec.Propose(t.Context(), state.Command{Freeze: freeze}); err != nil || r.Refused != nil {
				t.Fatal(err, r.Refused)
			}
		}
		f.must(<-ended)
		if n := f.rec.State().Trash.Len(); n < 3 { // One deletion may have been on its way.
			t.Errorf("%d entries are left", n)
		}
	})
}
