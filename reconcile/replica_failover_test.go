package reconcile_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// replicatedOnFirst has a guest with two disks on kvm1. Its replica has its first writes, and lacks its second.
func replicatedOnFirst(l *lab) {
	l.wantInstances(1)
	l.volumes(1024, 0)
	l.applyOnFirst()
	l.replicateWrites()
}

func adoptedAndReplicated(l *lab) {
	def := stranger(1)
	def.Name, def.Disks = "vm", slices.Clone(def.Disks[:2])
	def.Disks[1].Path, def.Disks[1].Format = def.Disks[0].Path+".data", "qcow2"
	l.wantAdopted(def)
	l.apply()
	l.replicateWrites()
}

func (l *lab) replicateWrites() {
	in := &l.spec.Instances[0]
	in.Replica, in.OnHostLoss = &spec.Replica{Interval: time.Minute}, spec.LossRestore
	l.apply()
	l.nextRound()
	l.writeAll(1)
	l.nextRound()
	l.writeAll(2)
}

func (l *lab) nextRound() {
	l.t.Helper()
	time.Sleep(2 * time.Minute)
	l.must(l.c.RunDueRounds(l.t.Context(), func(spec.Address, planner.RoundStatus) {}))
}

func killFirst(l *lab) { l.killHost(1) }

func (l *lab) reviveFirst() {
	l.world.SetCondition("kvm1", sim.Up)
	l.setMode(1, spec.ModeActive)
}

// inFailoverLab runs a test on a replicated guest. saved is what its replica holds, and newest what its disks do.
func inFailoverLab(t *testing.T, setup func(*lab), test func(l *lab, saved, newest []sim.Data)) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, false)
		l.startController()
		defer func() { l.kill() }()
		setup(l)
		test(l, []sim.Data{sim.Data{}.With(10), sim.Data{}.With(11)}, l.readAll())
	})
}

func TestFailoverAndItsRevert(t *testing.T) {
	for name, setup := range map[string]func(*lab){
		"managed": replicatedOnFirst, "adopted": adoptedAndReplicated,
		"with a TPM": func(l *lab) { l.tpm(); replicatedOnFirst(l) },
		"with UEFI":  func(l *lab) { l.uefi(); replicatedOnFirst(l) },
	} {
		t.Run(name, func(t *testing.T) {
			inFailoverLab(t, setup, func(l *lab, saved, newest []sim.Data) {
				firmware, tpms, bases := l.firmware(), l.tpms(), l.rec.State().ReplicaOf(l.only()).Copy
				was := l.only().ReplicatedDisks()
				l.killHost(1)
				l.apply()
				l.checkSees("after the failover", saved)
				l.checkFirmwareKept(firmware)
				l.checkTPMsKept(tpms)
				for n, d := range l.only().ReplicatedDisks() {
					if d.Path != bases.DiskOf(was[n].Path).Base {
						l.t.Errorf("%s is %s, and not its base", d.Name, d.Path)
					}
				}
				if !l.hasEventWith("the replica is ") {
					l.t.Error("the history doesn't say how old the data is")
				}
				l.reviveFirst()
				l.apply()
				l.must(l.c.Housekeeping(l.t.Context()))
				l.nextRound()
				if c, why := l.rec.State().UsableReplica(l.only()); c == nil {
					l.t.Errorf("with its host back, %s", why)
				}
				l.do(revertLatest)
				l.checkSees("after the revert", newest)
				l.checkConvergedOnOldDisks()
			})
		})
	}
}

func TestRevertOfAFailoverMindsAnExternalSnapshot(t *testing.T) {
	t.Run("with a volume", func(t *testing.T) { revertBelowOverlay(t, replicatedOnFirst) })
	t.Run("only a root disk", func(t *testing.T) {
		revertBelowOverlay(t, func(l *lab) {
			l.wantInstances(1)
			l.applyOnFirst()
			l.replicateWrites()
		})
	})
}

func revertBelowOverlay(t *testing.T, setup func(*lab)) {
	inFailoverLab(t, setup, func(l *lab, saved, newest []sim.Data) {
		overlays, err := l.world.SnapshotDisks("kvm1", l.only().UUID, "nightly")
		l.must(err)
		_, err = l.world.WriteDisk("kvm1", l.only().UUID, 0, 999)
		l.must(err)
		l.killHost(1)
		l.apply()
		time.Sleep(48 * time.Hour) // The record forgets the operation.
		l.reviveFirst()
		l.apply()
		l.must(l.c.Housekeeping(l.t.Context()))
		l.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Host: "host.kvm1"})
		l.do(revertLatest)
		l.checkFailedWith(state.Revert, overlays[0].To+" on kvm1 is an overlay on its disk")
		l.checkSees("after the refused revert", saved[:len(newest)])
		if answer := l.emptyTrashBothWays(); !strings.Contains(answer, overlays[0].To) {
			t.Errorf("emptying the trash gives %s", answer)
		}
		if data, err := l.world.ReadFile("kvm1", overlays[0].To); err != nil || !slices.Contains(data[:], 999) {
			t.Errorf("the overlay has %v: %v", data, err)
		}
	})
}

