package reconcile_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// leftBehind returns the names of the snapshots that aren't with their disks.
func (f *fleet) leftBehind() (names []string) {
	for _, s := range f.rec.State().Snapshots.All() {
		if f.rec.State().IsLeftBehind(s) {
			names = append(names, s.Address.Label())
		}
	}
	return names
}

func (g *chainedGuest) wantLeftBehind(want ...string) {
	g.t.Helper()
	if got := g.leftBehind(); !slices.Equal(got, want) {
		g.t.Fatalf("%q are left behind, want %q\n%s", got, want, g.dump())
	}
	g.check("after a move")
}

func (g *chainedGuest) moveSnapshot(name string, to spec.Address) {
	g.do(plan.Ask{Action: plan.AskMoveSnapshot, Instance: spec.NewAddress("snapshot", name), Host: to})
}

func TestSnapshotsFollowTheirGuest(t *testing.T) {
	for _, power := range []spec.Power{spec.Running, spec.Stopped} {
		withChainedGuest(t, false, func(g *chainedGuest) {
			// The root disk stands on its image, and only the volume on a base.
			g.do(plan.Ask{Action: plan.AskSnapshot, Instance: "volume.data[0]", Name: "data"})
			g.do(plan.Ask{Action: plan.AskSnapshot, Instance: "instance.vm", Name: "copy"})
			g.write()
			g.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: power == spec.Stopped})
			g.wantLeftBehind()
			g.take("a")
			g.take("b")
			g.setPower(power)
			from := g.only().Host
			g.spec.Hosts[slices.IndexFunc(g.spec.Hosts, func(h spec.Host) bool { return h.Address == from })].Mode = spec.ModeDrain
			g.apply()
			g.wantLeftBehind()
			g.passDays(2)

			a, _ := g.rec.State().Snapshots.Get("snapshot.a")
			b, _ := g.rec.State().Snapshots.Get("snapshot.b")
			for _, d := range g.world.Truth().Disks {
				if d.Host == g.hostName(from) && state.OwnerOfFile(d.Path) != "" {
					t.Errorf("%s is left on the drained host", d.Path)
				}
				for n, p := range b.Parts {
					if d.Path == p.Disk.Path && d.BackingPath != a.Parts[n].Disk.Path {
						t.Errorf("%s of the later snapshot stands on %q", p.Of.Name, d.BackingPath)
					}
				}
			}
			for _, method := range []string{"CopyVolume", "SendVolume"} {
				g.world.Inject(sim.Fault{Kind: sim.Fail, Method: method, Times: 100})
			}
			g.goBack("a")
			g.goBack("b")
			g.drop("a")
			g.checkConverged()
		})
	}
}

func TestSnapshotThatCannotMoveHoldsUpNoGuest(t *testing.T) {
	withChainedGuest(t, false, func(g *chainedGuest) {
		g.take("a")
		old, from := g.rec.State(), g.only().Host
		g.world.Inject(sim.Fault{Kind: sim.Fail, Method: "CopyVolume", Times: 100})
		g.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"})
		g.world.ClearFaults("*")
		g.wantLeftBehind("a")
		g.checkPlanEmpty()
		g.checkAskRefused(plan.Ask{Action: plan.AskMoveSnapshot, Instance: "snapshot.a", Host: "kvm9"}, "there is no host")
		g.moveSnapshot("a", "")
		g.wantLeftBehind()
		g.passDays(2)
		g.wantFiles(2)

		g.restore(old)
		g.takeover()
		g.apply()
		g.wantLeftBehind()
		g.moveSnapshot("a", from)
		g.loseRecord()
		g.takeover()
		g.apply()
		g.wantLeftBehind("a")
		g.goBack("a")
	})
}

