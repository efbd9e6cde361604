package reconcile_test

import (
	"os"
	"path"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

var revertLatest = plan.Ask{Action: plan.AskRevert, Instance: "instance.vm"}

// guests are the kinds of guest that are restored. Each is on kvm1, and has two disks and a backup block.
var guests = map[string]struct {
	shared bool
	setup  func(*fleet)
}{
	"local":  {false, managedOnFirst},
	"shared": {true, managedOnFirst},
	"adopted": {false, func(f *fleet) {
		def := stranger(1)
		def.Name, def.Disks = "vm", def.Disks[:2]
		f.plan() // Its raw disk is small, because copies go through every byte.
		h, pool := f.world.OpenDirect("kvm1"), hypervisor.Pool{Path: "/data"}
		_, err := h.EnsurePool(f.t.Context(), pool)
		f.must(err)
		_, err = h.CreateVolume(f.t.Context(), pool,
			hypervisor.VolumeSpec{Name: "old1.img", Format: "raw", Bytes: 1 << 20})
		f.must(err)
		f.wantAdopted(def)
		f.keepBackups()
	}},
}

func managedOnFirst(f *fleet) {
	f.wantInstances(1)
	f.volumes(1024, 0)
	f.applyOnFirst()
	f.keepBackups()
}

// withEachGuest runs a test for each kind of guest, after a full and an incremental backup. saved is what they hold,
// and newest what the guest has written since.
func withEachGuest(t *testing.T, test func(f *fleet, saved, newest []sim.Data)) {
	for name, g := range guests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 2, g.shared)
				f.startController()
				defer f.kill()
				g.setup(f)
				f.writeAll(1)
				f.do(backUp)
				saved := f.writeAll(2)
				f.do(backUp)
				test(f, saved, f.writeAll(3))
			})
		})
	}
}

func TestBackupHasTheNICsInTheOrderOfTheDomain(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		def := stranger(1)
		def.Name = "vm"
		f.wantAdopted(def)
		f.spec.Instances[0].NICs = []spec.NIC{
			{Name: "second", Network: "network.lan", MAC: def.NICs[1].MAC}, {Name: "first", Network: "network.lan"},
		}
		f.keepBackups()
		f.do(backUp)
		if nics := f.rec.State().BackupsOf(def.UUID)[0].Guest.NICs; len(nics) != 2 || nics[0].MAC != def.NICs[0].MAC {
			t.Errorf("the backup has %+v", nics)
		}
	})
}

func TestRevertTakesBackAWholeRestore(t *testing.T) {
	tier.Of(t, tier.CI)
	for name, between := range map[string]func(*fleet){
		"in place":        func(*fleet) {},
		"on another host": func(f *fleet) { f.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"}) },
		"in another pool": func(f *fleet) {
			f.spec.Pools = append(f.spec.Pools,
				spec.Pool{Address: "pool.fast", Name: "fast", Type: spec.PoolDir, Path: "/srv/fast"})
			for i := range f.spec.Volumes {
				f.spec.Volumes[i].Pool = "pool.fast"
			}
			f.spec.Instances[0].Pool = "pool.fast"
			f.apply()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withEachGuest(t, func(f *fleet, saved, newest []sim.Data) {
				f.do(restoreLatest)
				f.checkSees("after the restore", saved)
				between(f)
				since := f.writeAll(4)
				f.do(revertLatest)
				f.checkSees("after the revert", newest)
				f.do(revertLatest)
				f.checkSees("after the second revert", since)
				f.do(revertLatest)
				f.apply()
				f.passDays(3)
				f.checkSees("once the trash has expired", newest)
				f.checkConvergedOnOldDisks()
				if f.checkVolumes(); f.rec.State().Trash.Len() > 0 {
					f.t.Errorf("%d entries stay in the trash", f.rec.State().Trash.Len())
				}
			})
		})
	}
}

