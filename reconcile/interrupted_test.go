package reconcile_test

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// These tests leave an operation half done for a while, in which its guest is used.

// interruptBefore approves the lab's plan, and kills the controller before a step. The next one is not started yet.
func (l *lab) interruptBefore(at string) {
	l.t.Helper()
	l.kill()
	var reached atomic.Bool
	l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
		if op.Instance != "" && step == at && when == operation.Before {
			reached.Store(true)
			l.stop()
		}
	}
	l.startController()
	l.approve()
	time.Sleep(10 * time.Minute)
	l.kill()
	l.opts.Trace = nil
	if !reached.Load() {
		l.t.Fatalf("there was no step %q\n%s", at, l.dump())
	}
}

// resumeWork starts a controller, and lets it finish what is open.
func (l *lab) resumeWork() {
	l.startController()
	time.Sleep(time.Hour)
}

// workByHand starts a guest unless it runs, and returns its root disk's data after a write.
func (l *lab) workByHand(host, uuid string, value uint32) sim.Data {
	l.t.Helper()
	_ = l.world.OpenDirect(host).StartDomain(l.t.Context(), uuid)
	data, err := l.world.WriteDisk(host, uuid, 0, value)
	l.must(err)
	return data
}

func (l *lab) isInTrash(want sim.Data) bool {
	for _, trash := range l.rec.State().Trash.All() {
		for _, d := range trash.Files() {
			if got, err := l.world.ReadFile(l.hostName(trash.Host), d.Path); err == nil && got == want {
				return true
			}
		}
	}
	return false
}

// checkGuestSees requires data on the root disk of a guest, on its recorded host.
func (l *lab) checkGuestSees(address spec.Address, want sim.Data) {
	l.t.Helper()
	in, ok := l.rec.State().Instances.Get(string(address))
	if !ok || l.rec.State().OpenOperations() > 0 {
		l.t.Fatalf("%s is not settled\n%s", address, l.dump())
	}
	if got, err := l.world.ReadDisk(l.hostName(in.Host), in.UUID, 0); err != nil || got != want {
		l.t.Errorf("%s sees %v (%v), want %v\n%s", address, got, err, want, l.dump())
	}
}

var exchangesOfDisks = map[string]func(*lab){
	"rebuild": func(l *lab) { l.wantInstances(1); l.apply(); l.newImage() },
	"rescue":  func(l *lab) { l.wantInstances(1); l.apply(); l.rescue() },
	"restore": func(l *lab) { withBackups(l); l.do(backUp); ask(restoreLatest)(l) },
}

func TestUndoTrashesTheDiskThatWasUsed(t *testing.T) {
	for name, begin := range exchangesOfDisks {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				begin(l)
				l.interruptBefore("booted")
				in, _ := l.vm(0)
				host := l.hostName(in.Host)
				written := l.workByHand(host, in.UUID, 7)
				l.must(l.world.OpenDirect(host).DestroyDomain(t.Context(), in.UUID))
				l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "StartDomain", Times: 1})
				l.resumeWork()
				if now, _ := l.vm(0); !slices.Equal(now.Disks, in.Disks) || !l.isInTrash(written) {
					t.Errorf("the trash has %v\n%s", l.trashedFiles(), l.dump())
				}
			})
		})
	}
}

func TestRestoreOnAHostThatDiesTrashesItsVolumes(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		withBackups(l)
		l.do(backUp)
		ask(restoreLatest)(l)
		l.interruptBefore("booted")
		in, n := l.vm(0)
		host := l.hostName(in.Host)
		written, err := l.world.WriteDisk(host, in.UUID, len(l.world.Truth().Domains[0].Sees)-1, 7)
		l.must(err)
		l.world.SetCondition(host, sim.Down)
		l.startController()
		l.setMode(n, spec.ModeFenced)
		l.approve()
		time.Sleep(time.Hour)
		if l.checkFailedWith(state.Rebuild, "see `novaplan trash list`"); !l.isInTrash(written) {
			t.Errorf("the trash has %v\n%s", l.trashedFiles(), l.dump())
		}
	})
}

