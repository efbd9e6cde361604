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

// delayDefinition returns a call that gives the lab's only domain its present definition on its present host.
func (l *lab) delayDefinition() (arrive func()) {
	d := l.world.Truth().Domains[0]
	return func() { l.must(l.world.OpenDirect(d.Host).DefineDomain(l.t.Context(), d.Definition)) }
}

func TestGuestThatRunsAtItsSourceAfterTheMoveKeepsItsWrites(t *testing.T) {
	for _, c := range []struct {
		power               spec.Power
		interrupted, runsOn bool
	}{
		{spec.Running, true, true}, {spec.Running, true, false}, {spec.Stopped, true, false},
		{spec.Running, false, true}, {spec.Running, false, false}, {spec.Stopped, false, false},
	} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				in, _ := l.stoppedGuest()
				l.setPower(c.power)
				l.apply()
				arrive, written := l.delayDefinition(), make(chan sim.Data, 1)
				work := func() {
					if arrive(); c.runsOn {
						written <- l.workByHand("kvm1", in.UUID, 8)
					} else {
						written <- l.workAndStop(in, 8)
					}
				}
				ask(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: true})(l)
				if c.interrupted {
					l.interruptBefore("start")
					work()
					l.resumeWork()
				} else {
					l.kill()
					l.startWithHook("start", operation.Before, work)
					l.apply()
				}
				want := <-written
				if now := l.only(); now.Phase != state.Frozen || !strings.Contains(now.Why, "novaplan resolve") {
					t.Fatalf("it is %s on %s: %s", now.Phase, now.Host, now.Why)
				}
				if !c.runsOn {
					l.must(l.openHost(1).StartDomain(t.Context(), in.UUID))
				}
				l.must(l.c.Takeover(t.Context(), nil, nil, "test"))
				l.apply()
				l.passDays(1)
				l.checkGuestSees(in.Address, want)
				if p := l.plan(); !p.Empty() || len(l.world.Truth().Domains) != 1 {
					t.Errorf("still to do: %+v\n%s", p.Changes, l.dump())
				}
			})
		})
	}
}

// workAtSourceAfterMove leaves a guest off at both ends of a cold migration, and returns the data of each end.
func (l *lab) workAtSourceAfterMove() (in *state.Instance, source, dest sim.Data) {
	in, dest = l.stoppedGuest()
	arrive := l.delayDefinition()
	ask(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: true})(l)
	l.interruptBefore("start")
	arrive()
	source = l.workAndStop(in, 8)
	l.resumeWork()
	return in, source, dest
}

func TestGuestThatIsStartedOnItsOutdatedCopyLeavesItsWritesInTheTrash(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		in, want, copied := l.workAtSourceAfterMove()
		l.must(l.openHost(2).StartDomain(t.Context(), in.UUID))
		time.Sleep(time.Hour)
		l.checkGuestSees(in.Address, copied)
		if got, err := l.world.ReadFile("kvm1", in.Disks[0].Path); got != want || l.rec.State().Trash.Len() == 0 {
			t.Errorf("the source has %v (%v), want %v in the trash", got, err, want)
		}
	})
}

func TestGuestThatHasRunAtItsSourceStaysFrozen(t *testing.T) {
	for name, then := range map[string]func(*lab, *state.Instance){
		"the destination is fenced": func(l *lab, in *state.Instance) {
			l.workByHand("kvm1", in.UUID, 9)
			l.world.SetCondition("kvm2", sim.Down)
			l.setMode(2, spec.ModeFenced)
			l.approve()
		},
		"the source's domain is removed": func(l *lab, in *state.Instance) {
			l.must(l.openHost(1).UndefineDomain(l.t.Context(), in.UUID))
		},
		"both domains are removed": (*lab).removeAtBothEnds,
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				in, _, _ := l.workAtSourceAfterMove()
				then(l, in)
				time.Sleep(time.Hour)
				if now := l.only(); now.Phase != state.Frozen || now.Host != in.Host {
					t.Errorf("it is %s on %s", now.Phase, now.Host)
				}
			})
		})
	}
}

//tier:race all
func TestGuestThatHasRunAtItsSourceUnseenIsNotStartedOnItsCopy(t *testing.T) {
	tier.Of(t, tier.CI)
	inLab(t, func(t *testing.T, l *lab) {
		in, copied := l.stoppedGuest()
		l.setPower(spec.Running)
		l.apply()
		arrive := l.delayDefinition()
		ask(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: true})(l)
		l.interruptBefore("start")
		arrive()
		want := l.workAndStop(in, 8)
		l.must(l.openHost(1).UndefineDomain(t.Context(), in.UUID))
		l.resumeWork()
		l.passDays(3)
		if now := l.only(); l.runningTotal() > 0 || !strings.Contains(now.Why, in.Disks[0].Path+" became ") {
			t.Fatalf("it is %s on %s: %s", now.Phase, now.Host, now.Why)
		}
		if got, err := l.world.ReadFile("kvm1", in.Disks[0].Path); got != want {
			t.Errorf("the source has %v (%v), want %v", got, err, want)
		}
		l.must(l.openHost(2).StartDomain(t.Context(), in.UUID))
		time.Sleep(time.Hour)
		l.checkGuestSees(in.Address, copied)
	})
}

