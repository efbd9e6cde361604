package reconcile_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// wantAdoptedOn is wantAdopted for a guest whose second disk has a name in /dev. /dev/sdb and /dev/lun are one device.
func (f *fleet) wantAdoptedOn(device string) hypervisor.Definition {
	def := stranger(1)
	f.defineByHand(def)
	f.world.Link("kvm1", "/dev/sdb", def.Disks[1].Path)
	f.world.Link("kvm1", "/dev/lun", def.Disks[1].Path)
	def.Disks[1].Path = device
	f.wantAdopted(def)
	return def
}

// renameDevice edits a guest's definition by hand, and keeps its stamp.
func (f *fleet) renameDevice(def hypervisor.Definition, device string) {
	h, stamp := f.world.OpenDirect("kvm1"), f.domainOf(def).Definition.Stamp
	def.Disks = slices.Clone(def.Disks)
	def.Disks[1].Path = device
	f.must(h.DefineDomain(f.t.Context(), def))
	f.must(h.SetStamp(f.t.Context(), def.UUID, stamp))
}

// checkLeftOut fails unless the plan for the fleet's spec has no operation, and an error with a text.
func (f *fleet) checkLeftOut(opts plan.Options, text string) {
	f.t.Helper()
	p, _, err := f.c.Plan(f.t.Context(), new(f.copySpec()), opts)
	f.must(err)
	if len(p.Operations) > 0 || !strings.Contains(fmt.Sprint(p.Errors), text) {
		f.t.Errorf("want %q, got %v and %+v", text, p.Errors, p.Operations)
	}
}

func (f *fleet) checkPowerOf(def hypervisor.Definition, want hypervisor.Power) {
	f.t.Helper()
	if got := f.domainOf(def).Power; got != want {
		f.t.Fatalf("it is %s, want %s\n%s", got, want, f.dump())
	}
}

func askOfOld(action plan.AskAction) plan.Options {
	return plan.Options{Asks: []plan.Ask{
		{Action: action, Instance: "instance.old1", Record: action == plan.AskStop},
	}}
}

func TestGuestOnAKernelNameIsStoppedOnlyWithConsent(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		def := f.wantAdoptedOn("/dev/sdb")
		if p := f.plan(); !strings.Contains(fmt.Sprint(p.Warnings), "can't be started once it is off") {
			t.Errorf("its adoption warns of %v", p.Warnings)
		}
		f.apply()
		const consent = `ignore_obstacles = ["vdb"]`
		f.checkLeftOut(askOfOld(plan.AskStop), consent)
		roll, _, err := f.c.Plan(t.Context(), nil, plan.Options{Roll: &plan.RollOptions{StopUnmovable: true}})
		if err != nil || !strings.Contains(fmt.Sprint(roll.Errors), consent) {
			t.Errorf("a roll has the errors %v (%v)", roll.Errors, err)
		}
		for _, power := range []spec.Power{spec.Suspended, spec.Stopped} {
			f.spec.Instances[0].State = power
			f.checkLeftOut(plan.Options{}, consent)
		}
		f.spec.Instances[0].IgnoreObstacles = []string{"vdb"}
		f.apply()
		f.checkPowerOf(def, hypervisor.PowerOff)

		f.spec.Instances[0].State = spec.Running // The consent doesn't extend to a start.
		f.checkLeftOut(plan.Options{}, "virsh edit "+def.UUID)
		f.renameDevice(def, "/dev/lun")
		f.apply()
		f.checkPowerOf(def, hypervisor.PowerRunning)
	})
}

func TestGuestOnAKernelNameRebootsButIsNotRepaired(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		def := f.wantAdoptedOn("/dev/sdb")
		f.spec.Instances[0].OnPoweroff = spec.OffRestart
		f.apply()
		f.asks = askOfOld(plan.AskReboot).Asks
		f.apply()
		if d := f.domainOf(def); d.Power != hypervisor.PowerRunning || d.Starts != 2 {
			t.Fatalf("it is %s after %d starts\n%s", d.Power, d.Starts, f.dump())
		}
		defer f.startDriftController(driftcontrol.Options{})()
		h := f.world.OpenDirect("kvm1")
		f.must(h.DestroyDomain(t.Context(), def.UUID))
		time.Sleep(10 * time.Minute)
		f.checkPowerOf(def, hypervisor.PowerOff)
		f.must(h.UndefineDomain(t.Context(), def.UUID))
		f.apply()
		if op := f.lastOperation(state.RecreateDomain); f.runningTotal() > 0 || !strings.Contains(op.Error, "/dev/sdb") {
			t.Errorf("its lost domain came back: %+v", op)
		}
	})
}

