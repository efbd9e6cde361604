package reconcile_test

import (
	"maps"
	"slices"
	"strings"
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

func (l *lab) tpm() { l.spec.Images[0].Properties = map[string]string{"hw_tpm_version": "2.0"} }

// tpms returns the states of the guests' TPMs on powered hosts, by UUID.
func (l *lab) tpms() map[string]string {
	all := map[string]string{}
	for _, d := range l.world.Truth().Domains {
		if d.TPM != "" && !l.fenced(d.Host) {
			all[d.UUID] = d.TPM
		}
	}
	return all
}

// checkTPMsKept checks that each TPM's state descends from the one that it had.
func (l *lab) checkTPMsKept(before map[string]string) {
	l.t.Helper()
	for _, in := range l.rec.State().Instances.All() {
		if is, was := l.tpms()[in.UUID], before[in.UUID]; !strings.HasPrefix(is, was) {
			l.t.Errorf("the TPM of %s has %q, and had %q", in.UUID, is, was)
		}
	}
}

// TestTPMStaysWithItsGuest takes a guest through each kind of operation in turn.
func TestTPMStaysWithItsGuest(t *testing.T) {
	asked := func(a plan.Ask) func(*lab) { a.Instance = "instance.vm"; return ask(a) }
	power := func(p spec.Power) func(*lab) { return func(l *lab) { l.setPower(p) } }
	cold := asked(plan.Ask{Action: plan.AskMigrate, Cold: true})
	for _, shared := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 2, shared)
			l.startController()
			defer l.kill()
			l.tpm()
			l.wantInstances(1)
			l.apply()
			for i, change := range []func(*lab){
				cold, cold, asked(plan.Ask{Action: plan.AskMigrate}), (*lab).loseDomains,
				func(l *lab) { l.spec.Images[0].Properties = nil },
				asked(plan.Ask{Action: plan.AskReboot, Hard: true}), (*lab).newImage,
				power(spec.Rescued), power(spec.Running), power(spec.Stopped), cold, power(spec.Running),
				(*lab).growRevertibly, asked(plan.Ask{Action: plan.AskRevert}),
			} {
				before := l.tpms()
				change(l)
				l.apply()
				if l.checkTPMsKept(before); t.Failed() || len(before) != 1 {
					t.Fatalf("change %d began with %q\n%s", i, before, l.dump())
				}
			}
		})
	}
}

// The host of the second set of images has the state from the guest's earlier stay.
func TestTPMOfAGuestThatIsUnshelvedFromItsReplica(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.spec.Hosts = l.spec.Hosts[:2]
		l.tpm()
		l.wantInstances(1)
		l.applyOnFirst()
		for range 2 {
			l.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true})
		}
		before := l.tpms()
		l.setPower(spec.Shelved)
		l.apply()
		l.killHost(1)
		l.setPower(spec.Running)
		l.apply()
		if l.checkTPMsKept(before); l.only().Host != "host.kvm2" {
			t.Errorf("it is on %s\n%s", l.only().Host, l.dump())
		}
	})
}

// The guest runs for a while before its undelete is given up, and its disks keep what it wrote then.
func TestTPMInAnUndoneUndelete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		cut := sync.OnceFunc(func() { l.world.SetCondition("kvm1", sim.Cut) })
		l.opts.Trace = func(op state.Operation, step string, _ operation.TracePoint) {
			if op.Kind == state.Undelete && step == "verify" {
				cut()
			}
		}
		l.startController()
		defer l.kill()
		l.tpm()
		l.setMode(2, spec.ModeDrain)
		l.wantInstances(1)
		l.apply()
		first := l.tpms()
		l.wantInstances(0)
		l.apply()
		time.Sleep(time.Minute)

		l.wantInstances(1)
		l.asks = []plan.Ask{{Action: plan.AskUndelete, Instance: "instance.vm[0]"}}
		l.approve()
		time.Sleep(5 * time.Minute)
		ran := l.tpms()
		l.world.SetCondition("kvm1", sim.Up)
		if time.Sleep(5 * time.Minute); maps.Equal(ran, first) || l.rec.State().Instances.Len() > 0 {
			t.Fatalf("it ran with %q, and must be in the trash again\n%s", ran, l.dump())
		}

		l.setMode(1, spec.ModeDrain) // The file with the state is still there.
		l.setMode(2, spec.ModeActive)
		l.do(plan.Ask{Action: plan.AskUndelete, Instance: "instance.vm[0]"})
		if l.checkTPMsKept(ran); l.runningTotal() != 1 {
			t.Error(l.dump())
		}
	})
}

// The host on which the guest was terminated still has the state of that time.
func TestTPMOfAnUndoneUndeleteReplacesThatOfTheFirstHost(t *testing.T) {
	withWindows(t, func(t *testing.T, l *lab) {
		ran := l.beginUndeleteOnSecondHost()
		time.Sleep(5 * time.Minute)
		l.world.SetCondition("kvm2", sim.Up)
		time.Sleep(5 * time.Minute)
		l.undeleteOnFirstHost(spec.ModeDrain)
		l.checkTPMsKept(ran)
	})
}

