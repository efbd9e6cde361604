package reconcile_test

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// windows asks for one guest with UEFI and a TPM.
func windows(l *lab) {
	l.spec.Images[0].Properties = map[string]string{"hw_firmware_type": "uefi", "hw_tpm_version": "2.0"}
	l.wantInstances(1)
}

// withWindows runs a test with such a guest on kvm1, with shared disks. Its recorded copy has the mark "first".
func withWindows(t *testing.T, test func(*testing.T, *lab)) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer func() { l.kill() }()
		windows(l)
		l.applyOnFirst()
		l.markFirmware("first")
		l.must(l.c.Housekeeping(t.Context()))
		test(t, l)
	})
}

// writeFirmware switches the only guest off, and replaces its variables and its TPM's state.
func (l *lab) writeFirmware(content string) hypervisor.Host {
	l.t.Helper()
	time.Sleep(time.Second)
	ctx, in := l.t.Context(), l.only()
	h := l.world.OpenDirect(l.hostName(in.Host))
	d, err := h.GetDomain(ctx, in.UUID)
	l.must(errors.Join(err, h.DestroyDomain(ctx, in.UUID)))
	old, err := h.ReadTPM(ctx, in.UUID, "2.0")
	l.must(errors.Join(err, h.SwapTPM(ctx, in.UUID, "2.0", old, []byte(content))))
	pool, name, size := hypervisor.Pool{Path: path.Dir(d.NVRAM)}, path.Base(d.NVRAM), int64(len(content))
	_, err = h.EnsurePool(ctx, pool)
	l.must(errors.Join(err, h.DeleteVolume(ctx, pool, name)))
	_, err = h.CreateVolume(ctx, pool, hypervisor.VolumeSpec{Name: name, Format: "raw", Bytes: size})
	l.must(errors.Join(err, h.UploadVolume(ctx, pool, name, strings.NewReader(content), size, nil)))
	return h
}

func (l *lab) markFirmware(mark string) {
	l.t.Helper()
	l.must(l.writeFirmware(mark+";").StartDomain(l.t.Context(), l.only().UUID))
}

// checkMark checks that the only guest runs with the variables of a mark, and a TPM that descends from it.
func (l *lab) checkMark(when, mark string) {
	l.t.Helper()
	uuid := l.only().UUID
	if variables, tpm := l.firmware()[uuid], l.tpms()[uuid]; variables != mark+";" ||
		!strings.HasPrefix(tpm, mark+";") || l.runningTotal() != 1 {
		l.t.Fatalf("%s it has the variables %q and the TPM %q, want %q\n%s", when, variables, tpm, mark, l.dump())
	}
}

func (l *lab) checkPlanSays(want string) {
	l.t.Helper()
	p := l.plan()
	if text := fmt.Sprint(p.Changes, p.Warnings, p.Errors); !strings.Contains(text, want) {
		l.t.Fatalf("no %q in %s", want, text)
	}
}

func (l *lab) restartWithKey(key *seal.Key) {
	l.kill()
	l.useKey(key)
	l.startController()
}

// useKey sets the secrets key of the next controller, which may be nil.
func (l *lab) useKey(key *seal.Key) {
	l.opts.Seal, l.opts.Unseal = nil, nil
	if key != nil {
		l.opts.Seal, l.opts.Unseal = func(text string) (spec.Secret, error) { return key.Seal(text), nil }, key.Open
	}
}

