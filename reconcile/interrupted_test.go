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
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// These tests leave an operation half done for a while, in which its guest is used.

var exchangesOfDisks = map[string]func(*fleet){
	"rebuild": func(f *fleet) { f.wantInstances(1); f.apply(); f.newImage() },
	"rescue":  func(f *fleet) { f.wantInstances(1); f.apply(); f.rescue() },
	"restore": func(f *fleet) { withBackups(f); f.do(backUp); ask(restoreLatest)(f) },
}

func TestUndoTrashesTheDiskThatWasUsed(t *testing.T) {
	for name, begin := range exchangesOfDisks {
		t.Run(name, func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *fleet) {
				begin(f)
				f.interruptBefore("booted")
				in, _ := f.vm(0)
				host := f.hostName(in.Host)
				written := f.workByHand(host, in.UUID, 7)
				f.must(f.world.OpenDirect(host).DestroyDomain(t.Context(), in.UUID))
				f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "StartDomain", Times: 1})
				f.resumeWork()
				if now, _ := f.vm(0); !slices.Equal(now.Disks, in.Disks) || !f.isInTrash(written) {
					t.Errorf("the trash has %v\n%s", f.trashedFiles(), f.dump())
				}
			})
		})
	}
}

func TestRestoreOnAHostThatDiesTrashesItsVolumes(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		withBackups(f)
		f.do(backUp)
		ask(restoreLatest)(f)
		f.interruptBefore("booted")
		in, n := f.vm(0)
		host := f.hostName(in.Host)
		written, err := f.world.WriteDisk(host, in.UUID, len(f.world.Truth().Domains[0].Sees)-1, 7)
		f.must(err)
		f.world.SetCondition(host, sim.Down)
		f.startController()
		f.setMode(n, spec.ModeFenced)
		f.approve()
		time.Sleep(time.Hour)
		if f.checkFailedWith(state.RebuildOrRestore, "see `novaplan trash list`"); !f.isInTrash(written) {
			t.Errorf("the trash has %v\n%s", f.trashedFiles(), f.dump())
		}
	})
}

func TestRestoreElsewhereKeepsWhatTheGuestWrote(t *testing.T) {
	for _, staysOn := range []bool{false, true} {
		inFleet(t, func(t *testing.T, f *fleet) {
			withBackups(f)
			f.do(backUp)
			in, n := f.vm(0)
			f.world.SetCondition(f.hostName(in.Host), sim.Down)
			f.setMode(n, spec.ModeFenced)
			f.approve()
			ask(restoreLatest)(f)
			f.interruptBefore("source")
			dest := f.hostName(f.lastOperation(state.Migrate).To)
			written := f.workByHand(dest, in.UUID, 7)
			if !staysOn {
				f.must(f.world.OpenDirect(dest).DestroyDomain(t.Context(), in.UUID))
				f.world.SetCondition(f.hostName(in.Host), sim.Up)
				f.workByHand(f.hostName(in.Host), in.UUID, 8)
			}
			if f.resumeWork(); staysOn {
				f.checkGuestSees(in.Address, written)
			} else if !f.isInTrash(written) {
				t.Errorf("the trash has %v\n%s", f.trashedFiles(), f.dump())
			}
		})
	}
}

func TestUndoneCreateTrashesTheDiskThatWasUsed(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		f.interruptBefore("verify")
		in, _ := f.vm(0)
		host := f.hostName(in.Host)
		written := f.workByHand(host, in.UUID, 7)
		f.must(f.world.OpenDirect(host).DestroyDomain(t.Context(), in.UUID))
		f.world.Inject(sim.Fault{Kind: sim.Fail, Host: host, Method: "StartDomain"})
		f.resumeWork()
		if !f.isInTrash(written) {
			t.Errorf("the trash has %v\n%s", f.trashedFiles(), f.dump())
		}
	})
}

