package reconcile_test

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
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

// only returns the record of the spec's first instance.
func (l *lab) only() *state.Instance {
	in, _ := l.rec.State().Instances.Get(string(l.spec.Instances[0].Address))
	return in
}

// writeAll has the guest write to each of its disks something that no other gets, and returns what it then sees.
func (l *lab) writeAll(round uint32) []sim.Data {
	l.t.Helper()
	in := l.only()
	for n := range in.BackedUpDisks() {
		_, err := l.world.WriteDisk(l.hostName(in.Host), in.UUID, n, 10*round+uint32(n))
		l.must(err)
	}
	return l.readAll()
}

func (l *lab) readAll() (all []sim.Data) {
	l.t.Helper()
	in := l.only()
	for n := range in.BackedUpDisks() {
		data, err := l.world.ReadDisk(l.hostName(in.Host), in.UUID, n)
		l.must(err)
		all = append(all, data)
	}
	return all
}

func (l *lab) checkSees(when string, want []sim.Data) {
	l.t.Helper()
	if got := l.readAll(); !slices.Equal(got, want) || l.runningTotal() != 1 {
		l.t.Errorf("%s, %d guests run, and it sees %v, want %v\n%s", when, l.runningTotal(), got, want, l.dump())
	}
}

// checkAskRefused checks that a command is planned with no operation, and with an error that says want.
func (l *lab) checkAskRefused(a plan.Ask, want string) {
	l.t.Helper()
	p, _, err := l.c.Plan(l.t.Context(), new(l.copySpec()), plan.Options{Asks: []plan.Ask{a}})
	if l.must(err); len(p.Operations) > 0 || !strings.Contains(fmt.Sprint(p.Errors), want) {
		l.t.Errorf("%d operations and the errors %v, want %q", len(p.Operations), p.Errors, want)
	}
}

// checkConvergedOnOldDisks is checkConverged for a guest that has gone back to older data on purpose.
func (l *lab) checkConvergedOnOldDisks() {
	l.t.Helper()
	l.kept = map[string]bool{}
	for _, v := range l.world.Truth().Violations {
		l.kept[v.Path] = true
	}
	l.checkConverged()
}

// guests are the kinds of guest that are restored. Each is on kvm1, and has two disks and a backup block.
var guests = map[string]struct {
	shared bool
	setup  func(*lab)
}{
	"local":  {false, managedOnFirst},
	"shared": {true, managedOnFirst},
	"adopted": {false, func(l *lab) {
		def := stranger(1)
		def.Name, def.Disks = "vm", def.Disks[:2]
		l.plan() // Its raw disk is small, because copies go through every byte.
		h, pool := l.world.OpenDirect("kvm1"), hypervisor.Pool{Path: "/data"}
		_, err := h.EnsurePool(l.t.Context(), pool)
		l.must(err)
		_, err = h.CreateVolume(l.t.Context(), pool,
			hypervisor.VolumeSpec{Name: "old1.img", Format: "raw", Bytes: 1 << 20})
		l.must(err)
		l.wantAdopted(def)
		l.keepBackups()
	}},
}

func managedOnFirst(l *lab) {
	l.wantInstances(1)
	l.volumes(1024, 0)
	l.applyOnFirst()
	l.keepBackups()
}

// withEachGuest runs a test for each kind of guest, after a full and an incremental backup. saved is what they hold,
// and newest what the guest has written since.
func withEachGuest(t *testing.T, test func(l *lab, saved, newest []sim.Data)) {
	for name, g := range guests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 2, g.shared)
				l.startController()
				defer l.kill()
				g.setup(l)
				l.writeAll(1)
				l.do(backUp)
				saved := l.writeAll(2)
				l.do(backUp)
				test(l, saved, l.writeAll(3))
			})
		})
	}
}

func TestBackupHasTheNICsInTheOrderOfTheDomain(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		def := stranger(1)
		def.Name = "vm"
		l.wantAdopted(def)
		l.spec.Instances[0].NICs = []spec.NIC{
			{Name: "second", Network: "network.lan", MAC: def.NICs[1].MAC}, {Name: "first", Network: "network.lan"},
		}
		l.keepBackups()
		l.do(backUp)
		if nics := l.rec.State().BackupsOf(def.UUID)[0].Guest.NICs; len(nics) != 2 || nics[0].MAC != def.NICs[0].MAC {
			t.Errorf("the backup has %+v", nics)
		}
	})
}

