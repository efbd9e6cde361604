package reconcile_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// chainedGuest is a guest with a volume, and what it and each of its snapshots must hold.
type chainedGuest struct {
	*fleet
	sees  []sim.Data
	holds map[string][]sim.Data
	round uint32
}

func withChainedGuest(t *testing.T, shared bool, test func(*chainedGuest)) {
	withChain(t, shared, func(f *fleet) {
		f.wantInstances(1)
		f.volumes(1024, 0)
	}, test)
}

func withChain(t *testing.T, shared bool, declare func(*fleet), test func(*chainedGuest)) {
	synctest.Test(t, func(t *testing.T) {
		g := &chainedGuest{fleet: newFleet(t, 3, shared), holds: map[string][]sim.Data{}}
		g.world.UseExactMarks()
		g.startController()
		defer g.kill()
		declare(g.fleet)
		g.apply()
		g.write()
		test(g)
		g.check("in the end")
	})
}

func (g *chainedGuest) write() {
	g.round++
	if len(g.spec.Instances) > 0 && !g.only().Stopped {
		g.sees = g.writeAll(g.round)
	}
}

func (g *chainedGuest) take(name string) {
	g.do(plan.Ask{Action: plan.AskSnapshot, Instance: "instance.vm", Name: name, AllDisks: true})
	g.holds[name] = g.sees
	g.write()
}

