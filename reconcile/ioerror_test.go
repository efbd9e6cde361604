package reconcile_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Guests are paused when their pool is full. Once it has room, they go on, unless their block says otherwise.
func TestAFullPoolIsEmptied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.startController()
		defer l.kill()
		l.wantInstances(3)
		l.spec.Instances[0].OnIOError = spec.StalledLeave
		l.spec.Instances[1].OnIOError = spec.StalledResume
		l.apply()
		defer l.startDriftController(driftcontrol.Options{})()
		time.Sleep(2 * time.Minute)
		does := func(when string, want ...hypervisor.Power) {
			for i := range want {
				if in, _ := l.vm(i); l.powerOf(in.UUID) != want[i] {
					t.Errorf("%s, vm[%d] is %s, want %s; history %q", when, i, l.powerOf(in.UUID), want[i], l.notes())
				}
			}
		}
		l.world.SetPoolFull("kvm1", "", true)
		l.world.StallGuests("kvm1")
		time.Sleep(time.Hour)
		does("in a full pool", hypervisor.PowerPaused, hypervisor.PowerPaused, hypervisor.PowerPaused)
		tries := 0
		for _, op := range l.rec.State().Operations.All() {
			if op.Reason.Code == plan.ReasonFoundIOError {
				tries++
			}
		}
		if tries < 5 || tries > 8 {
			t.Errorf("resumed %d times in an hour, want about 6: at once, after 1, 2, 4, 8, 16 and 32 minutes", tries)
		}
		l.world.SetPoolFull("kvm1", "", false)
		time.Sleep(2 * time.Minute)
		if in, _ := l.vm(2); l.powerOf(in.UUID) != hypervisor.PowerRunning {
			t.Errorf("vm[2] doesn't go on although there is room; history %q", l.notes())
		}
		if !slices.ContainsFunc(slices.Collect(l.rec.State().EventsAfter(0)), func(e *state.Event) bool {
			return e.Outcome == state.OutcomeRestarted
		}) {
			t.Error("no event tells of it")
		}
		time.Sleep(time.Hour)
		does("in one with room", hypervisor.PowerPaused, hypervisor.PowerRunning)
		if p := l.plan(); len(p.Operations) > 0 || len(p.Errors) != 1 || p.Errors[0].Code != plan.CodeIOError {
			t.Errorf("the next plan: %+v %+v", p.Changes, p.Errors)
		}
	})
}

// A failing disk pauses its guest soon after each resume, although its pool has room.
func TestResumesOnAFailingDiskBackOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.apply()
		defer l.startDriftController(driftcontrol.Options{})()
		in, _ := l.vm(0)
		resumes := 0
		for range 6 * 60 {
			synctest.Wait()
			l.world.SetPoolFull("kvm1", "", true)
			l.world.StallGuests("kvm1")
			l.world.SetPoolFull("kvm1", "", false)
			time.Sleep(time.Minute)
			if synctest.Wait(); l.powerOf(in.UUID) == hypervisor.PowerRunning {
				resumes++
			}
		}
		if resumes < 10 || resumes > 12 {
			t.Errorf("resumed %d times in six hours, want 6 in the first and then one an hour", resumes)
		}
	})
}