func TestRestoreElsewhereKeepsWhatTheGuestWrote(t *testing.T) {
	for _, staysOn := range []bool{false, true} {
		inLab(t, func(t *testing.T, l *lab) {
			withBackups(l)
			l.do(backUp)
			in, n := l.vm(0)
			l.world.SetCondition(l.hostName(in.Host), sim.Down)
			l.setMode(n, spec.ModeFenced)
			l.approve()
			ask(restoreLatest)(l)
			l.interruptBefore("source")
			dest := l.hostName(l.lastOperation(state.Migrate).To)
			written := l.workByHand(dest, in.UUID, 7)
			if !staysOn {
				l.must(l.world.OpenDirect(dest).DestroyDomain(t.Context(), in.UUID))
				l.world.SetCondition(l.hostName(in.Host), sim.Up)
				l.workByHand(l.hostName(in.Host), in.UUID, 8)
			}
			if l.resumeWork(); staysOn {
				l.checkGuestSees(in.Address, written)
			} else if !l.isInTrash(written) {
				t.Errorf("the trash has %v\n%s", l.trashedFiles(), l.dump())
			}
		})
	}
}

func TestUndoneCreateTrashesTheDiskThatWasUsed(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		l.interruptBefore("verify")
		in, _ := l.vm(0)
		host := l.hostName(in.Host)
		written := l.workByHand(host, in.UUID, 7)
		l.must(l.world.OpenDirect(host).DestroyDomain(t.Context(), in.UUID))
		l.world.Inject(sim.Fault{Kind: sim.Fail, Host: host, Method: "StartDomain"})
		l.resumeWork()
		if !l.isInTrash(written) {
			t.Errorf("the trash has %v\n%s", l.trashedFiles(), l.dump())
		}
	})
}

func TestUndoneUndeleteRenewsTheRetention(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		l.applyOnFirst()
		in, _ := l.vm(0)
		l.wantInstances(0)
		l.apply()
		l.wantInstances(1)
		ask(plan.Ask{Action: plan.AskUndelete, Instance: in.Address})(l)
		l.interruptBefore("verify")
		time.Sleep(72 * time.Hour)
		written := l.workByHand("kvm1", in.UUID, 7)
		l.must(l.world.OpenDirect("kvm1").DestroyDomain(t.Context(), in.UUID))
		l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "StartDomain"})
		l.resumeWork()
		l.must(l.c.Housekeeping(t.Context()))
		if !l.isInTrash(written) {
			t.Errorf("the trash has %v\n%s", l.trashedFiles(), l.dump())
		}
	})
}

func TestGuestOnItsNewDisksIsNotTakenBack(t *testing.T) {
	for name, begin := range exchangesOfDisks {
		for trouble, fault := range map[string]sim.Fault{
			"an error":      {Kind: sim.Fail, Method: "GetClaim", Times: 1},
			"a silent host": {Kind: sim.Drop}, // The undo fails too, which leaves the operation revoking.
		} {
			t.Run(name+" meets "+trouble, func(t *testing.T) {
				inLab(t, func(t *testing.T, l *lab) {
					begin(l)
					l.interruptBefore("booted")
					in, _ := l.vm(0)
					written := l.workByHand(l.hostName(in.Host), in.UUID, 7)
					heal := l.world.Inject(fault)
					l.resumeWork()
					heal()
					time.Sleep(time.Hour)
					l.checkGuestSees(in.Address, written)
					l.checkConverged()
				})
			})
		}
	}
}

func TestResumedColdMigrationKeepsTheNewestWrites(t *testing.T) {
	for _, c := range []struct {
		name         string
		on           []string // the hosts on which the guest writes, in turn
		wins         int
		off, refuses bool
	}{
		{name: "running at the source", on: []string{"kvm1"}},
		{name: "stopped again at the source", on: []string{"kvm1"}, off: true},
		{name: "running at the destination", on: []string{"kvm2"}, refuses: true},
		{name: "stopped again at the destination", on: []string{"kvm2"}, off: true, refuses: true},
		{name: "at both, and stopped", on: []string{"kvm2", "kvm1"}, off: true, wins: 1},
		{name: "at both, and running at the destination", on: []string{"kvm1", "kvm2"}, wins: 1},
	} {
		for kind, address := range map[string]spec.Address{"made": "instance.vm[0]", "adopted": "instance.old1"} {
			t.Run(kind+" "+c.name, func(t *testing.T) {
				inLab(t, func(t *testing.T, l *lab) {
					if kind == "made" {
						l.wantInstances(1)
					} else {
						l.wantAdopted(strangerWithOneDisk())
					}
					l.applyOnFirst()
					in, _ := l.rec.State().Instances.Get(string(address))
					ask(plan.Ask{Action: plan.AskMigrate, Instance: address, Cold: true})(l)
					l.interruptBefore("firmware")
					var written []sim.Data
					for i, host := range c.on {
						written = append(written, l.workByHand(host, in.UUID, uint32(7+i)))
						if c.off || i < len(c.on)-1 {
							l.must(l.world.OpenDirect(host).DestroyDomain(t.Context(), in.UUID))
						}
					}
					if c.refuses { // An error asks for the undo.
						l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "GetClaim", Times: 1})
					}
					l.resumeWork()
					if len(c.on) > 1 && c.off { // Nothing shows which was written last.
						l.checkFrozen("on kvm2 is off and was written")
						l.must(l.world.OpenDirect(c.on[c.wins]).StartDomain(t.Context(), in.UUID))
						time.Sleep(time.Hour)
					}
					l.checkGuestSees(address, written[c.wins])
					if c.wins > 0 && !l.isInTrash(written[0]) {
						t.Errorf("the other writes are not in the trash, which has %v", l.trashedFiles())
					}
				})
			})
		}
	}
}

