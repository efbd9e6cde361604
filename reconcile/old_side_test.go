package reconcile_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// sourceLosses are the ways to lose kvm1 while no controller runs. Each starts the next controller.
var sourceLosses = map[string]func(*lab){
	"cut off": func(l *lab) { l.world.SetCondition("kvm1", sim.Cut); l.startController() },
	"hung":    func(l *lab) { l.world.SetCondition("kvm1", sim.Hung); l.startController() },
	"unmounted": func(l *lab) {
		l.world.SetPoolUnmounted("kvm1", "/srv/vms", true)
		l.startController()
	},
	"refusing": func(l *lab) {
		l.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm1", Method: "*"})
		l.startController()
	},
	"fenced":  whileHalted(func(l *lab) { l.setMode(1, spec.ModeFenced); l.approve() }),
	"removed": whileHalted(func(l *lab) { l.spec.Hosts = l.spec.Hosts[1:]; l.approve() }),
	"gone": whileHalted(func(l *lab) {
		l.must(l.c.Takeover(l.t.Context(), nil, []spec.Address{"host.kvm1"}, "test"))
	}),
}

// whileHalted kills kvm1, and runs a command before any operation is resumed.
func whileHalted(command func(*lab)) func(*lab) {
	return func(l *lab) {
		l.world.SetCondition("kvm1", sim.Down)
		l.c = reconcile.New(l.rec, l.world, l.opts)
		defer l.startController()
		command(l)
		l.must(l.c.Close())
	}
}

func TestResumedMigrationEndsWithoutItsSource(t *testing.T) {
	for name, lose := range sourceLosses {
		for step, cold := range map[string]bool{"clean": false, "start": true} {
			for _, shared := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s, cold=%t, shared=%t", name, cold, shared), func(t *testing.T) {
					inLab(t, func(t *testing.T, l *lab) {
						l.spec.Pools[0].Shared = shared
						l.wantInstances(1)
						l.volumes(1024, 0)
						l.applyOnFirst()
						want, hosts := l.writeAll(1), l.copySpec().Hosts
						ask(planner.Ask{Action: planner.AskMigrate, Instance: "instance.vm", Cold: cold})(l)
						l.interruptBefore(step)
						lose(l)
						time.Sleep(30 * time.Minute)
						if op := l.lastOperation(state.Migrate); op.Phase != state.Done {
							t.Fatalf("it is %s: %v", op.Phase, l.c.ParkedCause(op.ID))
						}
						l.checkSees("without its source", want)
						l.spec.Hosts = hosts
						l.checkSourceIsEmptied()
						l.checkSees("in the end", want)
					})
				})
			}
		}
	}
}

func (l *lab) checkSourceIsEmptied() {
	l.world.ClearFaults("kvm1")
	l.world.SetPoolUnmounted("kvm1", "/srv/vms", false)
	l.world.SetCondition("kvm1", sim.Up)
	l.apply()
	l.passDays(2)
	if l.checkPlanEmpty(); l.rec.State().Trash.Len() > 0 {
		l.t.Error("the trash wasn't emptied")
	}
}

func TestSourceThatWasSeenInUseIsNotGivenUpForItsSilence(t *testing.T) {
	for _, stamped := range []bool{true, false} {
		inLab(t, func(t *testing.T, l *lab) {
			l.wantInstances(1)
			l.applyOnFirst()
			in, arrive := l.only(), l.delayDefinition()
			ask(planner.Ask{Action: planner.AskMigrate, Instance: in.Address, Cold: true})(l)
			l.interruptBefore("start")
			if arrive(); !stamped {
				l.must(l.openHost(1).SetStamp(t.Context(), in.UUID, hypervisor.Stamp{}))
			}
			l.workByHand("kvm1", in.UUID, 8)
			l.resumeWork()
			l.world.SetCondition("kvm1", sim.Cut)
			time.Sleep(10 * time.Minute)
			l.checkNoViolations()
		})
	}
}

func TestSourceThatDiesInTheFinalStepOfAColdMigration(t *testing.T) {
	for _, shared := range []bool{true, false} {
		inLab(t, func(t *testing.T, l *lab) {
			l.spec.Pools[0].Shared = shared
			in, want := l.stoppedGuest()
			l.revokeWhileLeaving(in, sim.Drop)
			sourceLosses["fenced"](l)
			time.Sleep(10 * time.Minute)
			if frozen := l.only().Phase == state.Frozen; frozen == shared {
				t.Fatalf("shared: %t, frozen: %t", shared, frozen)
			}
			l.must(l.openHost(2).StartDomain(t.Context(), in.UUID))
			time.Sleep(10 * time.Minute)
			l.checkGuestSees(in.Address, want)
			l.setMode(1, spec.ModeActive)
			l.checkSourceIsEmptied()
		})
	}
}
