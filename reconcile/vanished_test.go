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

func TestGuestThatVanishesInAColdMigrationIsRestored(t *testing.T) {
	for _, power := range []spec.Power{spec.Running, spec.Stopped} {
		for _, step := range []string{"copy", "define", "trial", state.StepMoved, "start", "clean"} {
			t.Run(fmt.Sprint(power, " before ", step), func(t *testing.T) {
				inFleet(t, func(t *testing.T, f *fleet) {
					in, want := f.interruptColdMigration(power, step)
					if step == "clean" {
						want = f.workByHand("kvm2", in.UUID, 8)
					}
					f.removeAtBothEnds(in)
					f.resumeWork()
					said, advice := f.lastOperation(state.Migrate).Error, f.hostName(f.only().Host)+" has no domain"
					if power == spec.Running && !strings.Contains(said, advice) {
						t.Errorf("the migration ends with %q, want %q", said, advice)
					}
					f.apply()
					f.checkGuestSees(in.Address, want)
					f.checkPlanEmpty()
				})
			})
		}
	}
}

func TestUndoForAVanishedGuestSurvivesACrash(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		in, want := f.interruptColdMigration(spec.Stopped, state.StepMoved)
		f.removeAtBothEnds(in)
		f.startWithHook("undo copy", operation.After, func() { f.stop() })
		time.Sleep(time.Hour)
		f.kill()
		f.resumeWork()
		f.apply()
		f.checkGuestSees(in.Address, want)
		f.checkPlanEmpty()
	})
}

func TestAdoptedGuestThatVanishesInAColdMigrationIsNotFrozen(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.adoptWithAutostart()
		in, _ := f.rec.State().Instances.Get("instance.old1")
		want := f.workByHand("kvm1", in.UUID, 7)
		ask(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: true})(f)
		f.interruptBefore(state.StepMoved)
		f.removeAtBothEnds(in)
		f.resumeWork()
		f.apply()
		f.checkGuestSees(in.Address, want)
	})
}

func TestVanishedGuestThatMayHaveUsedItsCopyStaysFrozen(t *testing.T) {
	for name, vanish := range map[string]func(*fleet){
		"written": func(f *fleet) {
			in, _ := f.interruptColdMigration(spec.Stopped, state.StepMoved)
			f.workByHand("kvm2", in.UUID, 8)
			f.removeAtBothEnds(in)
		},
		"second copy written": func(f *fleet) {
			in, _ := f.stoppedGuest()
			f.revokeWhileLeaving(in, sim.Drop)
			f.workAndStop(in, 8)
			f.startWithHook("trial", operation.After, func() { f.stop() })
			time.Sleep(time.Hour)
			f.kill()
			f.workByHand("kvm2", in.UUID, 9)
			f.removeAtBothEnds(in)
		},
		"missing": func(f *fleet) {
			in, _ := f.interruptColdMigration(spec.Stopped, state.StepMoved)
			d, err := f.openHost(2).GetDomain(f.t.Context(), in.UUID)
			f.must(err)
			f.removeAtBothEnds(in)
			f.must(f.openHost(2).DeleteVolume(f.t.Context(), disk.HostPool(in.Pool), path.Base(d.Disks[0])))
		},
		"TPM and a shared disk": func(f *fleet) {
			f.tpm()
			f.spec.Pools[0].Shared = true
			f.spec.Pools = append(f.spec.Pools, spec.Pool{Address: "pool.store", Name: "store", Path: "/srv/store"})
			f.oneWithAVolume()
			f.applyOnFirst()
			ask(plan.Ask{Action: plan.AskMigrate, Instance: f.only().Address, Cold: true})(f)
			f.interruptBefore(state.StepMoved)
			f.workByHand("kvm2", f.only().UUID, 8)
			f.removeAtBothEnds(f.only())
		},
	} {
		t.Run(name, func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *fleet) {
				vanish(f)
				files := len(f.world.Truth().Disks)
				f.resumeWork()
				err := f.c.Takeover(t.Context(), nil, nil, "test")
				if err == nil || !strings.Contains(err.Error(), "no host has its domain") {
					t.Errorf("the takeover says: %v", err)
				}
				if f.only().Phase != state.Frozen || len(f.world.Truth().Disks) != files {
					t.Errorf("one of the disks was chosen\n%s", f.dump())
				}
			})
		})
	}
}
