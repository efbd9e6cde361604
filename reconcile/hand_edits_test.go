package reconcile_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// withEditedGuest runs a test with one guest on kvm1 that has these sorts of sim.SampleEdit.
func withEditedGuest(t *testing.T, sorts string, test func(*lab)) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.applyOnFirst()
		for sort := range strings.FieldsSeq(sorts) {
			l.must(l.world.Do("edit kvm1 " + sort))
		}
		test(l)
	})
}

func (l *lab) firstDomain() hypervisor.Domain {
	l.t.Helper()
	in, host := l.vm(0)
	d, err := l.openHost(host).GetDomain(l.t.Context(), in.UUID)
	l.must(err)
	return d
}

func (l *lab) checkEdits(when, sorts string) {
	l.t.Helper()
	var want []hypervisor.HandEdit
	for sort := range strings.FieldsSeq(sorts) {
		e, _ := sim.SampleEdit(sort)
		want = append(want, e)
	}
	if got := l.firstDomain().Edits; !slices.Equal(got, want) {
		l.t.Errorf("%s it has %+v, want %q", when, got, sorts)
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
			withEditedGuest(t, "cache title usb slots", func(l *lab) {
				c.ask.Instance = "instance.vm[0]"
				l.do(c.ask)
				l.checkEdits("afterwards", c.left)
			})
		})
	}
}

func TestBothWaysOnFromAnEdit(t *testing.T) {
	withEditedGuest(t, "cache title", func(l *lab) {
		for _, e := range l.firstDomain().Edits {
			l.spec.Instances[0].XMLPatch = append(l.spec.Instances[0].XMLPatch, e.Patch)
		}
		if p := l.plan(); p.Summary.Interrupt > 0 || messageOf(p.Warnings, planner.CodeHandEdit) != "" {
			t.Errorf("with the patches: %+v", p)
		}
		l.apply()
		l.checkPlanEmpty()

		l.must(l.world.Do("edit kvm1 slots"))
		l.must(l.world.Do("edit kvm1 usb"))
		l.must(l.openHost(1).DestroyDomain(t.Context(), l.firstDomain().UUID))
		l.apply()
		l.checkEdits("after an apply", "")
		l.checkPlanEmpty()
	})
}

func TestServerDropsNoEditUnasked(t *testing.T) {
	for policy, left := range map[state.DriftPolicy]string{
		state.DriftReport: "cache slots", state.DriftIgnore: "cache slots", state.DriftMend: "",
	} {
		withEditedGuest(t, "cache slots autostart", func(l *lab) {
			l.setSettings(state.Settings{Drift: map[string]state.DriftPolicy{string(drift.Redefined): policy}})
			defer l.startDriftController(driftcontrol.Options{})()
			time.Sleep(5 * time.Minute)
			if l.firstDomain().Autostart || !l.hasNote("autostart") {
				t.Errorf("%s: autostart is on, or the history is silent: %q", policy, l.notes())
			}
			l.must(l.openHost(1).DestroyDomain(t.Context(), l.firstDomain().UUID))
			time.Sleep(5 * time.Minute)
			l.checkEdits("restarted under "+string(policy), left)
			isReported := slices.Contains(l.reports(), "redefined instance.vm[0]")
			if l.firstDomain().Power != hypervisor.PowerRunning || isReported != (policy == state.DriftReport) {
				t.Errorf("%s: reports %q\n%s", policy, l.reports(), l.dump())
			}
		})
	}
}

func TestRecordKnowsOfAutostartWhenTheHostDies(t *testing.T) {
	withEditedGuest(t, "autostart", func(l *lab) {
		l.setSettings(state.Settings{Drift: map[string]state.DriftPolicy{string(drift.AutostartOn): state.DriftReport}})
		stop := l.startDriftController(driftcontrol.Options{})
		time.Sleep(5 * time.Minute)
		stop()
		if in, _ := l.vm(0); !in.HasAutostart() {
			t.Fatal("the record doesn't know")
		}
		l.killHost(1)
		l.checkPlanSays("is not evacuated from kvm1: it has libvirt's autostart")

		l.world.SetCondition("kvm1", sim.Up)
		l.setMode(1, spec.ModeActive)
		l.apply()
		if in, _ := l.vm(0); in.HasAutostart() || l.firstDomain().Autostart {
			t.Error("the apply has left it on")
		}
	})
}

func TestEditIsReportedOnceAlthoughItsGuestMoves(t *testing.T) {
	withEditedGuest(t, "cache", func(l *lab) {
		defer l.startDriftController(driftcontrol.Options{})()
		time.Sleep(5 * time.Minute)
		l.world.Inject(sim.Fault{Kind: sim.Delay, Method: "Migrate", After: 3 * time.Minute})
		l.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm[0]"})
		time.Sleep(5 * time.Minute)
		if _, host := l.vm(0); host != 2 || l.hasNote("no longer so") {
			t.Errorf("it is on host %d, and the history has %q", host, l.notes())
		}
		l.apply()
		if time.Sleep(5 * time.Minute); len(l.reports()) > 0 || !l.hasNote("no longer so") {
			t.Errorf("after the undo: %q, and the history has %q", l.reports(), l.notes())
		}
	})
}