func TestFirmwareFailsOverAndTheNewerOneIsKept(t *testing.T) {
	withWindows(t, func(t *testing.T, l *lab) {
		time.Sleep(5 * time.Minute)
		l.markFirmware("newer")
		l.killHost(1)
		l.checkPlanSays("UEFI variables and TPM state from a copy that is 5m old")
		l.apply()
		l.checkMark("evacuated,", "first")

		l.world.SetCondition("kvm1", sim.Up)
		l.setMode(1, spec.ModeActive)
		l.setMode(2, spec.ModeDrain)
		l.checkPlanSays("may have newer UEFI variables and TPM state")
		l.apply()
		l.checkMark("at home", "first")
		name := l.rec.State().AllFirmware(l.only().UUID, state.FirmwareAside)[0].Name
		l.checkPlanSays("reboot -firmware " + name)
		l.checkAskRefused(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm", Name: "x"}, "set aside")
		l.do(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm", Name: name})
		l.checkMark("on request", "newer")
		if aside := l.rec.State().AllFirmware(l.only().UUID, state.FirmwareAside); len(aside) != 2 ||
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
		withWindows(t, func(t *testing.T, l *lab) {
			l.keepBackups()
			if l.do(asks[0]); name == "snapshot" {
				l.loseRecord()
				l.takeover()
				l.apply()
			}
			l.markFirmware("second")
			l.must(l.c.Housekeeping(t.Context()))
			l.markFirmware("third")
			l.do(asks[1])
			l.checkMark("from the "+name, "first")
			l.must(l.c.Housekeeping(t.Context()))
			l.do(revertAll)
			l.checkMark("reverted,", "third")
			l.do(revertAll)
			l.checkMark("reverted twice,", "first")
		})
	}
}

// The controller dies at each point of a restore, whose start the host may refuse.
func TestFirmwareMatchesTheDisksOfAnInterruptedRestore(t *testing.T) {
	for _, step := range []string{"tpm", "define", "variables", "start"} {
		for _, want := range []string{"first", "second"} {
			withWindows(t, func(t *testing.T, l *lab) {
				l.keepBackups()
				l.do(backUp)
				l.markFirmware("second")
				ask(restoreLatest)(l)
				if l.interruptBefore(step); want == "second" {
					l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "StartDomain", Times: 1})
				}
				l.resumeWork()
				l.checkMark("interrupted before "+step+",", want)
			})
		}
	}
}

func TestFirmwareIsNotReplacedUnderAGuestThatWasStarted(t *testing.T) {
	withWindows(t, func(t *testing.T, l *lab) {
		var started atomic.Bool
		uuid := l.only().UUID
		l.kill()
		l.opts.Trace = func(_ state.Operation, step string, when operation.TracePoint) {
			if step == "variables" && when == operation.Before && !started.Swap(true) {
				_ = l.openHost(2).StartDomain(t.Context(), uuid) // Otherwise nothing is set aside.
			}
		}
		l.startController()
		l.killHost(1)
		l.apply()
		name := l.rec.State().AllFirmware(uuid, state.FirmwareAside)[0].Name
		l.do(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm", Name: name})
		l.checkMark("on request", "first")
	})
}

func TestFirmwareReturnsOnAnotherHost(t *testing.T) {
	withWindows(t, func(t *testing.T, l *lab) {
		l.markFirmware("shelved")
		l.setPower(spec.Shelved)
		l.apply()
		l.loseRecord()
		l.takeover()
		l.setMode(1, spec.ModeDrain)
		l.setPower(spec.Running)
		l.apply()
		l.checkMark("unshelved,", "shelved")

		l.markFirmware("deleted")
		l.wantInstances(0)
		l.setMode(1, spec.ModeActive)
		l.setMode(2, spec.ModeDrain)
		l.apply()
		l.must(l.c.Housekeeping(t.Context()))
		l.wantInstances(1)
		l.do(plan.Ask{Action: plan.AskUndelete, Instance: "instance.vm"})
		l.checkMark("undeleted,", "deleted")
		l.loseDomains()
		l.apply()
		l.checkMark("defined again,", "deleted")

		l.wantInstances(0)
		l.apply()
		l.passDays(30)
		if l.must(l.c.Housekeeping(t.Context())); l.rec.State().Firmware.Len() > 0 {
			t.Errorf("a copy has outlived the trash\n%s", l.dump())
		}
	})
}

func TestFirmwareCopyIsOnlyReplacedByAGoodOne(t *testing.T) {
	for _, content := range []string{"\x00\x00\x00\x00", "\x02\x01\x00\x0a\x00\x00\x00\x00\x10\x00torn"} {
		withWindows(t, func(t *testing.T, l *lab) {
			before := l.rec.State().FirmwareOf(l.only().UUID)
			time.Sleep(time.Minute)
			l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "ReadVariables", Host: "kvm1", Times: 1})
			l.must(l.c.Housekeeping(t.Context())) // It doesn't download what is unchanged.
			if now := l.rec.State().FirmwareOf(before.UUID); now.Index != before.Index || !now.At.After(before.At) ||
				bytes.Contains(now.TPM.Content.Sealed, []byte("first")) {
				t.Errorf("the unchanged copy is %+v, and was %+v", now, before)
			}
			l.writeFirmware(content)
			time.Sleep(time.Hour)
			if l.c.Housekeeping(t.Context()) == nil {
				t.Error("a failed read is not reported")
			}
			l.must(l.c.Housekeeping(t.Context()))
			l.killHost(1)
			l.checkPlanSays("a copy that is 1h")
			l.apply()
			l.checkMark("evacuated,", "first")
		})
	}
}