func TestRevertIsNeverHalfDoneInSilence(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		managedOnFirst(f)
		saved := f.writeAll(1)
		f.do(backUp)
		newest := f.writeAll(2)
		f.do(restoreLatest)
		attached := f.spec.Instances[0].Attach
		f.spec.Instances[0].Attach = nil
		f.apply()
		f.checkAskRefused(revertLatest, "volume.data[0] is no longer attached")
		f.spec.Instances[0].Attach = attached
		f.apply()
		one := revertLatest
		for id, trash := range f.rec.State().Trash.All() {
			if !trash.Replaced() {
				one.Name = id
			}
		}
		rest := revertLatest
		rest.Name = f.lastOperation(state.RebuildOrRestore).ID
		f.do(one)
		f.checkSees("after the revert of the volume", []sim.Data{saved[0], newest[1]})
		f.checkAskRefused(rest, "only 1 of its 2 disks")
	})
}

func TestRestoreWhenTheHostIsDead(t *testing.T) {
	withEachGuest(t, func(f *fleet, saved, newest []sim.Data) {
		before := f.only()
		f.world.SetCondition("kvm1", sim.Down)
		f.checkAskRefused(restoreLatest, `write mode = "fenced"`)
		f.killHost(1)
		if before.HasLocalData() {
			f.checkAskRefused(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", Disk: "root"},
				"restored too")
		}
		f.do(restoreLatest)
		f.checkSees("after the restore", saved)
		if now := f.only(); now.Host != "host.kvm2" || now.UUID != before.UUID || !slices.Equal(now.NICs, before.NICs) {
			f.t.Errorf("it was %+v, and is %+v", before, now)
		}
		f.checkConvergedOnOldDisks()
		if before.HasLocalData() {
			f.checkAskRefused(revertLatest, "kvm1, which is out of reach")
			time.Sleep(72 * time.Hour) // The retention counts from the end of the fence.
			f.world.SetCondition("kvm1", sim.Up)
			f.passDays(1)
		}

		f.world.SetCondition("kvm1", sim.Up)
		f.setMode(1, spec.ModeActive)
		f.apply()
		f.must(f.c.Housekeeping(f.t.Context()))
		f.checkSees("after its host is back", saved)
		f.checkVolumes()
		f.do(revertLatest)
		f.checkSees("after the revert", newest)
		f.passDays(3)
		f.checkSees("once the trash has expired", newest)
		f.checkConvergedOnOldDisks()
	})
}

func TestGuestThatRunsOnAFencedHostIsNotRestored(t *testing.T) {
	withEachGuest(t, func(f *fleet, _, _ []sim.Data) {
		f.setMode(1, spec.ModeFenced)
		f.checkAskRefused(restoreLatest, "but answers")
	})
}

func TestLostVolumeThatNoBackupHas(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		f.applyOnFirst()
		f.keepBackups()
		saved := f.writeAll(1)
		f.do(backUp)
		f.volumes(1024, 0)
		f.apply()
		f.writeAll(2)
		f.killHost(1)
		f.checkAskRefused(restoreLatest, "name the others: -disk root")
		f.do(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", Disk: "root"})
		f.checkSees("after the restore", append(saved, sim.Data{}))
		f.checkConvergedOnOldDisks()
	})
}

// A restore that fails on the other host leaves nothing there, and the instance where it was.
func TestFailedRestoreOfALostGuest(t *testing.T) {
	withEachGuest(t, func(f *fleet, _, _ []sim.Data) {
		before := f.only()
		newest := f.rec.State().BackupsOf(before.UUID)[0]
		f.must(os.WriteFile(filepath.Join(f.opts.Backups.Root, "daily", backup.FileOf(newest.PartsOf(1)[0])), nil, 0o600))
		f.killHost(1)
		f.do(restoreLatest)
		if now := f.only(); now.Host != before.Host || !slices.Equal(now.Disks, before.Disks) ||
			f.rec.State().Trash.Len() > 0 {
			f.t.Errorf("after a restore that must fail:\n%s", f.dump())
		}
		f.checkInvariants()
		f.do(restoreLatest)
		f.checkSees("from the backup before", []sim.Data{sim.Data{}.With(10), sim.Data{}.With(11)})
	})
}