func TestUndoneUndeleteRenewsTheRetention(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		f.applyOnFirst()
		in, _ := f.vm(0)
		f.wantInstances(0)
		f.apply()
		f.wantInstances(1)
		ask(plan.Ask{Action: plan.AskUndelete, Instance: in.Address})(f)
		f.interruptBefore("verify")
		time.Sleep(72 * time.Hour)
		written := f.workByHand("kvm1", in.UUID, 7)
		f.must(f.world.OpenDirect("kvm1").DestroyDomain(t.Context(), in.UUID))
		f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "StartDomain"})
		f.resumeWork()
		f.must(f.c.Housekeeping(t.Context()))
		if !f.isInTrash(written) {
			t.Errorf("the trash has %v\n%s", f.trashedFiles(), f.dump())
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
				inFleet(t, func(t *testing.T, f *fleet) {
					begin(f)
					f.interruptBefore("booted")
					in, _ := f.vm(0)
					written := f.workByHand(f.hostName(in.Host), in.UUID, 7)
					heal := f.world.Inject(fault)
					f.resumeWork()
					heal()
					time.Sleep(time.Hour)
					f.checkGuestSees(in.Address, written)
					f.checkConverged()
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
				inFleet(t, func(t *testing.T, f *fleet) {
					if kind == "made" {
						f.wantInstances(1)
					} else {
						f.wantAdopted(strangerWithOneDisk())
					}
					f.applyOnFirst()
					in, _ := f.rec.State().Instances.Get(string(address))
					ask(plan.Ask{Action: plan.AskMigrate, Instance: address, Cold: true})(f)
					f.interruptBefore("firmware")
					var written []sim.Data
					for i, host := range c.on {
						written = append(written, f.workByHand(host, in.UUID, uint32(7+i)))
						if c.off || i < len(c.on)-1 {
							f.must(f.world.OpenDirect(host).DestroyDomain(t.Context(), in.UUID))
						}
					}
					if c.refuses { // An error asks for the undo.
						f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "GetClaim", Times: 1})
					}
					f.resumeWork()
					if len(c.on) > 1 && c.off { // Nothing shows which was written last.
						f.checkFrozen("on kvm2 is off and was written")
						f.must(f.world.OpenDirect(c.on[c.wins]).StartDomain(t.Context(), in.UUID))
						time.Sleep(time.Hour)
					}
					f.checkGuestSees(address, written[c.wins])
					if c.wins > 0 && !f.isInTrash(written[0]) {
						t.Errorf("the other writes are not in the trash, which has %v", f.trashedFiles())
					}
				})
			})
		}
	}
}

func TestResumedShelveKeepsTheNewestWrites(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		f.applyOnFirst()
		in, _ := f.vm(0)
		f.setPower(spec.Shelved)
		f.interruptBefore("verify")
		written := f.workByHand("kvm1", in.UUID, 7)
		f.resumeWork()
		f.setPower(spec.Running)
		f.apply()
		f.checkGuestSees(in.Address, written)
	})
}

// The first copy breaks, and its deletion arrives after its retry, a restart of the controller and the second copy.
func TestLateDeletionMissesTheNextCopy(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		def := strangerWithOneDisk()
		f.wantAdopted(def)
		f.apply()
		written := f.workByHand("kvm1", def.UUID, 7)
		f.world.Inject(sim.Fault{Kind: sim.Drop, Method: "SendVolume", Times: 1})
		f.world.Inject(sim.Fault{Kind: sim.Late, Method: "DeleteVolume", After: 30 * time.Minute, Times: 1})
		f.world.Inject(sim.Fault{Kind: sim.Delay, Method: "SendVolume", After: 15 * time.Minute, Times: 1})
		ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.old1", Cold: true})(f)
		f.approve()
		time.Sleep(5 * time.Minute)
		f.kill()
		f.resumeWork()
		f.checkGuestSees("instance.old1", written)
		if in := f.instanceOf(def); in.Host != "host.kvm2" || f.world.TriggeredFaults()[sim.Late] != 1 {
			t.Errorf("the faults were %v\n%s", f.world.TriggeredFaults(), f.dump())
		}
	})
}

// An overlay that a merged snapshot has left is no reason to keep a guest from another host.
func TestOutdatedOverlayDoesNotStopAnEvacuation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.applyOnFirst()
		in, _ := f.vm(0)
		_, err := f.world.OpenDirect("kvm1").CreateVolume(t.Context(), hypervisor.Pool{Path: "/srv/vms", Shared: true},
			hypervisor.VolumeSpec{
				Name: "merged", Format: "qcow2", Bytes: 1 << 30, BackingPath: in.Disks[0].Path, BackingFormat: "qcow2",
			})
		f.must(err)
		time.Sleep(time.Hour)
		written := f.workByHand("kvm1", in.UUID, 7)
		f.killHost(1)
		f.apply()
		f.checkGuestSees(in.Address, written)
		if f.runningByHost()["kvm2"] != 1 {
			t.Errorf("it doesn't run on kvm2\n%s", f.dump())
		}
	})
}

func TestSavedMemoryOfAnEvacuatedGuestIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.applyOnFirst()
		f.setPower(spec.Suspended)
		f.apply()
		f.killHost(1)
		f.apply()
		f.world.SetCondition("kvm1", sim.Up)
		f.passDays(1)
		if all := f.world.Truth().Domains; len(all) != 1 || all[0].Host != "kvm2" {
			t.Errorf("the domains are %+v", all)
		}
	})
}

func TestEvacuationEndsAlthoughItsSourceIsBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer func() { f.kill() }()
		f.wantInstances(1)
		f.applyOnFirst()
		f.killHost(1)
		f.interruptBefore("verify")
		f.world.SetCondition("kvm1", sim.Up)
		heal := f.world.Inject(sim.Fault{Kind: sim.Drop, Host: "kvm1", Method: "UndefineDomain"})
		f.setMode(1, spec.ModeActive)
		f.startController()
		f.approve()
		time.Sleep(10 * time.Minute)
		heal()
		time.Sleep(time.Hour)
		if _, host := f.vm(0); host != 2 || f.rec.State().OpenOperations() > 0 || f.runningTotal() != 1 {
			t.Error(f.dump())
		}
	})
}

