package reconcile_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// In these tests an old definition takes effect after the disks that it names have been copied.

func TestGuestThatRunsAtItsSourceAfterTheMoveKeepsItsWrites(t *testing.T) {
	for _, c := range []struct {
		power               spec.Power
		interrupted, runsOn bool
	}{
		{spec.Running, true, true}, {spec.Running, true, false}, {spec.Stopped, true, false},
		{spec.Running, false, true}, {spec.Running, false, false}, {spec.Stopped, false, false},
	} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *fleet) {
				in, _ := f.stoppedGuest()
				f.setPower(c.power)
				f.apply()
				arrive, written := f.delayDefinition(), make(chan sim.Data, 1)
				work := func() {
					if arrive(); c.runsOn {
						written <- f.workByHand("kvm1", in.UUID, 8)
					} else {
						written <- f.workAndStop(in, 8)
					}
				}
				ask(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: true})(f)
				if c.interrupted {
					f.interruptBefore("start")
					work()
					f.resumeWork()
				} else {
					f.kill()
					f.startWithHook("start", operation.Before, work)
					f.apply()
				}
				want := <-written
				if now := f.only(); now.Phase != state.Frozen || !strings.Contains(now.Why, "novaplan resolve") {
					t.Fatalf("it is %s on %s: %s", now.Phase, now.Host, now.Why)
				}
				if !c.runsOn {
					f.must(f.openHost(1).StartDomain(t.Context(), in.UUID))
				}
				f.must(f.c.Takeover(t.Context(), nil, nil, "test"))
				f.apply()
				f.passDays(1)
				f.checkGuestSees(in.Address, want)
				if p := f.plan(); !p.Empty() || len(f.world.Truth().Domains) != 1 {
					t.Errorf("still to do: %+v\n%s", p.Changes, f.dump())
				}
			})
		})
	}
}

func TestGuestThatIsStartedOnItsOutdatedCopyLeavesItsWritesInTheTrash(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		in, want, copied := f.workAtSourceAfterMove()
		f.must(f.openHost(2).StartDomain(t.Context(), in.UUID))
		time.Sleep(time.Hour)
		f.checkGuestSees(in.Address, copied)
		if got, err := f.world.ReadFile("kvm1", in.Disks[0].Path); got != want || f.rec.State().Trash.Len() == 0 {
			t.Errorf("the source has %v (%v), want %v in the trash", got, err, want)
		}
	})
}

func TestGuestThatHasRunAtItsSourceStaysFrozen(t *testing.T) {
	for name, then := range map[string]func(*fleet, *state.Instance){
		"the destination is fenced": func(f *fleet, in *state.Instance) {
			f.workByHand("kvm1", in.UUID, 9)
			f.world.SetCondition("kvm2", sim.Down)
			f.setMode(2, spec.ModeFenced)
			f.approve()
		},
		"the source's domain is removed": func(f *fleet, in *state.Instance) {
			f.must(f.openHost(1).UndefineDomain(f.t.Context(), in.UUID))
		},
		"both domains are removed": (*fleet).removeAtBothEnds,
	} {
		t.Run(name, func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *fleet) {
				in, _, _ := f.workAtSourceAfterMove()
				then(f, in)
				time.Sleep(time.Hour)
				if now := f.only(); now.Phase != state.Frozen || now.Host != in.Host {
					t.Errorf("it is %s on %s", now.Phase, now.Host)
				}
			})
		})
	}
}

//tier:race all
func TestGuestThatHasRunAtItsSourceUnseenIsNotStartedOnItsCopy(t *testing.T) {
	tier.Of(t, tier.CI)
	inFleet(t, func(t *testing.T, f *fleet) {
		in, copied := f.stoppedGuest()
		f.setPower(spec.Running)
		f.apply()
		arrive := f.delayDefinition()
		ask(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: true})(f)
		f.interruptBefore("start")
		arrive()
		want := f.workAndStop(in, 8)
		f.must(f.openHost(1).UndefineDomain(t.Context(), in.UUID))
		f.resumeWork()
		f.passDays(3)
		if now := f.only(); f.runningTotal() > 0 || !strings.Contains(now.Why, in.Disks[0].Path+" became ") {
			t.Fatalf("it is %s on %s: %s", now.Phase, now.Host, now.Why)
		}
		if got, err := f.world.ReadFile("kvm1", in.Disks[0].Path); got != want {
			t.Errorf("the source has %v (%v), want %v", got, err, want)
		}
		f.must(f.openHost(2).StartDomain(t.Context(), in.UUID))
		time.Sleep(time.Hour)
		f.checkGuestSees(in.Address, copied)
	})
}

