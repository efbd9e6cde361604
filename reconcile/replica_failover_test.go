package reconcile_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// replicatedOnFirst has a guest with two disks on kvm1. Its replica has its first writes, and lacks its second.
func replicatedOnFirst(f *fleet) {
	f.wantInstances(1)
	f.volumes(1024, 0)
	f.applyOnFirst()
	f.replicateWrites()
}

func adoptedAndReplicated(f *fleet) {
	def := stranger(1)
	def.Name, def.Disks = "vm", slices.Clone(def.Disks[:2])
	def.Disks[1].Path, def.Disks[1].Format = def.Disks[0].Path+".data", "qcow2"
	f.wantAdopted(def)
	f.apply()
	f.replicateWrites()
}

func killFirst(f *fleet) { f.killHost(1) }

// inFailoverFleet runs a test on a replicated guest. saved is what its replica holds, and newest what its disks do.
func inFailoverFleet(t *testing.T, setup func(*fleet), test func(f *fleet, saved, newest []sim.Data)) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		f.startController()
		defer func() { f.kill() }()
		setup(f)
		test(f, []sim.Data{sim.Data{}.With(10), sim.Data{}.With(11)}, f.readAll())
	})
}

func TestFailoverAndItsRevert(t *testing.T) {
	for name, setup := range map[string]func(*fleet){
		"managed": replicatedOnFirst, "adopted": adoptedAndReplicated,
		"with a TPM": func(f *fleet) { f.tpm(); replicatedOnFirst(f) },
		"with UEFI":  func(f *fleet) { f.uefi(); replicatedOnFirst(f) },
	} {
		t.Run(name, func(t *testing.T) {
			inFailoverFleet(t, setup, func(f *fleet, saved, newest []sim.Data) {
				firmware, tpms, bases := f.firmware(), f.tpms(), f.rec.State().ReplicaOf(f.only()).Copy
				was := f.only().ReplicatedDisks()
				f.killHost(1)
				f.apply()
				f.checkSees("after the failover", saved)
				f.checkFirmwareKept(firmware)
				f.checkTPMsKept(tpms)
				for n, d := range f.only().ReplicatedDisks() {
					if d.Path != bases.DiskOf(was[n].Path).Base {
						f.t.Errorf("%s is %s, and not its base", d.Name, d.Path)
					}
				}
				if !f.hasEventWith("the replica is ") {
					f.t.Error("the history doesn't say how old the data is")
				}
				f.reviveFirst()
				f.apply()
				f.must(f.c.Housekeeping(f.t.Context()))
				f.nextRound()
				if c, why := f.rec.State().UsableReplica(f.only()); c == nil {
					f.t.Errorf("with its host back, %s", why)
				}
				f.do(revertLatest)
				f.checkSees("after the revert", newest)
				f.checkConvergedOnOldDisks()
			})
		})
	}
}

func TestRevertOfAFailoverMindsAnExternalSnapshot(t *testing.T) {
	t.Run("with a volume", func(t *testing.T) { revertBelowOverlay(t, replicatedOnFirst) })
	t.Run("only a root disk", func(t *testing.T) {
		revertBelowOverlay(t, func(f *fleet) {
			f.wantInstances(1)
			f.applyOnFirst()
			f.replicateWrites()
		})
	})
}

func revertBelowOverlay(t *testing.T, setup func(*fleet)) {
	inFailoverFleet(t, setup, func(f *fleet, saved, newest []sim.Data) {
		overlays, err := f.world.SnapshotDisks("kvm1", f.only().UUID, "nightly")
		f.must(err)
		_, err = f.world.WriteDisk("kvm1", f.only().UUID, 0, 999)
		f.must(err)
		f.killHost(1)
		f.apply()
		time.Sleep(48 * time.Hour) // The record forgets the operation.
		f.reviveFirst()
		f.apply()
		f.must(f.c.Housekeeping(f.t.Context()))
		f.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Host: "host.kvm1"})
		f.do(revertLatest)
		f.checkFailedWith(state.Revert, overlays[0].To+" on kvm1 is an overlay on its disk")
		f.checkSees("after the refused revert", saved[:len(newest)])
		if answer := f.emptyTrashBothWays(); !strings.Contains(answer, overlays[0].To) {
			t.Errorf("emptying the trash gives %s", answer)
		}
		if data, err := f.world.ReadFile("kvm1", overlays[0].To); err != nil || !slices.Contains(data[:], 999) {
			t.Errorf("the overlay has %v: %v", data, err)
		}
	})
}