func TestFirmwareWithoutItsKey(t *testing.T) {
	withWindows(t, func(t *testing.T, l *lab) {
		l.restartWithKey(seal.NewKey())
		l.killHost(1)
		l.tryToApply(time.Minute)
		l.checkFailedWith(state.Migrate, "needs the secrets key")
	})
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.useKey(nil)
		l.startController()
		defer l.kill()
		windows(l)
		l.applyOnFirst()
		l.markFirmware("backed up")
		l.setPower(spec.Shelved)
		l.tryToApply(time.Minute)
		l.checkFailedWith(state.Shelve, "its TPM would stay behind")
		l.setPower(spec.Running)
		l.keepBackups()
		l.do(backUp)
		l.killHost(1)
		l.apply()
		l.checkMark("evacuated,", "backed up")
	})
}

func TestTPMWithoutACopyWaitsForItsHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.useKey(nil)
		l.startController()
		defer l.kill()
		windows(l)
		l.applyOnFirst()
		l.killHost(1)
		l.checkPlanSays("is not evacuated from kvm1: the state of its TPM is on that host")
		l.spec.Instances[0].Properties = map[string]string{spec.PropertyTPMVersion: spec.NoTPM}
		l.checkPlanSays("it loses the keys in its TPM")
		l.checkPlanSays("there is no copy of its UEFI variables")
		if l.apply(); l.only().Host != "host.kvm2" {
			t.Errorf("it stays\n%s", l.dump())
		}
	})
}

func TestUnusedTPMWaitsForItsHostIfAStartMayHaveUsedIt(t *testing.T) {
	for _, starts := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 2, true)
			l.startController()
			defer l.kill()
			windows(l)
			l.setPower(spec.Stopped)
			l.applyOnFirst()
			l.must(l.c.Housekeeping(t.Context()))
			if l.setPower(spec.Running); starts {
				l.kill()
				l.startWithHook("start", operation.Before, func() {
					l.must(l.openHost(1).StartDomain(t.Context(), l.only().UUID))
					l.world.SetCondition("kvm1", sim.Down)
				})
				l.approve()
				time.Sleep(10 * time.Minute)
			}
			l.killHost(1)
			l.apply()
			if l.apply(); starts != (l.only().Host == "host.kvm1") {
				t.Fatalf("started: %t; %v\n%s", starts, l.plan().Warnings, l.dump())
			}
			if starts {
				l.checkPlanSays("is not evacuated from kvm1: the state of its TPM is on that host")
			}
		})
	}
}

func TestFirmwareOutlivesAStartWithABlankTPM(t *testing.T) {
	for _, byHand := range []bool{true, false} {
		withWindows(t, func(t *testing.T, l *lab) {
			h, uuid := l.writeFirmware("first;"), l.only().UUID
			if l.must(h.SwapTPM(t.Context(), uuid, "2.0", []byte("first;"), nil)); byHand {
				l.must(l.c.Housekeeping(t.Context()))
				l.must(h.StartDomain(t.Context(), uuid))
			} else {
				l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "SwapTPM", Times: 1})
				l.apply()
			}
			l.must(l.c.Housekeeping(t.Context()))
			aside := l.rec.State().AllFirmware(uuid, state.FirmwareAside)
			if len(aside) != 1 {
				t.Fatalf("%d copies are set aside\n%s", len(aside), l.dump())
			}
			l.do(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm", Name: aside[0].Name})
			l.checkMark("on request", "first")
		})
	}
}

func TestFirmwareIsReadBeforeARestoreStopsItsGuest(t *testing.T) {
	withWindows(t, func(t *testing.T, l *lab) {
		l.keepBackups()
		l.do(backUp)
		l.must(filepath.WalkDir(l.opts.Backups.Root, func(file string, _ fs.DirEntry, err error) error {
			if strings.HasSuffix(file, ".json") {
				err = os.Remove(file)
			}
			return err
		}))
		ask(restoreLatest)(l)
		l.interruptBefore("disks")
		l.resumeWork()
		if op := l.lastOperation(state.Rebuild); op.Phase != state.Failed || slices.Contains(op.Steps, "cut") {
			t.Errorf("the restore is %s after %q", op.Phase, op.Steps)
		}
	})
}