func (l *lab) hasEventWith(text string) bool {
	for e := range l.rec.State().EventsAfter(0) {
		if strings.Contains(e.Message, text) {
			return true
		}
	}
	return false
}

func TestFailoverGrowsBasesAndBackupsGoOn(t *testing.T) {
	inFailoverLab(t, replicatedOnFirst, func(l *lab, saved, _ []sim.Data) {
		l.keepBackups()
		l.volumes(2048, 0)
		l.apply()
		l.spec.Instances[0].OnHostLoss = spec.LossWait
		l.killHost(1)
		l.apply()
		l.do(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", Replica: true})
		l.checkSees("after the failover", saved)
		l.checkRealSizes("after the failover", l.only().ReplicatedDisks()[0].MiB(), 2048)
		l.do(backUp)
		backedUp := l.writeAll(3)
		l.do(backUp)
		l.writeAll(4)
		l.do(restoreLatest)
		l.checkSees("after a restore of a later backup", backedUp)
	})
}

func TestFailoverTakesABackupIfAllBasesAreGone(t *testing.T) {
	var backedUp []sim.Data
	inFailoverLab(t, func(l *lab) {
		managedOnFirst(l)
		l.do(backUp)
		backedUp = l.readAll()
		l.replicateWrites()
	}, func(l *lab, _, _ []sim.Data) {
		l.must(l.world.DeleteFiles(l.replicaBase(0)))
		l.must(l.world.DeleteFiles(l.replicaBase(1)))
		l.killHost(1)
		l.apply()
		l.wantLastFailure(state.Migrate, "replica")
		l.apply()
		l.checkSees("after the second plan", backedUp)
	})
}

func TestInterruptedFailover(t *testing.T) {
	workOnBases := func(l *lab) sim.Data {
		data := l.workByHand("kvm2", l.only().UUID, 77)
		l.must(l.world.OpenDirect("kvm2").DestroyDomain(l.t.Context(), l.only().UUID))
		return data
	}
	hostReturns := func(l *lab) { // It has rebooted, and somebody has started the guest there.
		l.world.SetCondition("kvm1", sim.Up)
		l.must(l.world.OpenDirect("kvm1").StartDomain(l.t.Context(), l.only().UUID))
		l.resumeWork()
		l.reviveFirst()
		l.apply()
	}
	cancelUnread := func(l *lab) {
		l.world.Inject(sim.Fault{
			Kind: sim.Fail, Host: "kvm2", Method: "StatFiles", Err: &hypervisor.PoolError{Fault: hypervisor.PoolBroken},
		})
		l.cancelOpen()
		l.resumeWork()
		l.world.ClearFaults("kvm2")
		if c, why := l.rec.State().UsableReplica(l.only()); c == nil || l.rec.State().Busy(l.only().Address) != nil {
			l.t.Fatalf("the undo hasn't ended, or the replica is unusable: %s\n%s", why, l.dump())
		}
	}
	for name, then := range map[string]func(l *lab, saved, newest []sim.Data){
		"cancelled while the pool fails": func(l *lab, saved, _ []sim.Data) {
			cancelUnread(l)
			l.apply()
			l.checkSees("after the second failover", saved)
		},
		"cancelled after work by hand while the pool fails": func(l *lab, _, newest []sim.Data) {
			data := workOnBases(l)
			cancelUnread(l)
			l.reviveFirst()
			l.apply()
			l.nextRound()
			l.checkSees("on its old host", newest)
			if !l.isInTrash(data) {
				l.t.Errorf("the written base isn't in the trash\n%s", l.dump())
			}
		},
		"cancelled": func(l *lab, saved, _ []sim.Data) {
			l.cancelOpen()
			l.resumeWork()
			if l.only().Host != "host.kvm1" {
				l.t.Errorf("it went on\n%s", l.dump())
			}
			l.apply()
			l.checkSees("after the second failover", saved)
		},
		"cancelled after work by hand": func(l *lab, _, _ []sim.Data) {
			data := workOnBases(l)
			l.cancelOpen()
			l.resumeWork()
			l.checkGuestSees(l.only().Address, data)
		},
		"its host returns": func(l *lab, _, newest []sim.Data) {
			hostReturns(l)
			l.checkSees("on its old host", newest)
			l.nextRound()
			l.killHost(1)
			l.apply()
			l.checkSees("after a later failover", newest)
		},
		"its host returns after work by hand": func(l *lab, _, newest []sim.Data) {
			data := workOnBases(l)
			hostReturns(l)
			l.checkSees("on its old host", newest)
			if c, _ := l.rec.State().UsableReplica(l.only()); c != nil || !l.isInTrash(data) {
				l.t.Errorf("the written base isn't in the trash; the replica is %+v", c)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inFailoverLab(t, replicatedOnFirst, func(l *lab, saved, newest []sim.Data) {
				l.killHost(1)
				l.interruptBefore("source")
				then(l, saved, newest)
			})
		})
	}
}