func TestRevertTakesBackAWholeRestore(t *testing.T) {
	tier.Of(t, tier.CI)
	for name, between := range map[string]func(*lab){
		"in place":        func(*lab) {},
		"on another host": func(l *lab) { l.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"}) },
		"in another pool": func(l *lab) {
			l.spec.Pools = append(l.spec.Pools,
				spec.Pool{Address: "pool.fast", Name: "fast", Type: spec.PoolDir, Path: "/srv/fast"})
			for i := range l.spec.Volumes {
				l.spec.Volumes[i].Pool = "pool.fast"
			}
			l.spec.Instances[0].Pool = "pool.fast"
			l.apply()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withEachGuest(t, func(l *lab, saved, newest []sim.Data) {
				l.do(restoreLatest)
				l.checkSees("after the restore", saved)
				between(l)
				since := l.writeAll(4)
				l.do(revertLatest)
				l.checkSees("after the revert", newest)
				l.do(revertLatest)
				l.checkSees("after the second revert", since)
				l.do(revertLatest)
				l.apply()
				l.passDays(3)
				l.checkSees("once the trash has expired", newest)
				l.checkConvergedOnOldDisks()
				if l.checkVolumes(); l.rec.State().Trash.Len() > 0 {
					l.t.Errorf("%d entries stay in the trash", l.rec.State().Trash.Len())
				}
			})
		})
	}
}

func TestRevertIsNeverHalfDoneInSilence(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		managedOnFirst(l)
		saved := l.writeAll(1)
		l.do(backUp)
		newest := l.writeAll(2)
		l.do(restoreLatest)
		attached := l.spec.Instances[0].Attach
		l.spec.Instances[0].Attach = nil
		l.apply()
		l.checkAskRefused(revertLatest, "volume.data[0] is no longer attached")
		l.spec.Instances[0].Attach = attached
		l.apply()
		one := revertLatest
		for id, trash := range l.rec.State().Trash.All() {
			if !trash.Replaced() {
				one.Name = id
			}
		}
		rest := revertLatest
		rest.Name = l.lastOperation(state.Rebuild).ID
		l.do(one)
		l.checkSees("after the revert of the volume", []sim.Data{saved[0], newest[1]})
		l.checkAskRefused(rest, "only 1 of its 2 disks")
	})
}

func TestRestoreWhenTheHostIsDead(t *testing.T) {
	withEachGuest(t, func(l *lab, saved, newest []sim.Data) {
		before := l.only()
		l.world.SetCondition("kvm1", sim.Down)
		l.checkAskRefused(restoreLatest, `write mode = "fenced"`)
		l.killHost(1)
		if before.HasLocalData() {
			l.checkAskRefused(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", Disk: "root"},
				"restored too")
		}
		l.do(restoreLatest)
		l.checkSees("after the restore", saved)
		if now := l.only(); now.Host != "host.kvm2" || now.UUID != before.UUID || !slices.Equal(now.NICs, before.NICs) {
			l.t.Errorf("it was %+v, and is %+v", before, now)
		}
		l.checkConvergedOnOldDisks()
		if before.HasLocalData() {
			l.checkAskRefused(revertLatest, "kvm1, which is out of reach")
			time.Sleep(72 * time.Hour) // The retention counts from the end of the fence.
			l.world.SetCondition("kvm1", sim.Up)
			l.passDays(1)
		}

		l.world.SetCondition("kvm1", sim.Up)
		l.setMode(1, spec.ModeActive)
		l.apply()
		l.must(l.c.Housekeeping(l.t.Context()))
		l.checkSees("after its host is back", saved)
		l.checkVolumes()
		l.do(revertLatest)
		l.checkSees("after the revert", newest)
		l.passDays(3)
		l.checkSees("once the trash has expired", newest)
		l.checkConvergedOnOldDisks()
	})
}

func TestGuestThatRunsOnAFencedHostIsNotRestored(t *testing.T) {
	withEachGuest(t, func(l *lab, _, _ []sim.Data) {
		l.setMode(1, spec.ModeFenced)
		l.checkAskRefused(restoreLatest, "but answers")
	})
}