func TestGuestGoesBackToASnapshot(t *testing.T) {
	withEachGuest(t, func(f *fleet, _, taken []sim.Data) {
		f.do(plan.Ask{Action: plan.AskSnapshot, Instance: "instance.vm", Name: "pre"})
		f.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"})
		newest := f.writeAll(4)
		f.checkAskRefused(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", Snapshot: "post"},
			"snapshot.pre")
		f.do(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", Snapshot: "pre"})
		f.checkSees("at the snapshot", []sim.Data{taken[0], newest[1]})
		f.do(plan.Ask{Action: plan.AskDiscard, Instance: "snapshot.pre"})
		f.do(revertLatest)
		f.checkSees("after the revert", newest)
		f.do(revertLatest)
		f.passDays(3)
		f.checkSees("without the snapshot's file", []sim.Data{taken[0], newest[1]})
		f.checkConvergedOnOldDisks()
	})
}

// The positions of an adopted guest's disks shift when one is taken out, and a restore has changed their paths.
func TestAdoptedDiskIsRestoredIntoItself(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		def := stranger(1)
		def.Name = "vm"
		def.Disks[2] = hypervisor.Disk{Path: "/data/c.qcow2", Format: "qcow2", Role: hypervisor.DiskData}
		f.wantAdopted(def)
		f.keepBackups()
		saved := f.writeAll(1)
		f.do(backUp)
		f.do(restoreLatest)
		h, edited := f.world.OpenDirect("kvm1"), f.domainOf(def).Definition
		edited.Disks, edited.Found = slices.Delete(slices.Clone(edited.Disks), 1, 2), nil
		edited.Stamp.Adopted = false // so that the driver takes the definition as it is
		f.must(h.DestroyDomain(t.Context(), def.UUID))
		f.must(h.DefineDomain(t.Context(), edited))
		edited.Stamp.Adopted = true
		f.must(h.SetStamp(t.Context(), def.UUID, edited.Stamp))
		f.must(h.StartDomain(t.Context(), def.UUID))
		f.must(f.c.Housekeeping(t.Context()))
		f.writeAll(2)
		f.checkAskRefused(restoreLatest, "no disk for data1")
		f.checkAskRefused(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", Disk: "data1"},
			"no disk for data1")
		f.do(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", Disk: "root,data2"})
		f.checkSees("after the restore", []sim.Data{saved[0], saved[2]})
	})
}

func TestRestoreReadsThePlaceThatWasNamed(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		managedOnFirst(f)
		copied := f.writeAll(1)
		f.do(backUp)
		first := f.rec.State().BackupsOf(f.only().UUID)[0]
		copyBackups(f, f, "tape")
		f.writeAll(2)
		f.do(backUp)
		file := backup.FileOf(first.PartsOf(0)[0])
		garbage := make([]byte, first.Disks[0].StoredBytes)
		f.must(os.WriteFile(filepath.Join(f.opts.Backups.Root, "daily", file), garbage, 0o600))
		f.do(scanOf("tape"))
		f.do(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", From: "tape"})
		f.checkSees("after the restore", copied)
		f.checkConvergedOnOldDisks()
	})
}

func TestFolderIsJudgedAgain(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		backedUpTwice(f)
		b := f.rec.State().BackupsOf(f.only().UUID)[0]
		for _, name := range []string{backup.FileOf(b.PartsOf(0)[0]), "np-backup-" + b.ID + ".json"} {
			file := filepath.Join(f.opts.Backups.Root, "daily", name)
			whole, err := os.ReadFile(file)
			f.must(err)
			for i, content := range [][]byte{nil, make([]byte, len(whole)), whole} {
				f.must(os.WriteFile(file, content, 0o600))
				f.do(scanOf("daily"))
				if now, _ := f.rec.State().Backups.Get(b.ID); (now.Damage == "") != (i == 2) {
					t.Errorf("with content %d of %s, the damage is %q", i, path.Ext(name), now.Damage)
				}
			}
		}
	})
}

