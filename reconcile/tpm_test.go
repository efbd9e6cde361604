package reconcile_test

import (
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// TestTPMStaysWithItsGuest takes a guest through each kind of operation in turn.
func TestTPMStaysWithItsGuest(t *testing.T) {
	asked := func(a plan.Ask) func(*fleet) { a.Instance = "instance.vm"; return ask(a) }
	power := func(p spec.Power) func(*fleet) { return func(f *fleet) { f.setPower(p) } }
	cold := asked(plan.Ask{Action: plan.AskMigrate, Cold: true})
	for _, shared := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 2, shared)
			f.startController()
			defer f.kill()
			f.tpm()
			f.wantInstances(1)
			f.apply()
			for i, change := range []func(*fleet){
				cold, cold, asked(plan.Ask{Action: plan.AskMigrate}), (*fleet).loseDomains,
				func(f *fleet) { f.spec.Images[0].Properties = nil },
				asked(plan.Ask{Action: plan.AskReboot, Hard: true}), (*fleet).newImage,
				power(spec.Rescued), power(spec.Running), power(spec.Stopped), cold, power(spec.Running),
				(*fleet).growRevertibly, asked(plan.Ask{Action: plan.AskRevert}),
			} {
				before := f.tpms()
				change(f)
				f.apply()
				if f.checkTPMsKept(before); t.Failed() || len(before) != 1 {
					t.Fatalf("change %d began with %q\n%s", i, before, f.dump())
				}
			}
		})
	}
}

// The host of the second set of images has the state from the guest's earlier stay.
func TestTPMOfAGuestThatIsUnshelvedFromItsReplica(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.spec.Hosts = f.spec.Hosts[:2]
		f.tpm()
		f.wantInstances(1)
		f.applyOnFirst()
		for range 2 {
			f.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true})
		}
		before := f.tpms()
		f.setPower(spec.Shelved)
		f.apply()
		f.killHost(1)
		f.setPower(spec.Running)
		f.apply()
		if f.checkTPMsKept(before); f.only().Host != "host.kvm2" {
			t.Errorf("it is on %s\n%s", f.only().Host, f.dump())
		}
	})
}

// The guest runs for a while before its undelete is given up, and its disks keep what it wrote then.
func TestTPMInAnUndoneUndelete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		cut := sync.OnceFunc(func() { f.world.SetCondition("kvm1", sim.Cut) })
		f.opts.Trace = func(op state.Operation, step string, _ operation.TracePoint) {
			if op.Kind == state.Undelete && step == "verify" {
				cut()
			}
		}
		f.startController()
		defer f.kill()
		f.tpm()
		f.setMode(2, spec.ModeDrain)
		f.wantInstances(1)
		f.apply()
		first := f.tpms()
		f.wantInstances(0)
		f.apply()
		time.Sleep(time.Minute)

		f.wantInstances(1)
		f.asks = []plan.Ask{{Action: plan.AskUndelete, Instance: "instance.vm[0]"}}
		f.approve()
		time.Sleep(5 * time.Minute)
		ran := f.tpms()
		f.world.SetCondition("kvm1", sim.Up)
		if time.Sleep(5 * time.Minute); maps.Equal(ran, first) || f.rec.State().Instances.Len() > 0 {
			t.Fatalf("it ran with %q, and must be in the trash again\n%s", ran, f.dump())
		}

		f.setMode(1, spec.ModeDrain) // The file with the state is still there.
		f.setMode(2, spec.ModeActive)
		f.do(plan.Ask{Action: plan.AskUndelete, Instance: "instance.vm[0]"})
		if f.checkTPMsKept(ran); f.runningTotal() != 1 {
			t.Error(f.dump())
		}
	})
}

// The host on which the guest was terminated still has the state of that time.
func TestTPMOfAnUndoneUndeleteReplacesThatOfTheFirstHost(t *testing.T) {
	withWindows(t, func(t *testing.T, f *fleet) {
		ran := f.beginUndeleteOnSecondHost()
		time.Sleep(5 * time.Minute)
		f.world.SetCondition("kvm2", sim.Up)
		time.Sleep(5 * time.Minute)
		f.undeleteOnFirstHost(spec.ModeDrain)
		f.checkTPMsKept(ran)
	})
}

func TestTPMOfAHostThatDiesDuringAnUndeleteIsKept(t *testing.T) {
	withWindows(t, func(t *testing.T, f *fleet) {
		ran := f.beginUndeleteOnSecondHost()
		f.world.SetCondition("kvm2", sim.Down)
		time.Sleep(10 * time.Minute)
		f.setMode(2, spec.ModeFenced)
		f.approve()
		time.Sleep(10 * time.Minute)
		f.undeleteOnFirstHost(spec.ModeFenced)

		f.world.SetCondition("kvm2", sim.Up)
		f.setMode(2, spec.ModeActive)
		f.apply()
		f.must(f.c.Housekeeping(t.Context()))
		f.takeNewerFirmware()
		f.checkTPMsKept(ran)
	})
}