func TestPlanNamesTheSnapshotsThatStayBehind(t *testing.T) {
	withChainedGuest(t, false, func(g *chainedGuest) {
		g.spec.Instances[0].Replica = &spec.Replica{Interval: time.Minute}
		g.apply()
		g.nextRound()
		g.take("a")
		g.setMode(1, spec.ModeDrain)
		if said := fmt.Sprint(g.plan().Warnings); !strings.Contains(said, "snapshot.a of instance.vm[0] stays behind") {
			t.Errorf("the plan warns: %s", said)
		}
		g.apply()
		g.wantLeftBehind("a")
	})
}

func TestSnapshotThatIsDeletedOnItsWayLeavesNoFile(t *testing.T) {
	withChainedGuest(t, false, func(g *chainedGuest) {
		g.take("a")
		g.kill()
		await, release := g.holdAt(state.MoveSnapshot, "verify")
		g.startController()
		g.asks = []plan.Ask{{Action: plan.AskMigrate, Instance: "instance.vm"}}
		ids := g.approve()
		await()
		g.asks = []plan.Ask{{Action: plan.AskDiscard, Instance: "snapshot.a"}}
		g.approve()
		delete(g.holds, "a")
		release()
		g.must(g.c.AwaitOperations(g.t.Context(), ids))
		g.passDays(2)
		g.wantFiles(1)
	})
}

func TestSnapshotsFollowIntoEachKindOfPool(t *testing.T) {
	tier.Of(t, tier.CI)
	kinds := []string{"own", "nfs", "rbd", "lvm"}
	for _, from := range kinds {
		for _, to := range slices.DeleteFunc(slices.Clone(kinds), func(kind string) bool { return kind == from }) {
			t.Run(from+" to "+to, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := newPoolFleet(t, "none", []string{from, to})
					f.startController()
					defer f.kill()
					f.apply()
					want := f.writeAll(1)
					f.do(takeAll)
					f.do(plan.Ask{Action: plan.AskSnapshot, Instance: "instance.vm", Name: "copy"})
					f.writeAll(2)
					f.spec.Volumes[0].Pool = "pool.other"
					f.apply()
					f.spec.Instances[0].Pool = "pool.other"
					f.apply()
					if left := f.leftBehind(); left != nil {
						t.Fatalf("%q are left behind\n%s", left, f.dump())
					}
					f.passDays(3)
					if n := f.rec.State().Trash.Len(); n > 0 {
						t.Errorf("%d entries stay in the trash", n)
					}
					for _, name := range []string{"all", "copy"} {
						f.do(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", Snapshot: name})
						f.checkSees("after going back to "+name, want)
					}
				})
			})
		}
	}
}

// A snapshot keeps the 6 GiB that its guest had written, and the guest's own file is empty.
func TestRoomOfSnapshotsCounts(t *testing.T) {
	tier.Of(t, tier.CI)
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		f.world = sim.New(sim.Options{GuestWrites: 6 << 30})
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.applyOnFirst()
		room := func() state.Room {
			seen, err := f.c.Observe(t.Context(), nil)
			f.must(err)
			return state.RoomOf(f.rec.State().Desired, "host.kvm1", &seen.Hosts["host.kvm1"].Inventory, f.only().Pool)
		}
		before := room()
		f.do(takeAll)
		if lost := before.TotalMiB - room().TotalMiB; lost < 6<<10 {
			t.Errorf("the pool has only %d MiB less for guests", lost)
		}
		f.setMode(1, spec.ModeDrain)
		if bytes := f.plan().Summary.Bytes; bytes < 12<<30 {
			t.Errorf("the guest and its snapshot are said to send %d MiB", bytes>>20)
		}
		f.setMode(1, spec.ModeActive)
		f.do(plan.Ask{Action: plan.AskDiscard, Instance: "snapshot.all"})
		f.setMode(1, spec.ModeDrain)
		if bytes := f.plan().Summary.Bytes; bytes < 6<<30 {
			t.Errorf("on a deleted snapshot, the guest is said to send %d MiB", bytes>>20)
		}
	})
}
