package reconcile_test

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// windows asks for one guest with UEFI and a TPM.
func windows(f *fleet) {
	f.spec.Images[0].Properties = map[string]string{"hw_firmware_type": "uefi", "hw_tpm_version": "2.0"}
	f.wantInstances(1)
}

// withWindows runs a test with such a guest on kvm1, with shared disks. Its recorded copy has the mark "first".
func withWindows(t *testing.T, test func(*testing.T, *fleet)) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer func() { f.kill() }()
		windows(f)
		f.applyOnFirst()
		f.markFirmware("first")
		f.must(f.c.Housekeeping(t.Context()))
		test(t, f)
	})
}

func (f *fleet) markFirmware(mark string) {
	f.t.Helper()
	f.must(f.writeFirmware(mark+";").StartDomain(f.t.Context(), f.only().UUID))
}

func (f *fleet) restartWithKey(key *seal.Key) {
	f.kill()
	f.useKey(key)
	f.startController()
}

func TestFirmwareFailsOverAndTheNewerOneIsKept(t *testing.T) {
	withWindows(t, func(t *testing.T, f *fleet) {
		time.Sleep(5 * time.Minute)
		f.markFirmware("newer")
		f.killHost(1)
		f.checkPlanSays("UEFI variables and TPM state from a copy that is 5m old")
		f.apply()
		f.checkMark("evacuated,", "first")

		f.world.SetCondition("kvm1", sim.Up)
		f.setMode(1, spec.ModeActive)
		f.setMode(2, spec.ModeDrain)
		f.checkPlanSays("may have newer UEFI variables and TPM state")
		f.apply()
		f.checkMark("at home", "first")
		name := f.rec.State().AllFirmware(f.only().UUID, state.FirmwareAside)[0].Name
		f.checkPlanSays("reboot -firmware " + name)
		f.checkAskRefused(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm", Name: "x"}, "set aside")
		f.do(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm", Name: name})
		f.checkMark("on request", "newer")
		if aside := f.rec.State().AllFirmware(f.only().UUID, state.FirmwareAside); len(aside) != 2 ||
			aside[0].Newer || aside[1].Newer {
			t.Errorf("set aside: %+v", aside)
		}
	})
}

func TestFirmwareGoesWithRestoredDisks(t *testing.T) {
	for name, asks := range map[string][2]plan.Ask{"backup": {backUp, restoreLatest}, "snapshot": {
		{Action: plan.AskSnapshot, Instance: "instance.vm[0]", AllDisks: true, Name: "all"},
		{Action: plan.AskRestore, Instance: "instance.vm[0]", Snapshot: "all"},
	}} {
		withWindows(t, func(t *testing.T, f *fleet) {
			f.keepBackups()
			if f.do(asks[0]); name == "snapshot" {
				f.loseRecord()
				f.takeover()
				f.apply()
			}
			f.markFirmware("second")
			f.must(f.c.Housekeeping(t.Context()))
			f.markFirmware("third")
			f.do(asks[1])
			f.checkMark("from the "+name, "first")
			f.must(f.c.Housekeeping(t.Context()))
			f.do(revertAll)
			f.checkMark("reverted,", "third")
			f.do(revertAll)
			f.checkMark("reverted twice,", "first")
		})
	}
}

// The controller dies at each point of a restore, whose start the host may refuse.
func TestFirmwareMatchesTheDisksOfAnInterruptedRestore(t *testing.T) {
	for _, step := range []string{"tpm", "define", "variables", "start"} {
		for _, want := range []string{"first", "second"} {
			withWindows(t, func(t *testing.T, f *fleet) {
				f.keepBackups()
				f.do(backUp)
				f.markFirmware("second")
				ask(restoreLatest)(f)
				if f.interruptBefore(step); want == "second" {
					f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "StartDomain", Times: 1})
				}
				f.resumeWork()
				f.checkMark("interrupted before "+step+",", want)
			})
		}
	}
}

