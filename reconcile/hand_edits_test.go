package reconcile_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// withEditedGuest runs a test with one guest on kvm1 that has these sorts of sim.SampleEdit.
func withEditedGuest(t *testing.T, sorts string, test func(*fleet)) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.applyOnFirst()
		for sort := range strings.FieldsSeq(sorts) {
			f.must(f.world.Do("edit kvm1 " + sort))
		}
		test(f)
	})
}

func (f *fleet) checkEdits(when, sorts string) {
	f.t.Helper()
	var want []hypervisor.HandEdit
	for sort := range strings.FieldsSeq(sorts) {
		e, _ := sim.SampleEdit(sort)
		want = append(want, e)
	}
	if got := f.firstDomain().Edits; !slices.Equal(got, want) {
		f.t.Errorf("%s it has %+v, want %q", when, got, sorts)
	}
}

func TestOperationsKeepEditsAsTheirPlansSay(t *testing.T) {
	for name, c := range map[string]struct {
		ask  plan.Ask
		left string
	}{
		"reboot":  {plan.Ask{Action: plan.AskReboot, Hard: true}, "cache usb slots"},
		"live":    {plan.Ask{Action: plan.AskMigrate}, "cache title usb slots"},
		"cold":    {plan.Ask{Action: plan.AskMigrate, Cold: true}, "cache"},
		"rebuild": {plan.Ask{Action: plan.AskRebuild}, "cache usb"},
	} {
		t.Run(name, func(t *testing.T) {
			withEditedGuest(t, "cache title usb slots", func(f *fleet) {
				c.ask.Instance = "instance.vm[0]"
				f.do(c.ask)
				f.checkEdits("afterwards", c.left)
			})
		})
	}
}

func TestBothWaysOnFromAnEdit(t *testing.T) {
	withEditedGuest(t, "cache title", func(f *fleet) {
		for _, e := range f.firstDomain().Edits {
			f.spec.Instances[0].XMLPatch = append(f.spec.Instances[0].XMLPatch, e.Patch)
		}
		if p := f.plan(); p.Summary.Interrupt > 0 || messageOf(p.Warnings, plan.CodeHandEdit) != "" {
			t.Errorf("with the patches: %+v", p)
		}
		f.apply()
		f.checkPlanEmpty()

		f.must(f.world.Do("edit kvm1 slots"))
		f.must(f.world.Do("edit kvm1 usb"))
		f.must(f.openHost(1).DestroyDomain(t.Context(), f.firstDomain().UUID))
		f.apply()
		f.checkEdits("after an apply", "")
		f.checkPlanEmpty()
	})
}

func TestServerDropsNoEditUnasked(t *testing.T) {
	for policy, left := range map[state.DriftPolicy]string{
		state.DriftReport: "cache slots", state.DriftIgnore: "cache slots", state.DriftMend: "",
	} {
		withEditedGuest(t, "cache slots autostart", func(f *fleet) {
			f.setSettings(state.Settings{Drift: map[string]state.DriftPolicy{string(drift.Redefined): policy}})
			defer f.startDriftController(driftcontrol.Options{})()
			time.Sleep(5 * time.Minute)
			if f.firstDomain().Autostart || !f.hasNote("autostart") {
				t.Errorf("%s: autostart is on, or the history is silent: %q", policy, f.notes())
			}
			f.must(f.openHost(1).DestroyDomain(t.Context(), f.firstDomain().UUID))
			time.Sleep(5 * time.Minute)
			f.checkEdits("restarted under "+string(policy), left)
			isReported := slices.Contains(f.reports(), "redefined instance.vm[0]")
			if f.firstDomain().Power != hypervisor.PowerRunning || isReported != (policy == state.DriftReport) {
				t.Errorf("%s: reports %q\n%s", policy, f.reports(), f.dump())
			}
		})
	}
}

func TestRecordKnowsOfAutostartWhenTheHostDies(t *testing.T) {
	withEditedGuest(t, "autostart", func(f *fleet) {
		f.setSettings(state.Settings{Drift: map[string]state.DriftPolicy{string(drift.AutostartOn): state.DriftReport}})
		stop := f.startDriftController(driftcontrol.Options{})
		time.Sleep(5 * time.Minute)
		stop()
		if in, _ := f.vm(0); !in.HasAutostart() {
			t.Fatal("the record doesn't know")
		}
		f.killHost(1)
		f.checkPlanSays("is not evacuated from kvm1: it has libvirt's autostart")

		f.world.SetCondition("kvm1", sim.Up)
		f.setMode(1, spec.ModeActive)
		f.apply()
		if in, _ := f.vm(0); in.HasAutostart() || f.firstDomain().Autostart {
			t.Error("the apply has left it on")
		}
	})
}

func TestEditIsReportedOnceAlthoughItsGuestMoves(t *testing.T) {
	withEditedGuest(t, "cache", func(f *fleet) {
		defer f.startDriftController(driftcontrol.Options{})()
		time.Sleep(5 * time.Minute)
		f.world.Inject(sim.Fault{Kind: sim.Delay, Method: "Migrate", After: 3 * time.Minute})
		f.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm[0]"})
		time.Sleep(5 * time.Minute)
		if _, host := f.vm(0); host != 2 || f.hasNote("no longer so") {
			t.Errorf("it is on host %d, and the history has %q", host, f.notes())
		}
		f.apply()
		if time.Sleep(5 * time.Minute); len(f.reports()) > 0 || !f.hasNote("no longer so") {
			t.Errorf("after the undo: %q, and the history has %q", f.reports(), f.notes())
		}
	})
}