func (g *chainedGuest) goBack(name string) {
	g.do(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", Snapshot: name})
	g.sees = g.holds[name]
	g.check("after going back to " + name)
	g.write()
}

func (g *chainedGuest) discard(name string) {
	g.do(plan.Ask{Action: plan.AskDiscard, Instance: spec.NewAddress("snapshot", name)})
	delete(g.holds, name)
}

// drop deletes a snapshot and empties the trash. It returns why entries stay.
func (g *chainedGuest) drop(name string) string {
	g.discard(name)
	out, err := g.purge("default")
	g.must(err)
	g.check("after the deletion of " + name)
	g.write()
	return fmt.Sprint(out.Kept)
}

func (g *chainedGuest) check(when string) {
	g.t.Helper()
	if len(g.spec.Instances) > 0 && !slices.Equal(g.readAll(), g.sees) {
		g.t.Fatalf("%s it sees %v, want %v\n%s", when, g.readAll(), g.sees, g.dump())
	}
	for name, want := range g.holds {
		s, ok := g.rec.State().Snapshots.Get("snapshot." + name)
		if !ok {
			g.t.Fatalf("%s there is no snapshot %s\n%s", when, name, g.dump())
		}
		for n, p := range s.Parts {
			if got, err := g.world.ReadFile(g.hostName(s.Host), p.Disk.Path); err != nil || got != want[n] {
				g.t.Fatalf("%s, %s of %s has %v, want %v: %v", when, p.Of.Name, name, got, want[n], err)
			}
		}
	}
	g.checkNoViolations()
}

// wantFiles requires a number of files for each of the two disks, and no stray seal.
func (g *chainedGuest) wantFiles(n int) {
	g.t.Helper()
	var disks, seals []string
	for _, d := range g.world.Truth().Disks {
		if strings.HasSuffix(d.Path, ".seal") {
			seals = append(seals, d.Path)
		} else if d.Format == "qcow2" && !strings.Contains(d.Path, "/np-image-") {
			disks = append(disks, d.Path)
		}
	}
	if len(disks) != 2*n || len(seals) > len(slices.Collect(g.rec.State().Bases())) {
		g.t.Fatalf("want %d files for each disk, and no other seals than those of bases:\n%s\n%s", n, strings.Join(disks, "\n"),
			strings.Join(seals, "\n"))
	}
}

func TestSnapshotsCopyNothingAndGiveTheirRoomBack(t *testing.T) {
	for _, power := range []spec.Power{spec.Running, spec.Stopped} {
		withChainedGuest(t, power == spec.Stopped, func(g *chainedGuest) {
			g.forbidCopies()
			first := g.disks()
			for _, name := range []string{"a", "b", "c"} {
				g.take(name)
			}
			g.setPower(power)
			g.apply()
			g.take("d")
			g.wantFiles(5)
			g.goBack("b")
			if kept := g.drop("b"); !strings.Contains(kept, "2 files stand on it") {
				t.Errorf("the base of two branches is kept because %s", kept)
			}
			g.wantFiles(5)
			g.drop("c") // No guest stands on it.
			g.wantFiles(4)
			g.drop("d")
			g.wantFiles(2)
			g.take("e")
			g.drop("a")
			g.wantFiles(2)
			g.drop("e")
			g.wantFiles(1)
			if !slices.Equal(g.disks(), first) || g.rec.State().Trash.Len() > 0 {
				t.Errorf("it has the disks %q, and %d entries are in the trash", g.disks(), g.rec.State().Trash.Len())
			}
			g.checkConverged()
		})
	}
}

func TestSnapshotsMakeNoBackupOrRoundAFullOne(t *testing.T) {
	checkCopiesGoOn(t, withChainedGuest)
}

func checkCopiesGoOn(t *testing.T, with func(*testing.T, bool, func(*chainedGuest))) {
	with(t, false, func(g *chainedGuest) {
		g.spec.Instances[0].Backup = &spec.Backup{Interval: 1000 * time.Hour, Keep: 9, FullEvery: 9, Folder: "daily"}
		g.spec.Instances[0].Replica = &spec.Replica{Interval: time.Minute}
		g.apply()
		g.nextRound()
		g.backUpNow()
		bases := func() (all []string) {
			for _, d := range g.rec.State().ReplicaOf(g.only()).Copy.Disks {
				all = append(all, d.Base)
			}
			return all
		}
		first := bases()
		for _, step := range []func(){
			func() { g.take("a") }, func() { g.take("b") }, func() { g.drop("a") }, func() { g.drop("b") },
		} {
			step()
			if !g.rec.State().ReplicaOf(g.only()).Copy.Covers(g.only().ReplicatedDisks()) {
				t.Fatal("the replica no longer covers the guest")
			}
			g.checkReplicasFollow()
			if b := g.backUpNow(); !b.Disks[0].Incremental || b.Disks[0].Compared || !slices.Equal(bases(), first) {
				t.Fatalf("the backup has %+v, and the replica %q", b.Disks[0], bases())
			}
		}
	})
}

// Going back makes one backup read the disks, and no later merge does.
func TestBackupsGoOnAfterGoingBack(t *testing.T) {
	tier.Of(t, tier.CI)
	withChainedGuest(t, false, func(g *chainedGuest) {
		g.spec.Instances[0].Backup = &spec.Backup{Interval: 1000 * time.Hour, Keep: 9, FullEvery: 9, Folder: "daily"}
		g.apply()
		g.take("a")
		g.goBack("a")
		g.backUpNow()
		g.drop("a")
		g.wantFiles(1)
		for _, d := range g.backUpNow().Disks {
			if !d.Incremental || d.Compared {
				t.Errorf("the backup has %+v", d)
			}
		}
	})
}

func TestBackupsOfADetachedVolumeGoOnAfterItsSnapshot(t *testing.T) {
	tier.Of(t, tier.CI)
	withChainedGuest(t, false, func(g *chainedGuest) {
		g.spec.Volumes[0].Backup = &spec.Backup{Interval: 1000 * time.Hour, Keep: 9, FullEvery: 9, Folder: "daily"}
		g.spec.Instances = nil
		g.apply()
		v, _ := g.rec.State().Volumes.Get("volume.data[0]")
		g.do(backUpData)
		for _, step := range []func(){
			func() { g.do(plan.Ask{Action: plan.AskSnapshot, Instance: v.Address, Name: "a"}) }, func() { g.drop("a") },
		} {
			step()
			g.do(backUpData)
			if d := g.rec.State().BackupsOf(v.UUID)[0].Disks[0]; !d.Incremental || d.Compared {
				t.Errorf("the backup has %+v", d)
			}
		}
		g.checkConverged()
	})
}

func TestMergeGivesWayToAnOperation(t *testing.T) {
	withChainedGuest(t, false, func(g *chainedGuest) {
		g.take("a")
		g.discard("a")
		g.world.Inject(sim.Fault{Kind: sim.Delay, Method: "FillBase", After: 20 * time.Second, Times: 1})
		purged := make(chan planner.PurgeResult)
		go func() {
			out, _ := g.purge("default")
			purged <- out
		}()
		time.Sleep(5 * time.Second)
		g.take("b")
		if out := <-purged; !strings.Contains(fmt.Sprint(out.Kept), "given way") {
			t.Errorf("the purge says %+v", out)
		}
		g.check("after the interrupted merge")
		g.must(g.c.Housekeeping(g.t.Context()))
		g.wantFiles(2)
	})
}

// The host has merged the later snapshot's base, and the answer is lost.
func TestMergeOfTwoSnapshotsGoesOn(t *testing.T) {
	withChainedGuest(t, false, func(g *chainedGuest) {
		g.take("a")
		g.take("b")
		g.world.Inject(sim.Fault{Kind: sim.Lose, Method: "FillBase", Times: 2})
		g.drop("a")
		g.wantFiles(3)
		g.passDays(1)
		g.wantFiles(2)
		g.goBack("b")
	})
}

// The file of the snapshot has later data by now, and a path doesn't tell.
func TestOldRecordRestoresNoMergedSnapshot(t *testing.T) {
	withChainedGuest(t, false, func(g *chainedGuest) {
		g.take("a")
		old := g.rec.State()
		g.drop("a")
		g.restore(old)
		g.takeover()
		g.apply()
		g.checkAskRefused(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", Snapshot: "a"}, "there is no snapshot.a")
		g.passDays(2)
		g.wantFiles(1)

		g.take("b")
		g.deleteByHand("*.seal")
		g.do(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", Snapshot: "b"})
		g.checkFailedWith(state.RebuildOrRestore, disk.ErrUnsealed.Error())
	})
}

func TestSnapshotsOutlastTheRecord(t *testing.T) {
	withChainedGuest(t, false, func(g *chainedGuest) {
		for _, name := range []string{"a", "b", "c"} {
			g.take(name)
		}
		old := g.rec.State()
		g.drop("a")
		g.restore(old)
		g.takeover()
		g.apply()
		g.goBack("b")
		g.discard("c")
		g.take("d")
		g.discard("d")
		g.must(g.c.Housekeeping(g.t.Context()))
		g.loseRecord()
		g.takeover()
		g.apply()
		g.passDays(2)
		if n := len(slices.Collect(g.rec.State().Bases())); n != 2 {
			t.Errorf("there are %d bases", n)
		}
		g.goBack("b")
	})
}

func TestEvacuationKeepsTheWritesOfAnUnfinishedSnapshot(t *testing.T) {
	withChainedGuest(t, true, func(g *chainedGuest) {
		g.kill()
		await, release := g.holdAt(state.SnapshotOrBackup, "verify")
		g.startController()
		g.asks = []plan.Ask{takeAll}
		g.approve()
		await()
		g.write()
		g.world.SetCondition("kvm1", sim.Down)
		release()
		g.setMode(1, spec.ModeFenced)
		g.apply()
		g.apply()
		if in := g.only(); in.Host == "host.kvm1" || len(in.Layers) > 0 {
			t.Errorf("it is on %s with the layers %v\n%s", in.Host, in.Layers, g.dump())
		}
	})
}

func TestFailedSnapshotOnAShareIsMergedUnderAppArmor(t *testing.T) {
	tier.Of(t, tier.CI)
	withChainedGuest(t, true, func(g *chainedGuest) {
		g.confine()
		g.kill()
		await, release := g.holdAt(state.SnapshotOrBackup, "verify")
		g.startController()
		g.asks = []plan.Ask{takeAll}
		ids := g.approve()
		await()
		g.write()
		g.world.Inject(sim.Fault{Kind: sim.Fail, Method: "SetStamp", Times: 1})
		release()
		g.must(g.c.AwaitOperations(g.t.Context(), ids))
		if layers := g.only().Layers; len(layers) > 0 || g.rec.State().Snapshots.Len() > 0 {
			t.Errorf("it has the layers %v\n%s", layers, g.dump())
		}
		g.wantFiles(1)
	})
}

// The late definition would name the base, and a start by hand would write to that.
func TestNoOverlayIsLaidWhileADefinitionMayComeLate(t *testing.T) {
	tier.Of(t, tier.CI)
	withChainedGuest(t, false, func(g *chainedGuest) {
		g.take("a")
		g.world.Inject(sim.Fault{Kind: sim.Late, Method: "DefineDomain", After: 10 * time.Minute, Times: 1})
		g.goBack("a")
		disks := g.disks()
		g.take("b")
		if time.Sleep(time.Hour); !slices.Equal(g.disks(), disks) {
			t.Errorf("it has gone on in %q", g.disks())
		}
		g.apply()
		if g.take("c"); slices.Equal(g.disks(), disks) {
			t.Error("an hour later, its snapshot is still a copy")
		}
	})
}

func TestChainsEndAtTheirLimit(t *testing.T) {
	tier.Of(t, tier.CI)
	withChainedGuest(t, false, func(g *chainedGuest) {
		for n := range state.MaxBases + 1 {
			g.take(fmt.Sprint("s", n))
		}
		if n := len(slices.Collect(g.rec.State().Bases())); n != 2*state.MaxBases {
			t.Errorf("two disks have %d bases", n)
		}
	})
}

// Whatever is done in whatever order, each snapshot keeps its data, and deleting them all leaves one file for each disk.
//
//tier:race all
func TestRandomChains(t *testing.T) {
	tier.Of(t, tier.All)
	for seed := range uint64(24) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			with := withChainedGuest
			if seed >= 12 {
				with = withAdoptedChain
			}
			with(t, seed%2 == 0, func(g *chainedGuest) {
				if seed%3 == 0 {
					g.confine()
				}
				random := rand.New(rand.NewPCG(seed, 0))
				g.spec.Pools = append(g.spec.Pools,
					spec.Pool{Address: "pool.other", Name: "other", Type: spec.PoolDir, Path: "/srv/other", Shared: seed%4 < 2})
				var names []string
				for n := range 30 {
					switch at, deed := random.IntN(max(1, len(names))), random.IntN(13); {
					case len(names) == 0 || deed < 4:
						names = append(names, fmt.Sprint("s", n))
						g.take(names[len(names)-1])
					case deed < 6:
						g.goBack(names[at])
					case deed < 9:
						g.drop(names[at])
						names = slices.Delete(names, at, at+1)
					case deed < 10:
						g.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: n%2 == 0})
					case deed < 11:
						g.spec.Instances[0].Pool = g.spec.Pools[n%2].Address
						g.apply()
					default:
						g.setPower([]spec.Power{spec.Running, spec.Stopped}[n%2])
						g.apply()
					}
					g.check(fmt.Sprint("after step ", n))
				}
				for _, name := range names {
					g.discard(name)
				}
				g.passDays(2 + state.MaxBases) // Under AppArmor, each round of housekeeping frees one base.
				g.wantFiles(1)
				g.checkConverged()
			})
		})
	}
}

func TestBaseIsCopiedForItsDownload(t *testing.T) {
	tier.Of(t, tier.CI)
	withChainedGuest(t, false, func(g *chainedGuest) {
		g.take("a")
		g.take("b")
		g.do(plan.Ask{Action: plan.AskSnapshot, Instance: "snapshot.b", Name: "download-1", Disk: "root", Download: true})
		g.checkConverged()
		if !g.isInTrash(g.holds["b"][0]) {
			t.Error("the trash has no copy of the snapshot")
		}
	})
}