func TestLostVolumeThatNoBackupHas(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		l.applyOnFirst()
		l.keepBackups()
		saved := l.writeAll(1)
		l.do(backUp)
		l.volumes(1024, 0)
		l.apply()
		l.writeAll(2)
		l.killHost(1)
		l.checkAskRefused(restoreLatest, "name the others: -disk root")
		l.do(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", Disk: "root"})
		l.checkSees("after the restore", append(saved, sim.Data{}))
		l.checkConvergedOnOldDisks()
	})
}

// A restore that fails on the other host leaves nothing there, and the instance where it was.
func TestFailedRestoreOfALostGuest(t *testing.T) {
	withEachGuest(t, func(l *lab, _, _ []sim.Data) {
		before := l.only()
		newest := l.rec.State().BackupsOf(before.UUID)[0]
		l.must(os.WriteFile(filepath.Join(l.opts.Backups.Root, "daily", backup.DiskFile(newest.ID, 1)), nil, 0o600))
		l.killHost(1)
		l.do(restoreLatest)
		if now := l.only(); now.Host != before.Host || !slices.Equal(now.Disks, before.Disks) ||
			l.rec.State().Trash.Len() > 0 {
			l.t.Errorf("after a restore that must fail:\n%s", l.dump())
		}
		l.checkInvariants()
		l.do(restoreLatest)
		l.checkSees("from the backup before", []sim.Data{sim.Data{}.With(10), sim.Data{}.With(11)})
	})
}

func TestGuestGoesBackToASnapshot(t *testing.T) {
	withEachGuest(t, func(l *lab, _, taken []sim.Data) {
		l.do(plan.Ask{Action: plan.AskSnapshot, Instance: "instance.vm", Name: "pre"})
		l.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"})
		newest := l.writeAll(4)
		l.checkAskRefused(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", Snapshot: "post"},
			"snapshot.pre")
		l.do(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", Snapshot: "pre"})
		l.checkSees("at the snapshot", []sim.Data{taken[0], newest[1]})
		l.do(plan.Ask{Action: plan.AskDiscard, Instance: "snapshot.pre"})
		l.do(revertLatest)
		l.checkSees("after the revert", newest)
		l.do(revertLatest)
		l.passDays(3)
		l.checkSees("without the snapshot's file", []sim.Data{taken[0], newest[1]})
		l.checkConvergedOnOldDisks()
	})
}

// The positions of an adopted guest's disks shift when one is taken out, and a restore has changed their paths.
func TestAdoptedDiskIsRestoredIntoItself(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		def := stranger(1)
		def.Name = "vm"
		def.Disks[2] = hypervisor.Disk{Path: "/data/c.qcow2", Format: "qcow2", Role: hypervisor.DiskData}
		l.wantAdopted(def)
		l.keepBackups()
		saved := l.writeAll(1)
		l.do(backUp)
		l.do(restoreLatest)
		h, edited := l.world.OpenDirect("kvm1"), l.domainOf(def).Definition
		edited.Disks, edited.Found = slices.Delete(slices.Clone(edited.Disks), 1, 2), nil
		edited.Stamp.Adopted = false // so that the driver takes the definition as it is
		l.must(h.DestroyDomain(t.Context(), def.UUID))
		l.must(h.DefineDomain(t.Context(), edited))
		edited.Stamp.Adopted = true
		l.must(h.SetStamp(t.Context(), def.UUID, edited.Stamp))
		l.must(h.StartDomain(t.Context(), def.UUID))
		l.must(l.c.Housekeeping(t.Context()))
		l.writeAll(2)
		l.checkAskRefused(restoreLatest, "no disk for data1")
		l.checkAskRefused(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", Disk: "data1"},
			"no disk for data1")
		l.do(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", Disk: "root,data2"})
		l.checkSees("after the restore", []sim.Data{saved[0], saved[2]})
	})
}

// copyBackups copies the files of the folder "daily" of one lab into a folder of another.
func copyBackups(from, to *lab, folder string) {
	files := os.DirFS(filepath.Join(from.opts.Backups.Root, "daily"))
	to.must(os.CopyFS(filepath.Join(to.opts.Backups.Root, folder), files))
}

func scanOf(folder string) plan.Ask {
	return plan.Ask{Action: plan.AskScanBackups, Instance: plan.ScannedFolder, Name: folder}
}