func TestTPMOfAHostThatDiesDuringAnUndeleteIsKept(t *testing.T) {
	withWindows(t, func(t *testing.T, l *lab) {
		ran := l.beginUndeleteOnSecondHost()
		l.world.SetCondition("kvm2", sim.Down)
		time.Sleep(10 * time.Minute)
		l.setMode(2, spec.ModeFenced)
		l.approve()
		time.Sleep(10 * time.Minute)
		l.undeleteOnFirstHost(spec.ModeFenced)

		l.world.SetCondition("kvm2", sim.Up)
		l.setMode(2, spec.ModeActive)
		l.apply()
		l.must(l.c.Housekeeping(t.Context()))
		l.takeNewerFirmware()
		l.checkTPMsKept(ran)
	})
}

func TestTPMThatAnUndoneUndeleteCannotReadIsKept(t *testing.T) {
	withWindows(t, func(t *testing.T, l *lab) {
		ran := l.beginUndeleteOnSecondHost()
		mend := l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "ReadTPM"})
		time.Sleep(5 * time.Minute)
		l.world.SetCondition("kvm2", sim.Up)
		time.Sleep(5 * time.Minute)
		mend()
		if aside := l.rec.State().AllFirmware(slices.Collect(maps.Keys(ran))[0], state.FirmwareAside); len(aside) > 0 {
			t.Errorf("the earlier state is offered as %s", aside[0].Name)
		}
		l.do(plan.Ask{Action: plan.AskUndelete, Instance: "instance.vm[0]"})
		l.takeNewerFirmware()
		l.checkTPMsKept(ran)
	})
}

// takeNewerFirmware gives the only guest the copy that was salvaged from a host.
func (l *lab) takeNewerFirmware() {
	l.t.Helper()
	for _, f := range l.rec.State().AllFirmware(l.only().UUID, state.FirmwareAside) {
		if f.Newer {
			l.do(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm", Name: f.Name})
			return
		}
	}
	l.t.Fatalf("no newer copy is set aside\n%s", l.dump())
}

// beginUndeleteOnSecondHost terminates the only guest, and returns its TPM's state once it runs again on kvm2. That
// host is cut off before it has answered.
func (l *lab) beginUndeleteOnSecondHost() map[string]string {
	l.wantInstances(0)
	l.setMode(1, spec.ModeDrain)
	l.apply()
	l.wantInstances(1)
	l.asks = []plan.Ask{{Action: plan.AskUndelete, Instance: "instance.vm[0]"}}
	l.world.Inject(sim.Fault{Kind: sim.Delay, Method: "StartDomain", After: 5 * time.Second, Times: 1})
	l.approve()
	time.Sleep(2 * time.Second)
	l.world.SetCondition("kvm2", sim.Cut)
	time.Sleep(10 * time.Second)
	l.asks = nil
	if l.runningTotal() != 1 {
		l.t.Fatal(l.dump())
	}
	return l.tpms()
}

// undeleteOnFirstHost brings the guest back from the trash, with kvm2 in a mode that takes no guests.
func (l *lab) undeleteOnFirstHost(second spec.Mode) {
	l.setMode(1, spec.ModeActive)
	l.setMode(2, second)
	l.do(plan.Ask{Action: plan.AskUndelete, Instance: "instance.vm[0]"})
	if l.only().Host != "host.kvm1" || l.runningTotal() != 1 {
		l.t.Fatal(l.dump())
	}
}

// Without a key there is no copy. The source has an outdated state, which will do only for the disks that it has kept.
func TestTPMInARevertedMigration(t *testing.T) {
	for _, c := range []struct{ shared, dead bool }{{false, false}, {true, false}, {false, true}, {true, true}} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 2, c.shared)
			l.useKey(nil)
			l.startController()
			defer l.kill()
			l.tpm()
			l.wantInstances(1)
			l.applyOnFirst()
			want := l.tpms()
			if l.migrateRevertibly(); c.dead {
				l.killHost(2)
				l.apply()
			} else {
				want = l.tpms()
			}
			if c.dead && c.shared {
				l.checkAskRefused(revertAll, "the state of its TPM is on the fenced host")
				return
			}
			l.do(revertAll)
			if l.checkTPMsKept(want); len(want) != 1 || l.only().Host != "host.kvm1" {
				t.Errorf("%+v: it had %q\n%s", c, want, l.dump())
			}
		})
	}
}

// Older releases ignored the property, so their guests have such images and hosts.
func TestTPMOfAnImageLeavesExistingGuestsAlone(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		l.spec.Instances[0].Properties = map[string]string{"os_type": "linux"}
		l.spec.Hosts[1].Capabilities = map[string]string{"unsupported_properties": "hw_tpm_version=2.0"}
		l.applyOnFirst()
		l.tpm()
		if ops := l.plan().Operations; len(ops) > 0 {
			t.Errorf("it needs the operations %+v", ops)
		}
		l.apply()
		for _, to := range []spec.Address{"host.kvm2", "host.kvm1"} {
			l.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Host: to})
			if in := l.only(); in.Host != to || !in.TPM().IsZero() {
				t.Fatalf("it is on %s with the TPM %s", in.Host, in.TPM())
			}
		}
		l.newImage()
		if l.apply(); l.only().TPM().IsZero() {
			t.Error("a rebuild gave it no TPM")
		}
	})
}

func TestRequestedRebuildBootsWithTheImagesTPM(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		l.apply()
		l.tpm()
		l.apply()
		l.do(plan.Ask{Action: plan.AskRebuild, Instance: "instance.vm"})
		if l.checkPlanEmpty(); l.only().TPM().IsZero() || len(l.tpms()) != 1 {
			t.Errorf("it has the TPM %s, with the states %q", l.only().TPM(), l.tpms())
		}
	})
}