func TestResumedShelveKeepsTheNewestWrites(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		l.applyOnFirst()
		in, _ := l.vm(0)
		l.setPower(spec.Shelved)
		l.interruptBefore("verify")
		written := l.workByHand("kvm1", in.UUID, 7)
		l.resumeWork()
		l.setPower(spec.Running)
		l.apply()
		l.checkGuestSees(in.Address, written)
	})
}

// The first copy breaks, and its deletion arrives after its retry, a restart of the controller and the second copy.
func TestLateDeletionMissesTheNextCopy(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		def := strangerWithOneDisk()
		l.wantAdopted(def)
		l.apply()
		written := l.workByHand("kvm1", def.UUID, 7)
		l.world.Inject(sim.Fault{Kind: sim.Drop, Method: "SendVolume", Times: 1})
		l.world.Inject(sim.Fault{Kind: sim.Late, Method: "DeleteVolume", After: 30 * time.Minute, Times: 1})
		l.world.Inject(sim.Fault{Kind: sim.Delay, Method: "SendVolume", After: 15 * time.Minute, Times: 1})
		ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.old1", Cold: true})(l)
		l.approve()
		time.Sleep(5 * time.Minute)
		l.kill()
		l.resumeWork()
		l.checkGuestSees("instance.old1", written)
		if in := l.instanceOf(def); in.Host != "host.kvm2" || l.world.TriggeredFaults()[sim.Late] != 1 {
			t.Errorf("the faults were %v\n%s", l.world.TriggeredFaults(), l.dump())
		}
	})
}

// An overlay that a merged snapshot has left is no reason to keep a guest from another host.
func TestOutdatedOverlayDoesNotStopAnEvacuation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.applyOnFirst()
		in, _ := l.vm(0)
		_, err := l.world.OpenDirect("kvm1").CreateVolume(t.Context(), hypervisor.Pool{Path: "/srv/vms", Shared: true},
			hypervisor.VolumeSpec{
				Name: "merged", Format: "qcow2", Bytes: 1 << 30, BackingPath: in.Disks[0].Path, BackingFormat: "qcow2",
			})
		l.must(err)
		time.Sleep(time.Hour)
		written := l.workByHand("kvm1", in.UUID, 7)
		l.killHost(1)
		l.apply()
		l.checkGuestSees(in.Address, written)
		if l.runningByHost()["kvm2"] != 1 {
			t.Errorf("it doesn't run on kvm2\n%s", l.dump())
		}
	})
}

func TestSavedMemoryOfAnEvacuatedGuestIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.applyOnFirst()
		l.setPower(spec.Suspended)
		l.apply()
		l.killHost(1)
		l.apply()
		l.world.SetCondition("kvm1", sim.Up)
		l.passDays(1)
		if all := l.world.Truth().Domains; len(all) != 1 || all[0].Host != "kvm2" {
			t.Errorf("the domains are %+v", all)
		}
	})
}

func TestEvacuationEndsAlthoughItsSourceIsBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer func() { l.kill() }()
		l.wantInstances(1)
		l.applyOnFirst()
		l.killHost(1)
		l.interruptBefore("verify")
		l.world.SetCondition("kvm1", sim.Up)
		heal := l.world.Inject(sim.Fault{Kind: sim.Drop, Host: "kvm1", Method: "UndefineDomain"})
		l.setMode(1, spec.ModeActive)
		l.startController()
		l.approve()
		time.Sleep(10 * time.Minute)
		heal()
		time.Sleep(time.Hour)
		if _, host := l.vm(0); host != 2 || l.rec.State().OpenOperations() > 0 || l.runningTotal() != 1 {
			t.Error(l.dump())
		}
	})
}

