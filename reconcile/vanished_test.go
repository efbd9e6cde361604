package reconcile_test

import (
	"fmt"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// In these tests both ends of a cold migration lose the domain. A late call from an earlier stay can remove it.

// interruptColdMigration leaves a guest's migration from kvm1 to kvm2 before a step, and returns what it has written.
func (l *lab) interruptColdMigration(power spec.Power, step string) (*state.Instance, sim.Data) {
	in, data := l.stoppedGuest()
	l.setPower(power)
	l.apply()
	ask(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: true})(l)
	l.interruptBefore(step)
	return in, data
}

func (l *lab) removeAtBothEnds(in *state.Instance) {
	for host := 1; host <= 2; host++ {
		_ = l.openHost(host).DestroyDomain(l.t.Context(), in.UUID)
		_ = l.openHost(host).UndefineDomain(l.t.Context(), in.UUID)
	}
}

func TestGuestThatVanishesInAColdMigrationIsRestored(t *testing.T) {
	for _, power := range []spec.Power{spec.Running, spec.Stopped} {
		for _, step := range []string{"copy", "define", "trial", state.StepMoved, "start", "clean"} {
			t.Run(fmt.Sprint(power, " before ", step), func(t *testing.T) {
				inLab(t, func(t *testing.T, l *lab) {
					in, want := l.interruptColdMigration(power, step)
					if step == "clean" {
						want = l.workByHand("kvm2", in.UUID, 8)
					}
					l.removeAtBothEnds(in)
					l.resumeWork()
					said, advice := l.lastOperation(state.Migrate).Error, l.hostName(l.only().Host)+" has no domain"
					if power == spec.Running && !strings.Contains(said, advice) {
						t.Errorf("the migration ends with %q, want %q", said, advice)
					}
					l.apply()
					l.checkGuestSees(in.Address, want)
					l.checkPlanEmpty()
				})
			})
		}
	}
}

func TestUndoForAVanishedGuestSurvivesACrash(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		in, want := l.interruptColdMigration(spec.Stopped, state.StepMoved)
		l.removeAtBothEnds(in)
		l.startWithHook("undo copy", operation.After, func() { l.stop() })
		time.Sleep(time.Hour)
		l.kill()
		l.resumeWork()
		l.apply()
		l.checkGuestSees(in.Address, want)
		l.checkPlanEmpty()
	})
}

func TestAdoptedGuestThatVanishesInAColdMigrationIsNotFrozen(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.adoptWithAutostart()
		in, _ := l.rec.State().Instances.Get("instance.old1")
		want := l.workByHand("kvm1", in.UUID, 7)
		ask(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: true})(l)
		l.interruptBefore(state.StepMoved)
		l.removeAtBothEnds(in)
		l.resumeWork()
		l.apply()
		l.checkGuestSees(in.Address, want)
	})
}

func TestVanishedGuestThatMayHaveUsedItsCopyStaysFrozen(t *testing.T) {
	for name, vanish := range map[string]func(*lab){
		"written": func(l *lab) {
			in, _ := l.interruptColdMigration(spec.Stopped, state.StepMoved)
			l.workByHand("kvm2", in.UUID, 8)
			l.removeAtBothEnds(in)
		},
		"second copy written": func(l *lab) {
			in, _ := l.stoppedGuest()
			l.revokeWhileLeaving(in, sim.Drop)
			l.workAndStop(in, 8)
			l.startWithHook("trial", operation.After, func() { l.stop() })
			time.Sleep(time.Hour)
			l.kill()
			l.workByHand("kvm2", in.UUID, 9)
			l.removeAtBothEnds(in)
		},
		"missing": func(l *lab) {
			in, _ := l.interruptColdMigration(spec.Stopped, state.StepMoved)
			d, err := l.openHost(2).GetDomain(l.t.Context(), in.UUID)
			l.must(err)
			l.removeAtBothEnds(in)
			l.must(l.openHost(2).DeleteVolume(l.t.Context(), disk.HostPool(in.Pool), path.Base(d.Disks[0])))
		},
		"TPM and a shared disk": func(l *lab) {
			l.tpm()
			l.spec.Pools[0].Shared = true
			l.spec.Pools = append(l.spec.Pools, spec.Pool{Address: "pool.store", Name: "store", Path: "/srv/store"})
			l.oneWithAVolume()
			l.applyOnFirst()
			ask(plan.Ask{Action: plan.AskMigrate, Instance: l.only().Address, Cold: true})(l)
			l.interruptBefore(state.StepMoved)
			l.workByHand("kvm2", l.only().UUID, 8)
			l.removeAtBothEnds(l.only())
		},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				vanish(l)
				files := len(l.world.Truth().Disks)
				l.resumeWork()
				err := l.c.Takeover(t.Context(), nil, nil, "test")
				if err == nil || !strings.Contains(err.Error(), "no host has its domain") {
					t.Errorf("the takeover says: %v", err)
				}
				if l.only().Phase != state.Frozen || len(l.world.Truth().Disks) != files {
					t.Errorf("one of the disks was chosen\n%s", l.dump())
				}
			})
		})
	}
}