func TestBackupsOfAnotherFleetAreLeftAlone(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		other := newFleet(t, 1, false)
		other.spec.Fleet = "staging"
		other.startController()
		defer other.kill()
		withBackups(other)
		other.do(backUp)
		theirs := other.rec.State().BackupsOf(other.only().UUID)[0]
		withBackups(f)
		copyBackups(other, f, "daily")
		f.do(scanOf("daily"))
		f.checkAskRefused(restoreLatest, "-backup "+theirs.ID+`  of fleet "staging"`)
		f.do(plan.Ask{Action: plan.AskVerifyBackup, Instance: theirs.Address()})
		for range 3 { // These prune.
			f.do(backUp)
		}
		f.do(plan.Ask{Action: plan.AskDiscardBackup, Instance: theirs.Address()})
		store, err := f.opts.Backups.Open("daily", false)
		f.must(err)
		if _, known := f.rec.State().Backups.Get(theirs.ID); known || backup.Verify(t.Context(), store, theirs) != nil {
			t.Errorf("recorded: %t, its files: %v", known, backup.Verify(t.Context(), store, theirs))
		}
	})
}

// restoring are the scenarios of restores and their reverts. The guest must end with what it wrote first.
var restoring = []scenario{
	{"restore elsewhere", false, backedUpOnFirst("local"), loseAndRestore, 1},
	{"restore elsewhere from shared storage", true, backedUpOnFirst("shared"), loseAndRestore, 1},
	{"restore an adopted guest elsewhere", false, backedUpOnFirst("adopted"), loseAndRestore, 1},
	{"fail over", false, replicatedOnFirst, killFirst, 1},
	{"fail an adopted guest over", false, adoptedAndReplicated, killFirst, 1},
	{"go back to a snapshot", false, func(f *fleet) {
		guests["adopted"].setup(f)
		f.writeAll(1)
		f.do(plan.Ask{Action: plan.AskSnapshot, Instance: "instance.vm", Name: "pre"})
		_, err := f.world.WriteDisk("kvm1", f.only().UUID, 0, 20)
		f.must(err)
	}, ask(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", Snapshot: "pre"}), 1},
	{"revert a restore", false, restoredOver("adopted"), ask(revertLatest), 1},
	{"revert a restore after a migration", false, func(f *fleet) {
		restoredOver("local")(f)
		f.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"})
	}, ask(revertLatest), 1},
}

func backedUpOnFirst(guest string) func(*fleet) {
	return func(f *fleet) {
		guests[guest].setup(f)
		f.do(backUp)
		f.writeAll(1)
		f.do(backUp)
		f.writeAll(2)
	}
}

func restoredOver(guest string) func(*fleet) {
	return func(f *fleet) {
		guests[guest].setup(f)
		f.do(backUp)
		f.writeAll(1)
		f.do(restoreLatest)
	}
}

func loseAndRestore(f *fleet) {
	f.killHost(1)
	ask(restoreLatest)(f)
}

func TestKillAtEachStepOfRestores(t *testing.T) {
	tier.Of(t, tier.CI)
	for _, s := range restoring {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			killAtEach(t, s, func(f *fleet) {
				f.checkSees("at the end", []sim.Data{sim.Data{}.With(10), sim.Data{}.With(11)})
				if f.fenced("kvm1") {
					f.world.SetCondition("kvm1", sim.Up)
					f.setMode(1, spec.ModeActive)
					f.apply()
					f.must(f.c.Housekeeping(f.t.Context()))
				}
				f.checkConvergedOnOldDisks()
			})
		})
	}
}
