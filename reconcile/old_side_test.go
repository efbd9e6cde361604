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
var sourceLosses = map[string]func(*fleet){
	"cut off": func(f *fleet) { f.world.SetCondition("kvm1", sim.Cut); f.startController() },
	"hung":    func(f *fleet) { f.world.SetCondition("kvm1", sim.Hung); f.startController() },
	"unmounted": func(f *fleet) {
		f.world.SetPoolUnmounted("kvm1", "/srv/vms", true)
		f.startController()
	},
	"refusing": func(f *fleet) {
		f.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm1", Method: "*"})
		f.startController()
	},
	"fenced":  whileHalted(func(f *fleet) { f.setMode(1, spec.ModeFenced); f.approve() }),
	"gone":    whileHalted((*fleet).declareFirstGone),
	"removed": whileHalted(func(f *fleet) { f.spec.Hosts = f.spec.Hosts[1:]; f.approve() }),
}

// whileHalted kills kvm1, and runs a command before any operation is resumed.
func whileHalted(command func(*fleet)) func(*fleet) {
	return func(f *fleet) {
		f.world.SetCondition("kvm1", sim.Down)
		f.c = reconcile.New(f.rec, f.world, f.opts)
		defer f.startController()
		command(f)
		f.must(f.c.Close())
	}
}

//tier:race all
func TestResumedMigrationEndsWithoutItsSource(t *testing.T) {
	for name, lose := range sourceLosses {
		for step, cold := range map[string]bool{"clean": false, "start": true} {
			for _, shared := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s, cold=%t, shared=%t", name, cold, shared), func(t *testing.T) {
					inFleet(t, func(t *testing.T, f *fleet) {
						f.spec.Pools[0].Shared = shared
						f.wantInstances(1)
						f.volumes(1024, 0)
						f.applyOnFirst()
						want, hosts := f.writeAll(1), f.copySpec().Hosts
						ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: cold})(f)
						f.interruptBefore(step)
						lose(f)
						time.Sleep(30 * time.Minute)
						if cold && name == "removed" {
							f.declareFirstGone()
							time.Sleep(30 * time.Minute)
						} else if cold && name != "fenced" && name != "gone" {
							f.startAtDestIfAdvised()
						}
						if op := f.lastOperation(state.Migrate); op.Phase != state.Done {
							t.Fatalf("it is %s: %v", op.Phase, f.c.ParkedCause(op.ID))
						}
						f.checkSees("without its source", want)
						f.spec.Hosts = hosts
						f.checkSourceIsEmptied()
						f.checkSees("in the end", want)
					})
				})
			}
		}
	}
}

func (f *fleet) startAtDestIfAdvised() {
	if operation.RemedyOf(f.c.ParkedCause(f.lastOperation(state.Migrate).ID)) == operation.ReviveHost {
		f.must(f.openHost(2).StartDomain(f.t.Context(), f.only().UUID))
		time.Sleep(30 * time.Minute)
	}
}

func (f *fleet) checkSourceIsEmptied() {
	f.world.ClearFaults("kvm1")
	f.world.SetPoolUnmounted("kvm1", "/srv/vms", false)
	f.world.SetCondition("kvm1", sim.Up)
	f.apply()
	f.passDays(2)
	if f.checkPlanEmpty(); f.rec.State().Trash.Len() > 0 {
		f.t.Error("the trash wasn't emptied")
	}
}

func TestSourceThatWasSeenInUseIsNotGivenUpForItsSilence(t *testing.T) {
	for _, stamped := range []bool{true, false} {
		inFleet(t, func(t *testing.T, f *fleet) {
			f.wantInstances(1)
			f.applyOnFirst()
			in, arrive := f.only(), f.delayDefinition()
			ask(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: true})(f)
			f.interruptBefore("start")
			if arrive(); !stamped {
				f.must(f.openHost(1).SetStamp(t.Context(), in.UUID, hypervisor.Stamp{}))
			}
			f.workByHand("kvm1", in.UUID, 8)
			f.resumeWork()
			f.world.SetCondition("kvm1", sim.Cut)
			time.Sleep(10 * time.Minute)
			f.checkNoViolations()
		})
	}
}