func TestTakeoverDoesNotChooseBetweenTwoTPMs(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.tpm()
		l.spec.Pools[0].Shared = true
		l.workAtSourceAfterMove()
		if err := l.c.Takeover(t.Context(), nil, nil, "test"); err == nil || l.only().Phase != state.Frozen {
			t.Errorf("the takeover says: %v\n%s", err, l.dump())
		}
	})
}

func TestGuestWithoutAStampAtItsSourceIsNotStartedTwice(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		l.applyOnFirst()
		in, arrive := l.only(), l.delayDefinition()
		l.kill()
		l.startWithHook("start", operation.Before, func() {
			arrive()
			l.must(l.openHost(1).SetStamp(t.Context(), in.UUID, hypervisor.Stamp{}))
			l.workByHand("kvm1", in.UUID, 8)
		})
		l.do(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: true})
		if hosts := l.world.Truth().Runs[in.UUID]; len(hosts) != 1 {
			t.Errorf("it runs on %v", hosts)
		}
	})
}

func TestGuestDoesNotStartOnAFormerSharedDiskAtItsDestination(t *testing.T) {
	migrate := plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm[0]", Cold: true}
	for name, comeBack := range map[string]func(*lab){
		"cold":       ask(migrate),
		"evacuation": func(l *lab) { l.world.SetCondition("kvm2", sim.Down); l.setMode(2, spec.ModeFenced) },
	} {
		t.Run(name, func(t *testing.T) {
			inSharedLab(t, func(l *lab) {
				l.spec.Pools = append(l.spec.Pools,
					spec.Pool{Address: "pool.store", Name: "store", Path: "/srv/store", Shared: true})
				l.oneWithAVolume()
				l.applyOnFirst()
				arrive := l.delayDefinition()
				l.spec.Volumes[0].Pool = "pool.vms"
				l.apply()
				l.do(migrate)
				l.kill()
				l.startWithHook("start", operation.Before, arrive)
				comeBack(l)
				l.apply()
				time.Sleep(time.Hour)
				if l.runningTotal() == 0 { // An evacuation is undone.
					l.apply()
				}
				d, err := l.openHost(1).GetDomain(l.t.Context(), l.only().UUID)
				volume := l.only().AttachedVolumes()[0].Path
				if err != nil || d.Power != hypervisor.PowerRunning || !slices.Contains(d.Disks, volume) {
					l.t.Errorf("it is %s with %v: %v\n%s", d.Power, d.Disks, err, l.dump())
				}
			})
		})
	}
}

func TestUnusedDefinitionAtTheSourceDoesNotFreeze(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		in, want := l.stoppedGuest()
		arrive := l.delayDefinition()
		ask(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: true})(l)
		l.interruptBefore("start")
		arrive()
		l.resumeWork()
		l.passDays(1)
		l.checkGuestSees(in.Address, want)
		l.checkPlanEmpty()
	})
}

func TestGuestDoesNotStartOnTheDefinitionOfAnEarlierStay(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		l.applyOnFirst()
		in, arrive := l.only(), l.delayDefinition()
		migrate := plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: true}
		l.do(migrate)
		want := l.workByHand("kvm2", in.UUID, 8)
		l.kill()
		l.startWithHook("start", operation.Before, arrive)
		l.do(migrate)
		time.Sleep(time.Hour)
		l.checkGuestSees(in.Address, want)
		l.checkPlanEmpty()
	})
}

func TestGuestDoesNotStartOnTheOldFileOfAVolume(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		in, _ := l.stoppedGuest()
		l.volumes(1024, 0)
		l.apply()
		arrive := l.delayDefinition()
		l.spec.Volumes[0].Pool = "pool.b"
		l.apply()
		l.kill()
		l.startWithHook("start", operation.Before, arrive)
		l.setPower(spec.Running)
		if l.apply(); l.runningTotal() > 0 {
			t.Fatalf("it runs on %v", l.world.Truth().Domains[0].Disks)
		}
		l.apply()
		l.checkPlanEmpty()
		if d, err := l.openHost(1).GetDomain(t.Context(), in.UUID); err != nil || !l.only().HasDisks(d.Disks) {
			t.Errorf("it has %v: %v", d.Disks, err)
		}
	})
}