func TestRestoreReadsThePlaceThatWasNamed(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		managedOnFirst(l)
		copied := l.writeAll(1)
		l.do(backUp)
		first := l.rec.State().BackupsOf(l.only().UUID)[0]
		copyBackups(l, l, "tape")
		l.writeAll(2)
		l.do(backUp)
		file := backup.DiskFile(first.ID, 0)
		garbage := make([]byte, first.Disks[0].StoredBytes)
		l.must(os.WriteFile(filepath.Join(l.opts.Backups.Root, "daily", file), garbage, 0o600))
		l.do(scanOf("tape"))
		l.do(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", From: "tape"})
		l.checkSees("after the restore", copied)
		l.checkConvergedOnOldDisks()
	})
}

func TestFolderIsJudgedAgain(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		backedUpTwice(l)
		b := l.rec.State().BackupsOf(l.only().UUID)[0]
		for _, name := range []string{backup.DiskFile(b.ID, 0), "np-backup-" + b.ID + ".json"} {
			file := filepath.Join(l.opts.Backups.Root, "daily", name)
			whole, err := os.ReadFile(file)
			l.must(err)
			for i, content := range [][]byte{nil, make([]byte, len(whole)), whole} {
				l.must(os.WriteFile(file, content, 0o600))
				l.do(scanOf("daily"))
				if now, _ := l.rec.State().Backups.Get(b.ID); (now.Damage == "") != (i == 2) {
					t.Errorf("with content %d of %s, the damage is %q", i, path.Ext(name), now.Damage)
				}
			}
		}
	})
}

func TestBackupsOfAnotherFleetAreLeftAlone(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		other := newLab(t, 1, false)
		other.spec.Fleet = "staging"
		other.startController()
		defer other.kill()
		withBackups(other)
		other.do(backUp)
		theirs := other.rec.State().BackupsOf(other.only().UUID)[0]
		withBackups(l)
		copyBackups(other, l, "daily")
		l.do(scanOf("daily"))
		l.checkAskRefused(restoreLatest, "-backup "+theirs.ID+`  of fleet "staging"`)
		l.do(plan.Ask{Action: plan.AskVerifyBackup, Instance: theirs.Address()})
		for range 3 { // These prune.
			l.do(backUp)
		}
		l.do(plan.Ask{Action: plan.AskDiscardBackup, Instance: theirs.Address()})
		store, err := l.opts.Backups.Open("daily", false)
		l.must(err)
		if _, known := l.rec.State().Backups.Get(theirs.ID); known || backup.Verify(t.Context(), store, theirs) != nil {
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
	{"go back to a snapshot", false, func(l *lab) {
		guests["adopted"].setup(l)
		l.writeAll(1)
		l.do(plan.Ask{Action: plan.AskSnapshot, Instance: "instance.vm", Name: "pre"})
		_, err := l.world.WriteDisk("kvm1", l.only().UUID, 0, 20)
		l.must(err)
	}, ask(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", Snapshot: "pre"}), 1},
	{"revert a restore", false, restoredOver("adopted"), ask(revertLatest), 1},
	{"revert a restore after a migration", false, func(l *lab) {
		restoredOver("local")(l)
		l.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"})
	}, ask(revertLatest), 1},
}

func backedUpOnFirst(guest string) func(*lab) {
	return func(l *lab) {
		guests[guest].setup(l)
		l.do(backUp)
		l.writeAll(1)
		l.do(backUp)
		l.writeAll(2)
	}
}

func restoredOver(guest string) func(*lab) {
	return func(l *lab) {
		guests[guest].setup(l)
		l.do(backUp)
		l.writeAll(1)
		l.do(restoreLatest)
	}
}

func loseAndRestore(l *lab) {
	l.killHost(1)
	ask(restoreLatest)(l)
}

func TestKillAtEachStepOfRestores(t *testing.T) {
	tier.Of(t, tier.CI)
	for _, s := range restoring {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			killAtEach(t, s, func(l *lab) {
				l.checkSees("at the end", []sim.Data{sim.Data{}.With(10), sim.Data{}.With(11)})
				if l.fenced("kvm1") {
					l.world.SetCondition("kvm1", sim.Up)
					l.setMode(1, spec.ModeActive)
					l.apply()
					l.must(l.c.Housekeeping(l.t.Context()))
				}
				l.checkConvergedOnOldDisks()
			})
		})
	}
}
