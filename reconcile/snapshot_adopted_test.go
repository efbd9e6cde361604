package reconcile_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// adoptedFiles have one name up to the extension.
var adoptedFiles = []string{"/srv/vms/vm.img", "/srv/vms/vm.qcow2"}

// withAdoptedChain is withChainedGuest for an adopted guest with two disks.
func withAdoptedChain(t *testing.T, shared bool, test func(*chainedGuest)) {
	withChain(t, shared, func(f *fleet) {
		def := stranger(1)
		def.Name, def.Disks = "vm", []hypervisor.Disk{
			{Path: adoptedFiles[1], Format: "qcow2", Role: hypervisor.DiskRoot},
			{Path: adoptedFiles[0], Format: "qcow2", Role: hypervisor.DiskData},
		}
		f.wantAdopted(def)
		f.spec.Instances[0].Address = f.spec.Instances[0].Address.Index(0)
	}, test)
}

func (g *chainedGuest) forbidCopies() {
	for _, method := range []string{"CopyVolume", "CopyDisk", "SendVolume"} {
		g.world.Inject(sim.Fault{Kind: sim.Fail, Method: method})
	}
}

func TestAdoptedGuestReturnsToItsOwnFiles(t *testing.T) {
	tier.Of(t, tier.CI)
	for _, power := range []spec.Power{spec.Running, spec.Stopped} {
		withAdoptedChain(t, power == spec.Stopped, func(g *chainedGuest) {
			g.forbidCopies()
			g.take("a")
			g.setPower(power)
			g.apply()
			g.take("b")
			before, root := g.sees, g.only().Disks[0].Path
			g.goBack("a")
			g.do(plan.Ask{Action: plan.AskRevert, Instance: "instance.vm"})
			g.sees, g.kept[root] = before, true
			g.check("after the revert")
			g.goBack("b")
			g.drop("a")
			g.drop("b")
			g.passDays(2)
			g.wantFiles(1)
			if !slices.Equal(g.disks(), adoptedFiles) {
				t.Errorf("it has the disks %q", g.disks())
			}
			g.checkConverged()
		})
	}
}

func TestSnapshotsOfAdoptedGuestsMakeNoBackupOrRoundAFullOne(t *testing.T) {
	tier.Of(t, tier.CI)
	checkCopiesGoOn(t, withAdoptedChain)
}

func TestEachAdoptedDiskHasItsOwnLimit(t *testing.T) {
	tier.Of(t, tier.CI)
	withAdoptedChain(t, false, func(g *chainedGuest) {
		for n := range state.MaxBases + 1 {
			g.take(fmt.Sprint("s", n))
		}
		if n := len(slices.Collect(g.rec.State().Bases())); n != 2*state.MaxBases {
			t.Errorf("two disks have %d bases", n)
		}
	})
}

// The record's copy of the definition is from before the last snapshot or merge.
func TestAdoptedGuestIsEvacuatedOnItsNewestFiles(t *testing.T) {
	tier.Of(t, tier.CI)
	for _, last := range []func(*chainedGuest){
		func(g *chainedGuest) { g.take("b") }, func(g *chainedGuest) { g.drop("a") },
	} {
		withAdoptedChain(t, true, func(g *chainedGuest) {
			g.take("a")
			g.apply()
			last(g)
			g.world.SetCondition("kvm1", sim.Down)
			g.setMode(1, spec.ModeFenced)
			g.apply()
			if in := g.only(); in.Host == "host.kvm1" {
				t.Errorf("it wasn't evacuated: %+v %+v\n%s", g.plan().Errors, g.plan().Warnings, g.dump())
			}
		})
	}
}

func TestSnapshotsOfAdoptedGuestsOutlastTheRecordAndTheGuest(t *testing.T) {
	tier.Of(t, tier.CI)
	withAdoptedChain(t, false, func(g *chainedGuest) {
		g.take("a")
		g.take("b")
		g.loseRecord()
		g.takeover()
		g.apply()
		g.goBack("a")
		g.spec.Instances = nil
		g.apply()
		g.passDays(3)
		g.drop("a")
		g.drop("b")
		g.wantFiles(0)
		g.checkConverged()
	})
}

