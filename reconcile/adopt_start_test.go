package reconcile_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// wantAdoptedOn is wantAdopted for a guest whose second disk has a name in /dev. /dev/sdb and /dev/lun are one device.
func (l *lab) wantAdoptedOn(device string) hypervisor.Definition {
	def := stranger(1)
	l.defineByHand(def)
	l.world.Link("kvm1", "/dev/sdb", def.Disks[1].Path)
	l.world.Link("kvm1", "/dev/lun", def.Disks[1].Path)
	def.Disks[1].Path = device
	l.wantAdopted(def)
	return def
}

// renameDevice edits a guest's definition by hand, and keeps its stamp.
func (l *lab) renameDevice(def hypervisor.Definition, device string) {
	h, stamp := l.world.OpenDirect("kvm1"), l.domainOf(def).Definition.Stamp
	def.Disks = slices.Clone(def.Disks)
	def.Disks[1].Path = device
	l.must(h.DefineDomain(l.t.Context(), def))
	l.must(h.SetStamp(l.t.Context(), def.UUID, stamp))
}

// checkLeftOut fails unless the plan for the lab's spec has no operation, and an error with a text.
func (l *lab) checkLeftOut(opts plan.Options, text string) {
	l.t.Helper()
	p, _, err := l.c.Plan(l.t.Context(), new(l.copySpec()), opts)
	l.must(err)
	if len(p.Operations) > 0 || !strings.Contains(fmt.Sprint(p.Errors), text) {
		l.t.Errorf("want %q, got %v and %+v", text, p.Errors, p.Operations)
	}
}

func (l *lab) checkPowerOf(def hypervisor.Definition, want hypervisor.Power) {
	l.t.Helper()
	if got := l.domainOf(def).Power; got != want {
		l.t.Fatalf("it is %s, want %s\n%s", got, want, l.dump())
	}
}

func askOfOld(action plan.AskAction) plan.Options {
	return plan.Options{Asks: []plan.Ask{
		{Action: action, Instance: "instance.old1", Record: action == plan.AskStop},
	}}
}

func TestGuestOnAKernelNameIsStoppedOnlyWithConsent(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		def := l.wantAdoptedOn("/dev/sdb")
		if p := l.plan(); !strings.Contains(fmt.Sprint(p.Warnings), "can't be started once it is off") {
			t.Errorf("its adoption warns of %v", p.Warnings)
		}
		l.apply()
		const consent = `ignore_obstacles = ["vdb"]`
		l.checkLeftOut(askOfOld(plan.AskStop), consent)
		roll, _, err := l.c.Plan(t.Context(), nil, plan.Options{Roll: &planner.RollOptions{StopUnmovable: true}})
		if err != nil || !strings.Contains(fmt.Sprint(roll.Errors), consent) {
			t.Errorf("a roll has the errors %v (%v)", roll.Errors, err)
		}
		for _, power := range []spec.Power{spec.Suspended, spec.Stopped} {
			l.spec.Instances[0].State = power
			l.checkLeftOut(plan.Options{}, consent)
		}
		l.spec.Instances[0].IgnoreObstacles = []string{"vdb"}
		l.apply()
		l.checkPowerOf(def, hypervisor.PowerOff)

		l.spec.Instances[0].State = spec.Running // The consent doesn't extend to a start.
		l.checkLeftOut(plan.Options{}, "virsh edit "+def.UUID)
		l.renameDevice(def, "/dev/lun")
		l.apply()
		l.checkPowerOf(def, hypervisor.PowerRunning)
	})
}

func TestGuestOnAKernelNameRebootsButIsNotRepaired(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		def := l.wantAdoptedOn("/dev/sdb")
		l.spec.Instances[0].OnPoweroff = spec.OffRestart
		l.apply()
		l.asks = askOfOld(plan.AskReboot).Asks
		l.apply()
		if d := l.domainOf(def); d.Power != hypervisor.PowerRunning || d.Starts != 2 {
			t.Fatalf("it is %s after %d starts\n%s", d.Power, d.Starts, l.dump())
		}
		defer l.startDriftController(driftcontrol.Options{})()
		h := l.world.OpenDirect("kvm1")
		l.must(h.DestroyDomain(t.Context(), def.UUID))
		time.Sleep(10 * time.Minute)
		l.checkPowerOf(def, hypervisor.PowerOff)
		l.must(h.UndefineDomain(t.Context(), def.UUID))
		l.apply()
		if op := l.lastOperation(state.RestoreDomain); l.runningTotal() > 0 || !strings.Contains(op.Error, "/dev/sdb") {
			t.Errorf("its lost domain came back: %+v", op)
		}
	})
}

