package reconcile_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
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
	"gone":    whileHalted((*lab).declareFirstGone),
	"removed": whileHalted(func(l *lab) { l.spec.Hosts = l.spec.Hosts[1:]; l.approve() }),
}

func (l *lab) declareFirstGone() {
	l.must(l.c.Takeover(l.t.Context(), nil, []spec.Address{"host.kvm1"}, "test"))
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

//tier:race all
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
						ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: cold})(l)
						l.interruptBefore(step)
						lose(l)
						time.Sleep(30 * time.Minute)
						if cold && name == "removed" {
							l.declareFirstGone()
							time.Sleep(30 * time.Minute)
						} else if cold && name != "fenced" && name != "gone" {
							l.startAtDestIfAdvised()
						}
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

func (l *lab) startAtDestIfAdvised() {
	if operation.RemedyOf(l.c.ParkedCause(l.lastOperation(state.Migrate).ID)) == operation.ReviveHost {
		l.must(l.openHost(2).StartDomain(l.t.Context(), l.only().UUID))
		time.Sleep(30 * time.Minute)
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
			ask(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: true})(l)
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

// The guest has worked at the source of its cold migration, on a late definition, while no controller ran.
func TestSourceThatCannotBeReadMayBeInUse(t *testing.T) {
	refuses := func(method string, times int) func(*lab) {
		return func(l *lab) { l.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm1", Method: method, Times: times}) }
	}
	for name, hide := range map[string]func(*lab){
		"cut off":      func(l *lab) { l.world.SetCondition("kvm1", sim.Cut) },
		"unmounted":    func(l *lab) { l.world.SetPoolUnmounted("kvm1", "/srv/vms", true) },
		"refuses":      refuses("GetDomain", 0),
		"refuses once": refuses("GetClaim", 1),
	} {
		for _, isUndefined := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, undefined=%t", name, isUndefined), func(t *testing.T) {
				inLab(t, func(t *testing.T, l *lab) {
					l.wantInstances(1)
					l.applyOnFirst()
					in, arrive := l.only(), l.delayDefinition()
					ask(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: true})(l)
					l.interruptBefore("start")
					arrive()
					l.workByHand("kvm1", in.UUID, 8)
					if isUndefined {
						l.must(l.openHost(1).DestroyDomain(t.Context(), in.UUID))
						l.must(l.openHost(1).UndefineDomain(t.Context(), in.UUID))
					}
					hide(l)
					l.resumeWork()
					time.Sleep(30 * time.Minute)
					cause := l.c.ParkedCause(l.lastOperation(state.Migrate).ID)
					dest, err := l.openHost(2).GetDomain(t.Context(), in.UUID)
					l.must(err)
					trash := l.rec.State().Trash.Len()
					if dest.Power.Active() || trash > 0 || operation.RemedyOf(cause) == "" && l.only().Phase != state.Frozen {
						t.Errorf("it is %s at the destination, and the trash has %d: %v", dest.Power, trash, cause)
					}
				})
			})
		}
	}
}

func TestMigrationEndsWithoutItsSourceAndItsNewDomain(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		l.applyOnFirst()
		want := l.writeAll(1)
		ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true})(l)
		l.interruptBefore("start")
		l.must(l.openHost(2).UndefineDomain(t.Context(), l.only().UUID))
		sourceLosses["fenced"](l)
		time.Sleep(30 * time.Minute)
		if op := l.rec.State().Busy("instance.vm"); op != nil {
			t.Fatal(l.c.ParkedCause(op.ID))
		}
		l.apply()
		l.checkSees("without its source", want)
	})
}

func TestDetachedVolumeKeepsItsCopyIfBothHostsDie(t *testing.T) {
	s := scenarios[slices.IndexFunc(scenarios, func(s scenario) bool { return s.name == "drain a detached volume" })]
	synctest.Test(t, func(t *testing.T) {
		tr := newTrial(t, s)
		defer tr.kill()
		tr.run(func(op state.Operation, step string) {
			if op.Action == state.MoveDisks && step == "clean" && tr.lost == "" {
				tr.lost = op.To.Short()
				tr.world.SetCondition(tr.lost, sim.Down)
				tr.world.SetCondition(op.From.Short(), sim.Down)
			}
		})
		tr.fenceLost()
		tr.settle()
		tr.bringBack() // The source stays dead.
		tr.settle()
		if op := tr.lastOperation(state.MoveDisks); op.Phase != state.Done {
			t.Errorf("the move is %s: %s", op.Phase, op.Error)
		}
	})
}

func TestMigrationEndsWithoutItsSourceInEachTypeOfPool(t *testing.T) {
	for _, kind := range []string{"rbd", "san", "lvm"} {
		for _, cold := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, cold=%t", kind, cold), func(t *testing.T) {
				inPoolLab(t, kind, nil, func(l *poolLab) {
					want := l.writeAll(7)
					ask(plan.Ask{Action: plan.AskMigrate, Instance: l.only().Address, Cold: cold})(l.lab)
					l.interruptBefore("clean")
					sourceLosses["fenced"](l.lab)
					time.Sleep(30 * time.Minute)
					if op := l.lastOperation(state.Migrate); op.Phase != state.Done {
						l.t.Fatalf("it is %s: %v", op.Phase, l.c.ParkedCause(op.ID))
					}
					l.checkSees("without its source", want)
				})
			})
		}
	}
}

func TestOnlyUndeletedFilesGoToTheTrash(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		l.applyOnFirst()
		ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"})(l)
		l.interruptBefore("clean")
		// Only the first deletion succeeds, which is that of the config drive.
		l.world.Inject(sim.Fault{Kind: sim.Delay, Host: "kvm1", Method: "DeleteVolume", Times: 1})
		l.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm1", Method: "DeleteVolume"})
		l.resumeWork()
		if n := l.rec.State().Trash.Len(); n != 1 {
			t.Errorf("the trash has %d entries, want only the root disk", n)
		}
	})
}