// A local folder that is declared shared has an old copy of the guest's disk at the destination.
func TestMigrationProvesThatAPoolIsShared(t *testing.T) {
	for _, cold := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 2, true)
			f.startController()
			defer f.kill()
			f.wantInstances(1)
			f.applyOnFirst()
			in, _ := f.vm(0)
			written := f.workByHand("kvm1", in.UUID, 7)
			f.world.Link("kvm2", "/srv/vms", "/srv/unmounted")
			h, pool := f.world.OpenDirect("kvm2"), hypervisor.Pool{Path: "/srv/vms", Shared: true}
			for _, d := range append(slices.Clone(in.Disks), state.Disk{Path: f.images()[0], Format: "qcow2"}) {
				_, err := h.CreateVolume(t.Context(), pool,
					hypervisor.VolumeSpec{Name: d.Path[len("/srv/vms/"):], Format: d.Format, Bytes: d.Bytes})
				f.must(err)
			}
			f.do(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: cold})
			f.checkGuestSees(in.Address, written)
			f.checkFailedWith(state.Migrate, "is not the storage that kvm1 has there")
		})
	}
}

func TestDomainLostBeforeItsMigrationCopiedAnything(t *testing.T) {
	for _, cold := range []bool{false, true} {
		inFleet(t, func(t *testing.T, f *fleet) {
			f.wantInstances(1)
			f.applyOnFirst()
			in, _ := f.vm(0)
			written := f.workByHand("kvm1", in.UUID, 7)
			ask(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: cold})(f)
			f.interruptBefore("look")
			f.loseDomains()
			f.resumeWork()
			f.apply()
			f.checkGuestSees(in.Address, written)
		})
	}
}

func TestDomainLostDuringAColdCopy(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		f.applyOnFirst()
		in, _ := f.vm(0)
		written := f.workByHand("kvm1", in.UUID, 7)
		ask(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: true})(f)
		f.interruptBefore("copy")
		remove := f.world.Inject(sim.Fault{Kind: sim.Drop, Method: "SendVolume"})
		f.startController()
		time.Sleep(time.Second)
		f.kill()
		remove()
		if steps := fmt.Sprint(f.rec.State().Running()[0].Steps); !strings.Contains(steps, "files ") ||
			strings.Contains(steps, "copied") {
			t.Fatalf("the migration is not copying: %s", steps)
		}
		f.loseDomains()
		f.resumeWork()
		f.apply()
		f.checkGuestSees(in.Address, written)
	})
}

func TestAttachToAPausedGuestIsFinished(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		f.apply()
		f.setPower(spec.Paused)
		f.apply()
		f.volumes(1024, 0)
		f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "DefineDomain", Times: 1})
		f.approve()
		time.Sleep(time.Hour)
		f.checkVolumes()
		f.checkNothingToDo()
	})
}

// The destination falls silent when the guest runs there, so the rebuild is to be undone, and is finished later.
func TestRebuildElsewhereThatIsFinishedLateTrashesTheOldDisks(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		f.expendable()
		f.applyOnFirst()
		in, _ := f.vm(0)
		written := f.workByHand("kvm1", in.UUID, 7)
		f.world.SetCondition("kvm1", sim.Down)
		f.setMode(1, spec.ModeFenced)
		f.interruptBefore("verify")
		f.world.SetCondition("kvm2", sim.Cut)
		f.resumeWork()
		if op := f.lastOperation(state.Migrate); op.Phase != state.Revoking {
			t.Fatalf("it isn't being undone\n%s", f.dump())
		}
		f.world.SetCondition("kvm2", sim.Up)
		time.Sleep(time.Hour)
		if !f.isInTrash(written) {
			t.Errorf("the trash has %v\n%s", f.trashedFiles(), f.dump())
		}
	})
}

func TestGuestThatIsStartedWhileItIsShelvedKeepsItsWrites(t *testing.T) {
	for _, stopped := range []bool{false, true} {
		inFleet(t, func(t *testing.T, f *fleet) {
			f.wantInstances(1)
			f.apply()
			in, host := f.vm(0)
			var want sim.Data
			f.kill()
			f.opts.Trace = func(_ state.Operation, step string, when operation.TracePoint) {
				if step == "undefine" && when == operation.Before {
					time.Sleep(time.Minute)
					if want = f.workByHand(f.hostName(in.Host), in.UUID, 7); stopped {
						f.must(f.openHost(host).DestroyDomain(t.Context(), in.UUID))
					}
				}
			}
			f.startController()
			for _, power := range []spec.Power{spec.Shelved, spec.Running} {
				f.setPower(power)
				f.apply()
			}
			f.checkGuestSees(in.Address, want)
			f.checkPlanEmpty()
		})
	}
}