func TestFailoverGrowsBasesAndBackupsGoOn(t *testing.T) {
	inFailoverFleet(t, replicatedOnFirst, func(f *fleet, saved, _ []sim.Data) {
		f.keepBackups()
		f.volumes(2048, 0)
		f.apply()
		f.spec.Instances[0].OnHostLoss = spec.LossWait
		f.killHost(1)
		f.apply()
		f.do(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", Replica: true})
		f.checkSees("after the failover", saved)
		f.checkRealSizes("after the failover", f.only().ReplicatedDisks()[0].MiB(), 2048)
		f.do(backUp)
		backedUp := f.writeAll(3)
		f.do(backUp)
		f.writeAll(4)
		f.do(restoreLatest)
		f.checkSees("after a restore of a later backup", backedUp)
	})
}

func TestFailoverTakesABackupIfAllBasesAreGone(t *testing.T) {
	var backedUp []sim.Data
	inFailoverFleet(t, func(f *fleet) {
		managedOnFirst(f)
		f.do(backUp)
		backedUp = f.readAll()
		f.replicateWrites()
	}, func(f *fleet, _, _ []sim.Data) {
		f.must(f.world.DeleteFiles(f.replicaBase(0)))
		f.must(f.world.DeleteFiles(f.replicaBase(1)))
		f.killHost(1)
		f.apply()
		f.wantLastFailure(state.Migrate, "replica")
		f.apply()
		f.checkSees("after the second plan", backedUp)
	})
}

func TestInterruptedFailover(t *testing.T) {
	workOnBases := func(f *fleet) sim.Data {
		data := f.workByHand("kvm2", f.only().UUID, 77)
		f.must(f.world.OpenDirect("kvm2").DestroyDomain(f.t.Context(), f.only().UUID))
		return data
	}
	hostReturns := func(f *fleet) { // It has rebooted, and somebody has started the guest there.
		f.world.SetCondition("kvm1", sim.Up)
		f.must(f.world.OpenDirect("kvm1").StartDomain(f.t.Context(), f.only().UUID))
		f.resumeWork()
		f.reviveFirst()
		f.apply()
	}
	cancelUnread := func(f *fleet) {
		f.world.Inject(sim.Fault{
			Kind: sim.Fail, Host: "kvm2", Method: "StatFiles", Err: &hypervisor.PoolError{Fault: hypervisor.PoolBroken},
		})
		f.cancelOpen()
		f.resumeWork()
		f.world.ClearFaults("kvm2")
		if c, why := f.rec.State().UsableReplica(f.only()); c == nil || f.rec.State().Busy(f.only().Address) != nil {
			f.t.Fatalf("the undo hasn't ended, or the replica is unusable: %s\n%s", why, f.dump())
		}
	}
	for name, then := range map[string]func(f *fleet, saved, newest []sim.Data){
		"cancelled while the pool fails": func(f *fleet, saved, _ []sim.Data) {
			cancelUnread(f)
			f.apply()
			f.checkSees("after the second failover", saved)
		},
		"cancelled after work by hand while the pool fails": func(f *fleet, _, newest []sim.Data) {
			data := workOnBases(f)
			cancelUnread(f)
			f.reviveFirst()
			f.apply()
			f.nextRound()
			f.checkSees("on its old host", newest)
			if !f.isInTrash(data) {
				f.t.Errorf("the written base isn't in the trash\n%s", f.dump())
			}
		},
		"cancelled": func(f *fleet, saved, _ []sim.Data) {
			f.cancelOpen()
			f.resumeWork()
			if f.only().Host != "host.kvm1" {
				f.t.Errorf("it went on\n%s", f.dump())
			}
			f.apply()
			f.checkSees("after the second failover", saved)
		},
		"cancelled after work by hand": func(f *fleet, _, _ []sim.Data) {
			data := workOnBases(f)
			f.cancelOpen()
			f.resumeWork()
			f.checkGuestSees(f.only().Address, data)
		},
		"its host returns": func(f *fleet, _, newest []sim.Data) {
			hostReturns(f)
			f.checkSees("on its old host", newest)
			f.nextRound()
			f.killHost(1)
			f.apply()
			f.checkSees("after a later failover", newest)
		},
		"its host returns after work by hand": func(f *fleet, _, newest []sim.Data) {
			data := workOnBases(f)
			hostReturns(f)
			f.checkSees("on its old host", newest)
			if c, _ := f.rec.State().UsableReplica(f.only()); c != nil || !f.isInTrash(data) {
				f.t.Errorf("the written base isn't in the trash; the replica is %+v", c)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inFailoverFleet(t, replicatedOnFirst, func(f *fleet, saved, newest []sim.Data) {
				f.killHost(1)
				f.interruptBefore("source")
				then(f, saved, newest)
			})
		})
	}
}