// Somebody deletes the file of a snapshot, and gives its name to another disk.
func TestNamesakeOfABaseIsLeftAlone(t *testing.T) {
	tier.Of(t, tier.CI)
	withAdoptedChain(t, false, func(g *chainedGuest) {
		g.take("a")
		g.spec.Instances = nil
		g.apply()
		g.passDays(3)
		g.deleteByHand("vm.qcow2")
		_, err := g.openHost(1).CreateVolume(t.Context(), g.poolOfFile(adoptedFiles[1]),
			hypervisor.VolumeSpec{Name: "vm.qcow2", Format: "qcow2", Bytes: 10 << 30})
		g.must(err)
		time.Sleep(time.Hour)
		g.discard("a")
		_, err = g.purge("default")
		g.must(err)
		if files := g.filesOn("kvm1"); !slices.Equal(files, adoptedFiles[1:]) {
			t.Errorf("the host has %q", files)
		}
	})
}

// A tool commits the overlay into the base of snapshot b. Only a stays what it was.
func TestResolveDiscardsTheSnapshotsThatACommitHasSpoiled(t *testing.T) {
	tier.Of(t, tier.CI)
	for _, with := range []func(*testing.T, bool, func(*chainedGuest)){withChainedGuest, withAdoptedChain} {
		with(t, false, func(g *chainedGuest) {
			for _, name := range []string{"a", "b", "c"} {
				g.take(name)
			}
			g.goBack("b")
			in := g.only()
			g.must(g.world.CommitDisk("kvm1", in.UUID, in.Disks[0].Path))
			g.checkAskRefused(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", Snapshot: "b"}, "is frozen")
			all := g.copiesOf(in.Address)
			at := slices.IndexFunc(all.Copies, func(c wire.Copy) bool {
				return strings.Contains(fmt.Sprint(c.Effects), "snapshot.c is deleted") && c.Refusal == ""
			})
			if at < 0 {
				t.Fatalf("no copy says what it spoils: %+v", all)
			}
			if done := g.resolve(in.Address, all.Copies[at].Name); len(done.Reverts) > 0 {
				t.Errorf("it offers to revert to %q", done.Reverts)
			}
			for _, trash := range g.rec.State().Trash.All() {
				if trash.Revertible() && trash.Disks[0].Role == "root" {
					t.Errorf("a revert may bring back %s", trash.Disks[0].Path)
				}
			}
			delete(g.holds, "b")
			delete(g.holds, "c")
			g.apply()
			g.check("after resolve")
			if n := g.rec.State().Snapshots.Len(); n != 1 {
				t.Errorf("%d snapshots are left", n)
			}
			g.goBack("a")
			g.drop("a")
			g.passDays(3)
			g.wantFiles(1)
		})
	}
}

func (g *chainedGuest) commitRoot() {
	g.must(g.world.CommitDisk(g.hostName(g.only().Host), g.only().UUID, g.world.Truth().Domains[0].Disks[0]))
}

func (g *chainedGuest) isFrozen() bool {
	return strings.Contains(fmt.Sprint(g.plan().Warnings), "is frozen")
}

func TestRecordFollowsNoEditIntoABase(t *testing.T) {
	tier.Of(t, tier.CI)
	for name, edit := range map[string]func(*chainedGuest){
		"a base with a name of novaplan's": func(g *chainedGuest) {
			g.do(plan.Ask{Action: plan.AskSnapshot, Instance: "instance.vm", Name: "copy"})
			g.do(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", Snapshot: "copy"})
			g.write()
			g.take("a")
			g.commitRoot()
		},
		"a file below the first base": func(g *chainedGuest) {
			ctx, h, uuid := g.t.Context(), g.openHost(1), g.only().UUID
			laid, err := g.world.SnapshotDisks("kvm1", uuid, "mine")
			g.must(err)
			g.apply()
			g.take("a")
			g.must(h.DestroyDomain(ctx, uuid))
			g.must(h.RepointDisks(ctx, uuid, []hypervisor.DiskRename{{From: g.only().Disks[0].Path, To: laid[0].From}}))
			g.must(h.StartDomain(ctx, uuid))
			g.kept[laid[0].From], g.sees = true, g.readAll()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withChain(t, false, func(f *fleet) {
				def := strangerWithOneDisk()
				def.Name = "vm"
				f.wantAdopted(def)
			}, func(g *chainedGuest) {
				edit(g)
				if !g.isFrozen() {
					t.Fatalf("the record has followed it to %s", g.only().Disks[0].Path)
				}
				g.resolve(g.only().Address, "")
				if _, stays := g.rec.State().Snapshots.Get("snapshot.a"); stays {
					t.Error("the spoiled snapshot stays")
				}
				delete(g.holds, "a")
			})
		})
	}
}

// Under AppArmor the guest keeps its overlay, which is an ordinary file once the snapshot is gone.
func TestRecordFollowsEditsAgainAfterTheLastSnapshot(t *testing.T) {
	tier.Of(t, tier.CI)
	withAdoptedChain(t, false, func(g *chainedGuest) {
		g.confine()
		g.take("a")
		g.drop("a")
		g.passDays(1)
		_, err := g.world.SnapshotDisks("kvm1", g.only().UUID, "mine")
		g.must(err)
		if g.isFrozen() {
			t.Error("an external snapshot freezes it")
		}
		g.apply()
	})
}

func TestGuestWithSnapshotsIsGivenBackAndAdoptedAgain(t *testing.T) {
	tier.Of(t, tier.CI)
	withAdoptedChain(t, false, func(g *chainedGuest) {
		g.take("a")
		blocks, uuid := g.spec.Instances, g.only().UUID
		giveBack := func() {
			g.spec.Instances, g.spec.Removed = nil, []spec.Removed{{From: blocks[0].Address}}
			g.apply()
			g.spec.Instances, g.spec.Removed = blocks, nil
		}
		giveBack()
		g.apply()
		g.forbidCopies()
		g.goBack("a")
		giveBack()
		g.must(g.world.CommitDisk("kvm1", uuid, g.world.Truth().Domains[0].Disks[0]))
		if said := fmt.Sprint(g.plan().Errors); !strings.Contains(said, "is a file of snapshot.a") {
			t.Errorf("the adoption of a guest on a base says %s", said)
		}
		g.spec.Instances = nil
		g.discard("a")
		g.spec.Instances = blocks
		g.apply()
		if n := len(slices.Collect(g.rec.State().Bases())); n != 1 {
			t.Errorf("there are %d bases", n)
		}
	})
}

// The owner merges the overlay, and keeps only the file.
func TestBaseOfAGuestThatWasGivenBackIsLeftToItsOwner(t *testing.T) {
	tier.Of(t, tier.CI)
	withChainedGuest(t, false, func(g *chainedGuest) {
		g.volumes(0)
		g.apply()
		in := g.only()
		g.take("a")
		overlay := g.only().Disks[0].Path
		g.spec.Instances, g.spec.Removed = nil, []spec.Removed{{From: in.Address}}
		g.apply()
		time.Sleep(time.Hour)
		g.must(g.world.CommitDisk("kvm1", in.UUID, overlay))
		g.must(g.openHost(1).DestroyDomain(t.Context(), in.UUID))
		g.must(g.openHost(1).UndefineDomain(t.Context(), in.UUID))
		g.drop("a")
		if !g.fileIsThere(in.Disks[0].Path) {
			t.Error("the owner's disk is deleted")
		}
	})
}

func TestSnapshotCopiesWhereTheHostRefusesOverlays(t *testing.T) {
	tier.Of(t, tier.CI)
	withAdoptedChain(t, false, func(g *chainedGuest) {
		g.world.Inject(sim.Fault{Kind: sim.Fail, Method: "SnapshotDisks", Err: hypervisor.ErrUnsupported, Times: 1})
		g.take("a")
		if !slices.Equal(g.disks(), adoptedFiles) {
			t.Errorf("it has the disks %q", g.disks())
		}
		g.goBack("a")
		g.checkConverged()
	})
}