func TestFirmwareIsNotReplacedUnderAGuestThatWasStarted(t *testing.T) {
	withWindows(t, func(t *testing.T, f *fleet) {
		var started atomic.Bool
		uuid := f.only().UUID
		f.kill()
		f.opts.Trace = func(_ state.Operation, step string, when operation.TracePoint) {
			if step == "variables" && when == operation.Before && !started.Swap(true) {
				_ = f.openHost(2).StartDomain(t.Context(), uuid) // Otherwise nothing is set aside.
			}
		}
		f.startController()
		f.killHost(1)
		f.apply()
		name := f.rec.State().AllFirmware(uuid, state.FirmwareAside)[0].Name
		f.do(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm", Name: name})
		f.checkMark("on request", "first")
	})
}

func TestFirmwareReturnsOnAnotherHost(t *testing.T) {
	withWindows(t, func(t *testing.T, f *fleet) {
		f.markFirmware("shelved")
		f.setPower(spec.Shelved)
		f.apply()
		f.loseRecord()
		f.takeover()
		f.setMode(1, spec.ModeDrain)
		f.setPower(spec.Running)
		f.apply()
		f.checkMark("unshelved,", "shelved")

		f.markFirmware("deleted")
		f.wantInstances(0)
		f.setMode(1, spec.ModeActive)
		f.setMode(2, spec.ModeDrain)
		f.apply()
		f.must(f.c.Housekeeping(t.Context()))
		f.wantInstances(1)
		f.do(plan.Ask{Action: plan.AskUndelete, Instance: "instance.vm"})
		f.checkMark("undeleted,", "deleted")
		f.loseDomains()
		f.apply()
		f.checkMark("defined again,", "deleted")

		f.wantInstances(0)
		f.apply()
		f.passDays(30)
		if f.must(f.c.Housekeeping(t.Context())); f.rec.State().Firmware.Len() > 0 {
			t.Errorf("a copy has outlived the trash\n%s", f.dump())
		}
	})
}

func TestFirmwareCopyIsOnlyReplacedByAGoodOne(t *testing.T) {
	for _, content := range []string{"\x00\x00\x00\x00", "\x02\x01\x00\x0a\x00\x00\x00\x00\x10\x00torn"} {
		withWindows(t, func(t *testing.T, f *fleet) {
			before := f.rec.State().FirmwareOf(f.only().UUID)
			time.Sleep(time.Minute)
			f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "ReadVariables", Host: "kvm1", Times: 1})
			f.must(f.c.Housekeeping(t.Context())) // It doesn't download what is unchanged.
			if now := f.rec.State().FirmwareOf(before.UUID); now.Index != before.Index || !now.At.After(before.At) ||
				bytes.Contains(now.TPM.Content.Sealed, []byte("first")) {
				t.Errorf("the unchanged copy is %+v, and was %+v", now, before)
			}
			f.writeFirmware(content)
			time.Sleep(time.Hour)
			if f.c.Housekeeping(t.Context()) == nil {
				t.Error("a failed read is not reported")
			}
			f.must(f.c.Housekeeping(t.Context()))
			f.killHost(1)
			f.checkPlanSays("a copy that is 1h")
			f.apply()
			f.checkMark("evacuated,", "first")
		})
	}
}

func TestFirmwareWithoutItsKey(t *testing.T) {
	withWindows(t, func(t *testing.T, f *fleet) {
		f.restartWithKey(seal.NewKey())
		f.killHost(1)
		f.tryToApply(time.Minute)
		f.checkFailedWith(state.Migrate, "needs the secrets key")
	})
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.useKey(nil)
		f.startController()
		defer f.kill()
		windows(f)
		f.applyOnFirst()
		f.markFirmware("backed up")
		f.setPower(spec.Shelved)
		f.tryToApply(time.Minute)
		f.checkFailedWith(state.Shelve, "its TPM would stay behind")
		f.setPower(spec.Running)
		f.keepBackups()
		f.do(backUp)
		f.killHost(1)
		f.apply()
		f.checkMark("evacuated,", "backed up")
	})
}

func TestTPMWithoutACopyWaitsForItsHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.useKey(nil)
		f.startController()
		defer f.kill()
		windows(f)
		f.applyOnFirst()
		f.killHost(1)
		f.checkPlanSays("is not evacuated from kvm1: the state of its TPM is on that host")
		f.spec.Instances[0].Properties = map[string]string{spec.PropertyTPMVersion: spec.NoTPM}
		f.checkPlanSays("it loses the keys in its TPM")
		f.checkPlanSays("there is no copy of its UEFI variables")
		if f.apply(); f.only().Host != "host.kvm2" {
			t.Errorf("it stays\n%s", f.dump())
		}
	})
}

func TestUnusedTPMWaitsForItsHostIfAStartMayHaveUsedIt(t *testing.T) {
	for _, starts := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 2, true)
			f.startController()
			defer f.kill()
			windows(f)
			f.setPower(spec.Stopped)
			f.applyOnFirst()
			f.must(f.c.Housekeeping(t.Context()))
			if f.setPower(spec.Running); starts {
				f.kill()
				f.startWithHook("start", operation.Before, func() {
					f.must(f.openHost(1).StartDomain(t.Context(), f.only().UUID))
					f.world.SetCondition("kvm1", sim.Down)
				})
				f.approve()
				time.Sleep(10 * time.Minute)
			}
			f.killHost(1)
			f.apply()
			if f.apply(); starts != (f.only().Host == "host.kvm1") {
				t.Fatalf("started: %t; %v\n%s", starts, f.plan().Warnings, f.dump())
			}
			if starts {
				f.checkPlanSays("is not evacuated from kvm1: the state of its TPM is on that host")
			}
		})
	}
}

// Nothing looks at a guest while it is being migrated.
func TestTPMOfAGuestThatWasStartedDuringItsMoveWaitsForItsHost(t *testing.T) {
	tier.Of(t, tier.CI)
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, true)
		f.startController()
		defer f.kill()
		windows(f)
		f.setPower(spec.Stopped)
		f.applyOnFirst()
		f.must(f.c.Housekeeping(t.Context()))
		f.kill()
		f.startWithHook("define", operation.Before, func() {
			f.must(f.openHost(1).StartDomain(t.Context(), f.only().UUID))
			f.world.SetCondition("kvm1", sim.Down)
		})
		f.asks = []plan.Ask{{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true}}
		f.approve()
		time.Sleep(10 * time.Minute)
		f.killHost(1)
		f.apply()
		if f.apply(); f.only().Host != "host.kvm1" {
			t.Fatalf("it has left without its TPM\n%s", f.dump())
		}
		f.checkPlanSays("is not evacuated from kvm1: the state of its TPM is on that host")
	})
}

func TestFirmwareOutlivesAStartWithABlankTPM(t *testing.T) {
	for _, byHand := range []bool{true, false} {
		withWindows(t, func(t *testing.T, f *fleet) {
			h, uuid := f.writeFirmware("first;"), f.only().UUID
			if f.must(h.SwapTPM(t.Context(), uuid, "2.0", []byte("first;"), nil)); byHand {
				f.must(f.c.Housekeeping(t.Context()))
				f.must(h.StartDomain(t.Context(), uuid))
			} else {
				f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "SwapTPM", Times: 1})
				f.apply()
			}
			f.must(f.c.Housekeeping(t.Context()))
			aside := f.rec.State().AllFirmware(uuid, state.FirmwareAside)
			if len(aside) != 1 {
				t.Fatalf("%d copies are set aside\n%s", len(aside), f.dump())
			}
			f.do(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm", Name: aside[0].Name})
			f.checkMark("on request", "first")
		})
	}
}

func TestFirmwareIsReadBeforeARestoreStopsItsGuest(t *testing.T) {
	withWindows(t, func(t *testing.T, f *fleet) {
		f.keepBackups()
		f.do(backUp)
		f.must(filepath.WalkDir(f.opts.Backups.Root, func(file string, _ fs.DirEntry, err error) error {
			if strings.HasSuffix(file, ".json") {
				err = os.Remove(file)
			}
			return err
		}))
		ask(restoreLatest)(f)
		f.interruptBefore("disks")
		f.resumeWork()
		if op := f.lastOperation(state.RebuildOrRestore); op.Phase != state.Failed || slices.Contains(op.Steps, "cut") {
			t.Errorf("the restore is %s after %q", op.Phase, op.Steps)
		}
	})
}
