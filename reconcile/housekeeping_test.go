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
func (l *lab) tasksWhere(meets func(task.Status) bool) (names []string) {
	synctest.Wait()
	for _, s := range l.c.Tasks().Statuses() {
		if meets(s) {
			names = append(names, s.Name)
		}
	}
	return names
}

func isFailing(s task.Status) bool { return s.IsFailing }

// withExpiringTrash runs a test on three hosts with a drift controller, and trash on each that expires soon.
func withExpiringTrash(t *testing.T, fault func(*lab), test func(*lab)) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 3, false)
		l.startController()
		defer l.kill()
		l.wantInstances(21)
		l.keepOnlyFirst(5 * time.Minute)
		fault(l)
		defer l.startDriftController(driftcontrol.Options{Housekeeping: 6 * time.Minute})()
		test(l)
	})
}

func TestChoreThatKeepsFailing(t *testing.T) {
	withExpiringTrash(t, func(l *lab) { l.must(l.world.Do("fail * DeleteVolume err=refused")) }, func(l *lab) {
		time.Sleep(40 * time.Minute)
		if got := l.tasksWhere(isFailing); !slices.Equal(got, []string{"trash-purge"}) {
			l.t.Errorf("failing: %v", got)
		}
		l.must(l.world.Do("clear"))
		time.Sleep(8 * time.Minute)
		if got := l.tasksWhere(isFailing); len(got) > 0 || l.rec.State().Trash.Len() > 0 {
			l.t.Errorf("failing after the fault: %v, with %d entries left", got, l.rec.State().Trash.Len())
		}
	})
}

func TestSilentHostMakesNoChoreFail(t *testing.T) {
	for _, condition := range []sim.Condition{sim.Down, sim.Cut, sim.Hung} {
		withExpiringTrash(t, func(l *lab) { l.world.SetCondition("kvm3", condition) }, func(l *lab) {
			time.Sleep(3 * time.Hour)
			waiting := l.tasksWhere(func(s task.Status) bool { return s.IsPostponed && s.LastSuccess.IsZero() })
			if len(l.tasksWhere(isFailing)) > 0 || !slices.Contains(waiting, "trash-purge") {
				l.t.Errorf("%v: %+v", condition, l.c.Tasks().Statuses())
			}
		})
	}
}

func TestFencedHostExcusesNoTimeoutOfOthers(t *testing.T) {
	withExpiringTrash(t, func(l *lab) {
		l.world.SetCondition("kvm3", sim.Down)
		l.setMode(3, spec.ModeFenced)
		l.apply()
	}, func(l *lab) {
		l.must(l.world.Do("delay kvm2 DeleteVolume 24h"))
		time.Sleep(2 * time.Hour)
		if got := l.tasksWhere(isFailing); !slices.Equal(got, []string{"trash-purge"}) {
			l.t.Errorf("failing: %v of %+v", got, l.c.Tasks().Statuses())
		}
	})
}

// withUnevenHosts runs a test on two hosts of which the second is empty, with a rebalance block.
func withUnevenHosts(t *testing.T, by spec.Measure, test func(*lab)) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		l.wantInstances(12)
		l.setMode(2, spec.ModeCordon)
		l.apply()
		l.setMode(2, spec.ModeActive)
		l.spec.Scheduler.Rebalance = &spec.Rebalance{By: by, MaxMoves: 2}
		l.apply()
		test(l)
	})
}

func TestRemovedRebalanceBlockNoLongerFails(t *testing.T) {
	withUnevenHosts(t, spec.ByLoad, func(l *lab) {
		l.must(l.world.Do("fail * GuestUse err=refused"))
		defer l.startDriftController(driftcontrol.Options{})()
		time.Sleep(4 * time.Hour)
		if got := l.tasksWhere(isFailing); !slices.Equal(got, []string{"rebalance"}) {
			l.t.Fatalf("failing: %v", got)
		}
		l.spec.Scheduler.Rebalance = nil
		l.apply()
		time.Sleep(time.Minute)
		if got := l.tasksWhere(isFailing); len(got) > 0 {
			l.t.Errorf("failing without the block: %v", got)
		}
	})
}

// While one chore is stuck in a call, repairs and the chores that don't come after it go on.
func TestStuckChoreDelaysNothingElse(t *testing.T) {
	withExpiringTrash(t, func(l *lab) { l.must(l.world.Do("delay * DeleteVolume 24h")) }, func(l *lab) {
		isPurging := func() bool {
			return slices.Contains(l.tasksWhere(func(s task.Status) bool {
				return !s.RoundBegan.IsZero() && time.Since(s.RoundBegan) > time.Second
			}), "trash-purge")
		}
		l.timeUntil(time.Hour, "the start of the purge", isPurging)
		began := time.Now()
		l.timeUntil(10*time.Second, "the repair", l.crashFirst())
		time.Sleep(8 * time.Minute)
		again := l.tasksWhere(func(s task.Status) bool { return s.LastSuccess.After(began) })
		if !isPurging() || !slices.Contains(again, "firmware-copies") || slices.Contains(again, "image-eviction") {
			l.t.Errorf("%+v", l.c.Tasks().Statuses())
		}
	})
}

// A purge judges each entry by the newest record, since much can happen while it deletes the earlier ones.
func TestLongPurgeKeepsWhatIsNeededAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, false)
		l.startController()
		defer l.kill()
		l.wantInstances(6)
		l.keepOnlyFirst(time.Minute)
		time.Sleep(time.Hour)
		l.wantInstances(6)
		l.apply()
		l.must(l.world.Do("delay * DeleteVolume 20s"))
		ended := make(chan error)
		go func() { ended <- l.c.Housekeeping(t.Context()) }()
		l.timeUntil(time.Hour, "the start of the purge", func() bool { return l.rec.State().Trash.Len() == 4 })
		for _, trash := range l.rec.State().Trash.All() {
			freeze := &state.Freeze{Instance: trash.Instance, Why: state.Unresolved}
			if r, err := l.rec.Propose(t.Context(), state.Command{Freeze: freeze}); err != nil || r.Refused != nil {
				t.Fatal(err, r.Refused)
			}
		}
		l.must(<-ended)
		if n := l.rec.State().Trash.Len(); n < 3 { // One deletion may have been on its way.
			t.Errorf("%d entries are left", n)
		}
	})
}