func TestTPMThatAnUndoneUndeleteCannotReadIsKept(t *testing.T) {
	withWindows(t, func(t *testing.T, f *fleet) {
		ran := f.beginUndeleteOnSecondHost()
		mend := f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "ReadTPM"})
		time.Sleep(5 * time.Minute)
		f.world.SetCondition("kvm2", sim.Up)
		time.Sleep(5 * time.Minute)
		mend()
		if aside := f.rec.State().AllFirmware(slices.Collect(maps.Keys(ran))[0], state.FirmwareAside); len(aside) > 0 {
			t.Errorf("the earlier state is offered as %s", aside[0].Name)
		}
		f.do(plan.Ask{Action: plan.AskUndelete, Instance: "instance.vm[0]"})
		f.takeNewerFirmware()
		f.checkTPMsKept(ran)
	})
}

// beginUndeleteOnSecondHost terminates the only guest, and returns its TPM's state once it runs again on kvm2. That
// host is cut off before it has answered.
func (f *fleet) beginUndeleteOnSecondHost() map[string]string {
	f.wantInstances(0)
	f.setMode(1, spec.ModeDrain)
	f.apply()
	f.wantInstances(1)
	f.asks = []plan.Ask{{Action: plan.AskUndelete, Instance: "instance.vm[0]"}}
	f.world.Inject(sim.Fault{Kind: sim.Delay, Method: "StartDomain", After: 5 * time.Second, Times: 1})
	f.approve()
	time.Sleep(2 * time.Second)
	f.world.SetCondition("kvm2", sim.Cut)
	time.Sleep(10 * time.Second)
	f.asks = nil
	if f.runningTotal() != 1 {
		f.t.Fatal(f.dump())
	}
	return f.tpms()
}

// undeleteOnFirstHost brings the guest back from the trash, with kvm2 in a mode that takes no guests.
func (f *fleet) undeleteOnFirstHost(second spec.Mode) {
	f.setMode(1, spec.ModeActive)
	f.setMode(2, second)
	f.do(plan.Ask{Action: plan.AskUndelete, Instance: "instance.vm[0]"})
	if f.only().Host != "host.kvm1" || f.runningTotal() != 1 {
		f.t.Fatal(f.dump())
	}
}

// Without a key there is no copy. The source has an outdated state, which will do only for the disks that it has kept.
func TestTPMInARevertedMigration(t *testing.T) {
	for _, c := range []struct{ shared, dead bool }{{false, false}, {true, false}, {false, true}, {true, true}} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 2, c.shared)
			f.useKey(nil)
			f.startController()
			defer f.kill()
			f.tpm()
			f.wantInstances(1)
			f.applyOnFirst()
			want := f.tpms()
			if f.migrateRevertibly(); c.dead {
				f.killHost(2)
				f.apply()
			} else {
				want = f.tpms()
			}
			if c.dead && c.shared {
				f.checkAskRefused(revertAll, "the state of its TPM is on the fenced host")
				return
			}
			f.do(revertAll)
			if f.checkTPMsKept(want); len(want) != 1 || f.only().Host != "host.kvm1" {
				t.Errorf("%+v: it had %q\n%s", c, want, f.dump())
			}
		})
	}
}

// Older releases ignored the property, so their guests have such images and hosts.
func TestTPMOfAnImageLeavesExistingGuestsAlone(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		f.spec.Instances[0].Properties = map[string]string{"os_type": "linux"}
		f.spec.Hosts[1].Capabilities = map[string]string{"unsupported_properties": "hw_tpm_version=2.0"}
		f.applyOnFirst()
		f.tpm()
		if ops := f.plan().Operations; len(ops) > 0 {
			t.Errorf("it needs the operations %+v", ops)
		}
		f.apply()
		for _, to := range []spec.Address{"host.kvm2", "host.kvm1"} {
			f.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Host: to})
			if in := f.only(); in.Host != to || !in.TPM().IsZero() {
				t.Fatalf("it is on %s with the TPM %s", in.Host, in.TPM())
			}
		}
		f.newImage()
		if f.apply(); f.only().TPM().IsZero() {
			t.Error("a rebuild gave it no TPM")
		}
	})
}

func TestRequestedRebuildBootsWithTheImagesTPM(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		f.apply()
		f.tpm()
		f.apply()
		f.do(plan.Ask{Action: plan.AskRebuild, Instance: "instance.vm"})
		if f.checkPlanEmpty(); f.only().TPM().IsZero() || len(f.tpms()) != 1 {
			t.Errorf("it has the TPM %s, with the states %q", f.only().TPM(), f.tpms())
		}
	})
}