func TestStopLooksAtTheHostAgain(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		def := f.wantAdoptedOn("/dev/lun")
		f.apply()
		f.world.Inject(sim.Fault{Kind: sim.Delay, Method: "GetDomain", After: time.Second})
		f.spec.Instances[0].State = spec.Stopped
		f.approve()
		f.renameDevice(def, "/dev/sdb")
		f.world.Inject(sim.Fault{Kind: sim.Drop, Method: "InspectDomain", Times: 1})
		time.Sleep(time.Minute)
		f.checkPowerOf(def, hypervisor.PowerRunning)
		if op := f.lastOperation(state.Stop); !strings.Contains(op.Error, "is left running") {
			t.Errorf("the stop is %s: %s", op.Phase, op.Error)
		}
	})
}

func TestGuestOfAnEarlierReleaseIsJudgedAfterTheUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		f.startController()
		defer f.kill()
		def := f.wantAdoptedOn("/dev/sdb")
		f.apply()
		f.rewriteRecord(func(*state.State) {
			found := f.instanceOf(def).Found
			found.StartJudged, found.Obstacles = false, nil
		})
		f.spec.Instances[0].State = spec.Stopped
		f.checkLeftOut(plan.Options{}, "/dev/sdb")
	})
}

const cindersFile = "/var/lib/nova/mnt/0123456789abcdef0123456789abcdef/volume-9d0e8c55-0000-4000-8000-000000000001"

func TestCindersFileIsBackedUpAndOutlastsARestore(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		def := stranger(1)
		def.Name, def.Disks[1].Path = "vm", cindersFile
		f.wantAdopted(def)
		f.keepBackups()
		f.do(backUp)
		if all := f.rec.State().BackupsOf(def.UUID); len(all) == 0 || len(all[0].Disks) != 2 {
			t.Fatalf("want a backup of both disks\n%s", f.dump())
		}
		f.do(restoreLatest)
		if f.domainOf(def).Disks[1] == cindersFile {
			t.Fatalf("it wasn't restored\n%s", f.dump())
		}
		f.emptyTrashBothWays()
		if !f.fileIsThere(cindersFile) || f.fileIsThere(def.Disks[0].Path) || f.rec.State().Trash.Len() > 0 {
			t.Errorf("want an empty trash, and only the old root disk deleted\n%s", f.dump())
		}
	})
}

func TestCindersFileIsNeitherMovedNorDeleted(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		def := stranger(1)
		def.Disks[1].Path = cindersFile
		f.wantAdopted(def)
		f.apply()
		f.setMode(1, spec.ModeDrain)
		if p := f.plan(); len(p.Operations) > 0 || !strings.Contains(fmt.Sprint(p.Unplaced), "volume of Cinder") {
			t.Errorf("the drain is %+v", p)
		}
		f.spec.Instances = nil
		f.apply()
		f.emptyTrashBothWays()
		if !f.fileIsThere(cindersFile) || f.fileIsThere(def.Disks[0].Path) {
			t.Errorf("want only its root disk deleted\n%s", f.dump())
		}
	})
}

func TestProjectsGuestIsNotAdvisedToEditABlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newClientFleet(t, 2, false)
		f.lead()
		defer func() { f.crash() }()
		f.wantAdoptedOn("/dev/sdb")
		f.apply()
		f.wantTransfer("shop")
		if p := f.plan(); !strings.Contains(fmt.Sprint(p.Warnings), "can't get ignore_obstacles once it is in stack") {
			t.Errorf("the transfer warns of %v", p.Warnings)
		}
		f.apply()
		roll, _, err := f.c.Plan(t.Context(), nil, plan.Options{Roll: &plan.RollOptions{StopUnmovable: true}})
		f.must(err)
		if said := fmt.Sprint(roll.Errors); !strings.Contains(said, "virsh edit") || strings.Contains(said, "ignore_") {
			t.Errorf("a roll has the errors %s", said)
		}
	})
}