func TestStopLooksAtTheHostAgain(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		def := l.wantAdoptedOn("/dev/lun")
		l.apply()
		l.world.Inject(sim.Fault{Kind: sim.Delay, Method: "GetDomain", After: time.Second})
		l.spec.Instances[0].State = spec.Stopped
		l.approve()
		l.renameDevice(def, "/dev/sdb")
		l.world.Inject(sim.Fault{Kind: sim.Drop, Method: "InspectDomain", Times: 1})
		time.Sleep(time.Minute)
		l.checkPowerOf(def, hypervisor.PowerRunning)
		if op := l.lastOperation(state.Stop); !strings.Contains(op.Error, "is left running") {
			t.Errorf("the stop is %s: %s", op.Phase, op.Error)
		}
	})
}

func TestGuestOfAnEarlierReleaseIsJudgedAfterTheUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, false)
		l.startController()
		defer l.kill()
		def := l.wantAdoptedOn("/dev/sdb")
		l.apply()
		l.rewriteRecord(func(*state.State) {
			found := l.instanceOf(def).Found
			found.StartJudged, found.Obstacles = false, nil
		})
		l.spec.Instances[0].State = spec.Stopped
		l.checkLeftOut(plan.Options{}, "/dev/sdb")
	})
}

const cindersFile = "/var/lib/nova/mnt/0123456789abcdef0123456789abcdef/volume-9d0e8c55-0000-4000-8000-000000000001"

func TestCindersFileIsBackedUpAndOutlastsARestore(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		def := stranger(1)
		def.Name, def.Disks[1].Path = "vm", cindersFile
		l.wantAdopted(def)
		l.keepBackups()
		l.do(backUp)
		if all := l.rec.State().BackupsOf(def.UUID); len(all) == 0 || len(all[0].Disks) != 2 {
			t.Fatalf("want a backup of both disks\n%s", l.dump())
		}
		l.do(restoreLatest)
		if l.domainOf(def).Disks[1] == cindersFile {
			t.Fatalf("it wasn't restored\n%s", l.dump())
		}
		l.emptyTrashBothWays()
		if !l.fileIsThere(cindersFile) || l.fileIsThere(def.Disks[0].Path) || l.rec.State().Trash.Len() > 0 {
			t.Errorf("want an empty trash, and only the old root disk deleted\n%s", l.dump())
		}
	})
}

func TestCindersFileIsNeitherMovedNorDeleted(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		def := stranger(1)
		def.Disks[1].Path = cindersFile
		l.wantAdopted(def)
		l.apply()
		l.setMode(1, spec.ModeDrain)
		if p := l.plan(); len(p.Operations) > 0 || !strings.Contains(fmt.Sprint(p.Unplaced), "volume of Cinder") {
			t.Errorf("the drain is %+v", p)
		}
		l.spec.Instances = nil
		l.apply()
		l.emptyTrashBothWays()
		if !l.fileIsThere(cindersFile) || l.fileIsThere(def.Disks[0].Path) {
			t.Errorf("want only its root disk deleted\n%s", l.dump())
		}
	})
}

func TestProjectsGuestIsNotAdvisedToEditABlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newClientLab(t, 2, false)
		l.lead()
		defer func() { l.crash() }()
		l.wantAdoptedOn("/dev/sdb")
		l.apply()
		l.wantTransfer("shop")
		if p := l.plan(); !strings.Contains(fmt.Sprint(p.Warnings), "can't get ignore_obstacles once it is in stack") {
			t.Errorf("the transfer warns of %v", p.Warnings)
		}
		l.apply()
		roll, _, err := l.c.Plan(t.Context(), nil, plan.Options{Roll: &planner.RollOptions{StopUnmovable: true}})
		l.must(err)
		if said := fmt.Sprint(roll.Errors); !strings.Contains(said, "virsh edit") || strings.Contains(said, "ignore_") {
			t.Errorf("a roll has the errors %s", said)
		}
	})
}