func TestSourceThatDiesInTheFinalStepOfAColdMigration(t *testing.T) {
	for _, shared := range []bool{true, false} {
		inFleet(t, func(t *testing.T, f *fleet) {
			f.spec.Pools[0].Shared = shared
			in, want := f.stoppedGuest()
			f.revokeWhileLeaving(in, sim.Drop)
			sourceLosses["fenced"](f)
			time.Sleep(10 * time.Minute)
			if frozen := f.only().Phase == state.Frozen; frozen == shared {
				t.Fatalf("shared: %t, frozen: %t", shared, frozen)
			}
			f.must(f.openHost(2).StartDomain(t.Context(), in.UUID))
			time.Sleep(10 * time.Minute)
			f.checkGuestSees(in.Address, want)
			f.setMode(1, spec.ModeActive)
			f.checkSourceIsEmptied()
		})
	}
}

// The guest has worked at the source of its cold migration, on a late definition, while no controller ran.
func TestSourceThatCannotBeReadMayBeInUse(t *testing.T) {
	refuses := func(method string, times int) func(*fleet) {
		return func(f *fleet) { f.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm1", Method: method, Times: times}) }
	}
	for name, hide := range map[string]func(*fleet){
		"cut off":      func(f *fleet) { f.world.SetCondition("kvm1", sim.Cut) },
		"unmounted":    func(f *fleet) { f.world.SetPoolUnmounted("kvm1", "/srv/vms", true) },
		"refuses":      refuses("GetDomain", 0),
		"refuses once": refuses("GetClaim", 1),
	} {
		for _, isUndefined := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, undefined=%t", name, isUndefined), func(t *testing.T) {
				inFleet(t, func(t *testing.T, f *fleet) {
					f.wantInstances(1)
					f.applyOnFirst()
					in, arrive := f.only(), f.delayDefinition()
					ask(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: true})(f)
					f.interruptBefore("start")
					arrive()
					f.workByHand("kvm1", in.UUID, 8)
					if isUndefined {
						f.must(f.openHost(1).DestroyDomain(t.Context(), in.UUID))
						f.must(f.openHost(1).UndefineDomain(t.Context(), in.UUID))
					}
					hide(f)
					f.resumeWork()
					time.Sleep(30 * time.Minute)
					cause := f.c.ParkedCause(f.lastOperation(state.Migrate).ID)
					dest, err := f.openHost(2).GetDomain(t.Context(), in.UUID)
					f.must(err)
					trash := f.rec.State().Trash.Len()
					if dest.Power.Active() || trash > 0 || operation.RemedyOf(cause) == "" && f.only().Phase != state.Frozen {
						t.Errorf("it is %s at the destination, and the trash has %d: %v", dest.Power, trash, cause)
					}
				})
			})
		}
	}
}

func TestMigrationEndsWithoutItsSourceAndItsNewDomain(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		f.applyOnFirst()
		want := f.writeAll(1)
		ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true})(f)
		f.interruptBefore("start")
		f.must(f.openHost(2).UndefineDomain(t.Context(), f.only().UUID))
		sourceLosses["fenced"](f)
		time.Sleep(30 * time.Minute)
		if op := f.rec.State().Busy("instance.vm"); op != nil {
			t.Fatal(f.c.ParkedCause(op.ID))
		}
		f.apply()
		f.checkSees("without its source", want)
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
				inPoolFleet(t, kind, nil, func(f *poolFleet) {
					want := f.writeAll(7)
					ask(plan.Ask{Action: plan.AskMigrate, Instance: f.only().Address, Cold: cold})(f.fleet)
					f.interruptBefore("clean")
					sourceLosses["fenced"](f.fleet)
					time.Sleep(30 * time.Minute)
					if op := f.lastOperation(state.Migrate); op.Phase != state.Done {
						f.t.Fatalf("it is %s: %v", op.Phase, f.c.ParkedCause(op.ID))
					}
					f.checkSees("without its source", want)
				})
			})
		}
	}
}

func TestOnlyUndeletedFilesGoToTheTrash(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		f.applyOnFirst()
		ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"})(f)
		f.interruptBefore("clean")
		// Only the first deletion succeeds, which is that of the config drive.
		f.world.Inject(sim.Fault{Kind: sim.Delay, Host: "kvm1", Method: "DeleteVolume", Times: 1})
		f.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm1", Method: "DeleteVolume"})
		f.resumeWork()
		if n := f.rec.State().Trash.Len(); n != 1 {
			t.Errorf("the trash has %d entries, want only the root disk", n)
		}
	})
}