func TestTakeoverDoesNotChooseBetweenTwoTPMs(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.tpm()
		f.spec.Pools[0].Shared = true
		f.workAtSourceAfterMove()
		if err := f.c.Takeover(t.Context(), nil, nil, "test"); err == nil || f.only().Phase != state.Frozen {
			t.Errorf("the takeover says: %v\n%s", err, f.dump())
		}
	})
}

func TestGuestWithoutAStampAtItsSourceIsNotStartedTwice(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		f.applyOnFirst()
		in, arrive := f.only(), f.delayDefinition()
		f.kill()
		f.startWithHook("start", operation.Before, func() {
			arrive()
			f.must(f.openHost(1).SetStamp(t.Context(), in.UUID, hypervisor.Stamp{}))
			f.workByHand("kvm1", in.UUID, 8)
		})
		f.do(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: true})
		if hosts := f.world.Truth().Runs[in.UUID]; len(hosts) != 1 {
			t.Errorf("it runs on %v", hosts)
		}
	})
}

func TestGuestDoesNotStartOnAFormerSharedDiskAtItsDestination(t *testing.T) {
	migrate := plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm[0]", Cold: true}
	for name, comeBack := range map[string]func(*fleet){
		"cold":       ask(migrate),
		"evacuation": func(f *fleet) { f.world.SetCondition("kvm2", sim.Down); f.setMode(2, spec.ModeFenced) },
	} {
		t.Run(name, func(t *testing.T) {
			inSharedFleet(t, func(f *fleet) {
				f.spec.Pools = append(f.spec.Pools,
					spec.Pool{Address: "pool.store", Name: "store", Path: "/srv/store", Shared: true})
				f.oneWithAVolume()
				f.applyOnFirst()
				arrive := f.delayDefinition()
				f.spec.Volumes[0].Pool = "pool.vms"
				f.apply()
				f.do(migrate)
				f.kill()
				f.startWithHook("start", operation.Before, arrive)
				comeBack(f)
				f.apply()
				time.Sleep(time.Hour)
				if f.runningTotal() == 0 { // An evacuation is undone.
					f.apply()
				}
				d, err := f.openHost(1).GetDomain(f.t.Context(), f.only().UUID)
				volume := f.only().AttachedVolumes()[0].Path
				if err != nil || d.Power != hypervisor.PowerRunning || !slices.Contains(d.Disks, volume) {
					f.t.Errorf("it is %s with %v: %v\n%s", d.Power, d.Disks, err, f.dump())
				}
			})
		})
	}
}

func TestUnusedDefinitionAtTheSourceDoesNotFreeze(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		in, want := f.stoppedGuest()
		arrive := f.delayDefinition()
		ask(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: true})(f)
		f.interruptBefore("start")
		arrive()
		f.resumeWork()
		f.passDays(1)
		f.checkGuestSees(in.Address, want)
		f.checkPlanEmpty()
	})
}

func TestGuestDoesNotStartOnTheDefinitionOfAnEarlierStay(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		f.applyOnFirst()
		in, arrive := f.only(), f.delayDefinition()
		migrate := plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: true}
		f.do(migrate)
		want := f.workByHand("kvm2", in.UUID, 8)
		f.kill()
		f.startWithHook("start", operation.Before, arrive)
		f.do(migrate)
		time.Sleep(time.Hour)
		f.checkGuestSees(in.Address, want)
		f.checkPlanEmpty()
	})
}

func TestGuestDoesNotStartOnTheOldFileOfAVolume(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		in, _ := f.stoppedGuest()
		f.volumes(1024, 0)
		f.apply()
		arrive := f.delayDefinition()
		f.spec.Volumes[0].Pool = "pool.b"
		f.apply()
		f.kill()
		f.startWithHook("start", operation.Before, arrive)
		f.setPower(spec.Running)
		if f.apply(); f.runningTotal() > 0 {
			t.Fatalf("it runs on %v", f.world.Truth().Domains[0].Disks)
		}
		f.apply()
		f.checkPlanEmpty()
		if d, err := f.openHost(1).GetDomain(t.Context(), in.UUID); err != nil || !f.only().HasDisks(d.Disks) {
			t.Errorf("it has %v: %v", d.Disks, err)
		}
	})
}