// A local folder that is declared shared has an old copy of the guest's disk at the destination.
func TestMigrationProvesThatAPoolIsShared(t *testing.T) {
	for _, cold := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 2, true)
			l.startController()
			defer l.kill()
			l.wantInstances(1)
			l.applyOnFirst()
			in, _ := l.vm(0)
			written := l.workByHand("kvm1", in.UUID, 7)
			l.world.Link("kvm2", "/srv/vms", "/srv/unmounted")
			h, pool := l.world.OpenDirect("kvm2"), hypervisor.Pool{Path: "/srv/vms", Shared: true}
			for _, d := range append(slices.Clone(in.Disks), state.Disk{Path: l.images()[0], Format: "qcow2"}) {
				_, err := h.CreateVolume(t.Context(), pool,
					hypervisor.VolumeSpec{Name: d.Path[len("/srv/vms/"):], Format: d.Format, Bytes: d.Bytes})
				l.must(err)
			}
			l.do(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: cold})
			l.checkGuestSees(in.Address, written)
			l.checkFailedWith(state.Migrate, "is not the storage that kvm1 has there")
		})
	}
}

func TestDomainLostBeforeItsMigrationCopiedAnything(t *testing.T) {
	for _, cold := range []bool{false, true} {
		inLab(t, func(t *testing.T, l *lab) {
			l.wantInstances(1)
			l.applyOnFirst()
			in, _ := l.vm(0)
			written := l.workByHand("kvm1", in.UUID, 7)
			ask(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: cold})(l)
			l.interruptBefore("look")
			l.loseDomains()
			l.resumeWork()
			l.apply()
			l.checkGuestSees(in.Address, written)
		})
	}
}

func TestDomainLostDuringAColdCopy(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		l.applyOnFirst()
		in, _ := l.vm(0)
		written := l.workByHand("kvm1", in.UUID, 7)
		ask(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: true})(l)
		l.interruptBefore("copy")
		remove := l.world.Inject(sim.Fault{Kind: sim.Drop, Method: "SendVolume"})
		l.startController()
		time.Sleep(time.Second)
		l.kill()
		remove()
		if steps := fmt.Sprint(l.rec.State().Running()[0].Steps); !strings.Contains(steps, "files ") ||
			strings.Contains(steps, "copied") {
			t.Fatalf("the migration is not copying: %s", steps)
		}
		l.loseDomains()
		l.resumeWork()
		l.apply()
		l.checkGuestSees(in.Address, written)
	})
}

func TestAttachToAPausedGuestIsFinished(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		l.apply()
		l.setPower(spec.Paused)
		l.apply()
		l.volumes(1024, 0)
		l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "DefineDomain", Times: 1})
		l.approve()
		time.Sleep(time.Hour)
		l.checkVolumes()
		l.checkNothingToDo()
	})
}

// The destination falls silent when the guest runs there, so the rebuild is to be undone, and is finished later.
func TestRebuildElsewhereThatIsFinishedLateTrashesTheOldDisks(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		l.expendable()
		l.applyOnFirst()
		in, _ := l.vm(0)
		written := l.workByHand("kvm1", in.UUID, 7)
		l.world.SetCondition("kvm1", sim.Down)
		l.setMode(1, spec.ModeFenced)
		l.interruptBefore("verify")
		l.world.SetCondition("kvm2", sim.Cut)
		l.resumeWork()
		if op := l.lastOperation(state.Migrate); op.Phase != state.Revoking {
			t.Fatalf("it isn't being undone\n%s", l.dump())
		}
		l.world.SetCondition("kvm2", sim.Up)
		time.Sleep(time.Hour)
		if !l.isInTrash(written) {
			t.Errorf("the trash has %v\n%s", l.trashedFiles(), l.dump())
		}
	})
}

func TestGuestThatIsStartedWhileItIsShelvedKeepsItsWrites(t *testing.T) {
	for _, stopped := range []bool{false, true} {
		inLab(t, func(t *testing.T, l *lab) {
			l.wantInstances(1)
			l.apply()
			in, host := l.vm(0)
			var want sim.Data
			l.kill()
			l.opts.Trace = func(_ state.Operation, step string, when operation.TracePoint) {
				if step == "undefine" && when == operation.Before {
					time.Sleep(time.Minute)
					if want = l.workByHand(l.hostName(in.Host), in.UUID, 7); stopped {
						l.must(l.openHost(host).DestroyDomain(t.Context(), in.UUID))
					}
				}
			}
			l.startController()
			for _, power := range []spec.Power{spec.Shelved, spec.Running} {
				l.setPower(power)
				l.apply()
			}
			l.checkGuestSees(in.Address, want)
			l.checkPlanEmpty()
		})
	}
}
