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
		f := newFleet(t, 1, false)
		f.startController()
		defer f.kill()
		f.wantInstances(3)
		f.spec.Instances[0].OnIOError = spec.StalledLeave
		f.spec.Instances[1].OnIOError = spec.StalledResume
		f.apply()
		defer f.startDriftController(driftcontrol.Options{})()
		time.Sleep(2 * time.Minute)
		does := func(when string, want ...hypervisor.Power) {
			for i := range want {
				if in, _ := f.vm(i); f.powerOf(in.UUID) != want[i] {
					t.Errorf("%s, vm[%d] is %s, want %s; history %q", when, i, f.powerOf(in.UUID), want[i], f.notes())
				}
			}
		}
		f.world.SetPoolFull("kvm1", "", true)
		f.world.StallGuests("kvm1")
		time.Sleep(time.Hour)
		does("in a full pool", hypervisor.PowerPaused, hypervisor.PowerPaused, hypervisor.PowerPaused)
		tries := 0
		for _, op := range f.rec.State().Operations.All() {
			if op.Reason.Code == plan.ReasonFoundIOError {
				tries++
			}
		}
		if tries < 5 || tries > 8 {
			t.Errorf("resumed %d times in an hour, want about 6: at once, after 1, 2, 4, 8, 16 and 32 minutes", tries)
		}
		f.world.SetPoolFull("kvm1", "", false)
		time.Sleep(2 * time.Minute)
		if in, _ := f.vm(2); f.powerOf(in.UUID) != hypervisor.PowerRunning {
			t.Errorf("vm[2] doesn't go on although there is room; history %q", f.notes())
		}
		if !slices.ContainsFunc(slices.Collect(f.rec.State().EventsAfter(0)), func(e *state.Event) bool {
			return e.Outcome == state.OutcomeRestarted
		}) {
			t.Error("no event tells of it")
		}
		time.Sleep(time.Hour)
		does("in one with room", hypervisor.PowerPaused, hypervisor.PowerRunning)
		if p := f.plan(); len(p.Operations) > 0 || len(p.Errors) != 1 || p.Errors[0].Code != plan.CodeIOError {
			t.Errorf("the next plan: %+v %+v", p.Changes, p.Errors)
		}
	})
}

// A failing disk pauses its guest soon after each resume, although its pool has room.
func TestResumesOnAFailingDiskBackOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.apply()
		defer f.startDriftController(driftcontrol.Options{})()
		in, _ := f.vm(0)
		resumes := 0
		for range 6 * 60 {
			synctest.Wait()
			f.world.SetPoolFull("kvm1", "", true)
			f.world.StallGuests("kvm1")
			f.world.SetPoolFull("kvm1", "", false)
			time.Sleep(time.Minute)
			if synctest.Wait(); f.powerOf(in.UUID) == hypervisor.PowerRunning {
				resumes++
			}
		}
		if resumes < 10 || resumes > 12 {
			t.Errorf("resumed %d times in six hours, want 6 in the first and then one an hour", resumes)
		}
	})
}
