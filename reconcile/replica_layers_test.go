package reconcile_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// onLeftLayers runs a test on a guest that has moved to kvm2, where the merge of its layers has broken off. The
// second time that was under AppArmor, so the layers no longer stand on their disks.
func onLeftLayers(t *testing.T, test func(*movingGuest)) {
	leaveLayers(t, func(*movingGuest) {}, test)
	leaveLayers(t, (*movingGuest).confine, test)
}

func leaveLayers(t *testing.T, prepare, test func(*movingGuest)) {
	whileMoving(t, "merge", func(g *movingGuest) {
		g.world.Inject(sim.Fault{Kind: sim.Break, Method: "CommitLayer", Times: 2})
	}, func(g *movingGuest) {
		prepare(g)
		ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"})(g.fleet)
		g.apply()
		if in := g.only(); in.Host != "host.kvm2" || len(in.Layers) != 2 {
			g.t.Fatalf("it is on %s with the layers %v\n%s", in.Host, in.Layers, g.dump())
		}
		g.write()
		if p := g.plan(); len(p.Operations) > 0 {
			g.t.Errorf("its layers count as drift: %+v", p.Operations)
		}
		test(g)
	})
}

// takeOffLayers stops the guest, and gives its domain the bases of some layers, as a late definition does.
func (g *movingGuest) takeOffLayers(layers []state.Layer) {
	g.byHand(hypervisor.Host.DestroyDomain)
	for _, l := range layers {
		g.must(g.world.OpenDirect(g.domain().Host).RepointDisks(g.t.Context(), g.only().UUID,
			[]hypervisor.DiskRename{{From: l.Top, To: l.Base}}))
	}
}

// rootLayer returns the layer over the guest's root disk.
func (g *movingGuest) rootLayer() []state.Layer { return g.only().LayersOn(g.only().Disks[:1]) }

// completeCopy returns the name of a copy that resolve calls complete, or "". Each must have the guest's last writes.
func (g *movingGuest) completeCopy() (name string) {
	g.t.Helper()
	for _, c := range g.copiesOf(g.only().Address).Copies {
		if c.Integrity == wire.CopyComplete && g.contentOf(c) != g.want[0] {
			g.t.Errorf("%+v counts as complete, and lacks the last writes", c)
		} else if c.Integrity == wire.CopyComplete {
			name = c.Name
		}
	}
	return name
}

func TestHalfMergedDiskIsNeitherStartedNorComplete(t *testing.T) {
	onLeftLayers(t, func(g *movingGuest) {
		g.takeOffLayers(g.rootLayer())
		g.approve()
		time.Sleep(time.Hour)
		if in := g.only(); in.Phase != state.Frozen || g.runningTotal() > 0 {
			g.t.Fatalf("it is %s, and %d guests run\n%s", in.Phase, g.runningTotal(), g.dump())
		}
		g.resolve(g.only().Address, g.completeCopy())
		g.apply()
		g.checkHasAll("kvm2")
		g.checkReplicasFollow()
	})
}

func TestLayerThatIsOlderThanItsDiskIsNotComplete(t *testing.T) {
	onLeftLayers(t, func(g *movingGuest) {
		l := g.rootLayer()[0]
		g.must(g.world.OpenDirect("kvm2").CommitLayer(g.t.Context(), g.only().UUID,
			hypervisor.Layer{Base: l.Base, Top: l.Top}, nil))
		for value := range uint32(64) { // Some of these go to blocks that the layer has too.
			data, err := g.world.WriteDisk("kvm2", g.only().UUID, 0, value+1)
			g.must(err)
			g.want[0] = data
		}
		g.completeCopy()
	})
}

func TestGuestStartsOnLayersThatCannotBeMerged(t *testing.T) {
	for name, end := range map[string]func(*movingGuest){
		"crashed": func(g *movingGuest) { g.byHand(hypervisor.Host.DestroyDomain) },
		"suspended": func(g *movingGuest) {
			g.setPower(spec.Suspended)
			g.apply()
			g.setPower(spec.Running)
		},
	} {
		t.Run(name, func(t *testing.T) {
			onLeftLayers(t, func(g *movingGuest) {
				end(g)
				g.world.Inject(sim.Fault{Kind: sim.Break, Method: "CommitLayer", Times: 1})
				g.apply()
				if g.checkHasAll("kvm2"); len(g.rootLayer()) == 0 {
					g.t.Error("it has no layer")
				}
			})
		})
	}
}

// failOverAndReturn has the guest fail over from a host, which then comes back.
func (g *movingGuest) failOverAndReturn(host int) {
	g.spec.Instances[0].OnHostLoss = spec.LossRestore
	g.killHost(host)
	g.apply()
	g.world.SetCondition(g.spec.Hosts[host-1].Name, sim.Up)
	g.setMode(host, spec.ModeActive)
	g.apply()
}

func TestRevertBringsBackAHalfMergedDiskWithItsLayer(t *testing.T) {
	onLeftLayers(t, func(g *movingGuest) {
		newest := slices.Clone(g.want)
		g.failOverAndReturn(2)
		g.do(revertLatest)
		const swap = 1
		newest[swap], g.want = sim.Data{}, newest
		g.checkHasAll("kvm1")
	})
}

// An adopted guest keeps the paths of its disks in a move, so the trash has such a path on two hosts.
func TestLayerJoinsTheDiskOnItsOwnHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &movingGuest{fleet: newFleet(t, 3, false)}
		g.opts.Trace = func(op state.Operation, at string, when operation.TracePoint) {
			if op.MovesOntoReplica() && at == "migrate" && when == operation.Before {
				g.write()
				g.world.SetCondition("kvm3", sim.Down)
			}
		}
		g.startController()
		defer g.kill()
		g.wantAdopted(strangerWithOneDisk())
		g.apply()
		address := g.only().Address
		g.do(plan.Ask{Action: plan.AskMigrate, Instance: address, Host: "host.kvm3"})
		g.spec.Instances[0].Replica, g.spec.Instances[0].OnHostLoss = &spec.Replica{Interval: time.Minute}, spec.LossRestore
		g.apply()
		g.nextRound()
		partner := g.rec.State().ReplicaOf(g.only()).Host
		g.do(plan.Ask{Action: plan.AskMigrate, Instance: address})
		g.killHost(3)
		g.apply()
		time.Sleep(time.Hour)
		g.failOverAndReturn(3)
		g.do(plan.Ask{Action: plan.AskRevert, Instance: address})
		g.checkHasAll(partner.Short())
	})
}

func TestRevertRefusesALayerThatMayHaveBeenMerged(t *testing.T) {
	onLeftLayers(t, func(g *movingGuest) {
		l := g.rootLayer()[0]
		l.Needed = false // as it is during a merge
		g.mustCommit(state.Command{NoteLayer: &state.NoteLayer{
			Epoch: g.rec.Term(), Instance: g.only().Address, UUID: g.only().UUID, Layer: l,
		}})
		g.must(g.world.OpenDirect("kvm2").CommitLayer(g.t.Context(), g.only().UUID,
			hypervisor.Layer{Base: l.Base, Top: l.Top}, nil))
		g.write()
		g.failOverAndReturn(2)
		disks := g.dataPaths()
		g.do(revertLatest)
		g.checkFailedWith(state.Revert, "`qemu-img convert`")
		if !slices.Equal(g.dataPaths(), disks) {
			g.t.Errorf("it has %v, and had %v", g.dataPaths(), disks)
		}
	})
}

func TestRevertRefusesALayerWithoutWhichTheGuestHasRun(t *testing.T) {
	onLeftLayers(t, func(g *movingGuest) {
		g.takeOffLayers(g.rootLayer())
		g.byHand(hypervisor.Host.StartDomain)
		g.write()
		g.failOverAndReturn(2)
		g.do(revertLatest)
		g.checkFailedWith(state.Revert, "`qemu-img convert`")
	})
}

func TestRevertRefusesADiskWhoseLayerTheRecordLacks(t *testing.T) {
	onLeftLayers(t, func(g *movingGuest) {
		g.forgetLayers()
		g.failOverAndReturn(2)
		g.do(revertLatest)
		g.checkFailedWith(state.Revert, "`qemu-img convert`")
	})
}

func (g *movingGuest) forgetLayers() {
	for _, l := range g.only().Layers {
		g.mustCommit(state.Command{NoteLayer: &state.NoteLayer{
			Epoch: g.rec.Term(), Instance: g.only().Address, UUID: g.only().UUID, Layer: l, Gone: true,
		}})
	}
}

// confine gives all hosts an AppArmor that forbids commits.
func (f *fleet) confine() {
	for i := range f.spec.Hosts {
		f.spec.Hosts[i].Capabilities = map[string]string{"security_model": string(hypervisor.SecurityAppArmor)}
	}
	f.apply()
}

// TestLiveMoveUnderAppArmor: the destination rewrites its base, or the source if the migration fails. The guest keeps
// its writes if that breaks off, whether it runs on or is stopped.
func TestLiveMoveUnderAppArmor(t *testing.T) {
	breaks := sim.Fault{Kind: sim.Break, Method: "CommitLayer", Times: 1}
	fails := sim.Fault{Kind: sim.Fail, Method: "Migrate"}
	for _, c := range []struct {
		faults []sim.Fault
		stops  bool
		host   string
	}{
		{nil, false, "kvm2"}, {[]sim.Fault{breaks}, false, "kvm2"}, {[]sim.Fault{breaks}, true, "kvm2"},
		{[]sim.Fault{fails}, false, "kvm1"}, {[]sim.Fault{fails, breaks}, true, "kvm1"},
	} {
		whileMoving(t, "", nil, func(g *movingGuest) {
			g.confine()
			for _, f := range c.faults {
				g.world.Inject(f)
			}
			ask(plan.Ask{Action: plan.AskMigrate, Instance: g.only().Address})(g.fleet)
			g.apply()
			g.write()
			if c.stops {
				g.setPower(spec.Stopped)
				g.apply()
			}
			g.checkReplicasFollow()
			g.setPower(spec.Running)
			g.apply()
			g.checkHasAll(c.host)
			if layers := g.only().Layers; len(layers) > 0 {
				g.t.Errorf("%+v: it has the layers %v", c, layers)
			}
		})
	}
}

// TestPulledLayerThatTheRecordLacks: the emptied disk below it is neither started nor complete, with or without a domain.
func TestPulledLayerThatTheRecordLacks(t *testing.T) {
	for _, hasDomain := range []bool{true, false} {
		leaveLayers(t, (*movingGuest).confine, func(g *movingGuest) {
			g.forgetLayers()
			if g.byHand(hypervisor.Host.DestroyDomain); !hasDomain {
				g.byHand(hypervisor.Host.UndefineDomain)
			}
			g.approve()
			time.Sleep(time.Hour)
			if g.runningTotal() > 0 {
				g.checkHasAll("kvm2")
			}
			copies := g.copiesOf(g.only().Address).Copies
			at := slices.IndexFunc(copies, func(c wire.Copy) bool { return g.contentOf(c) == g.want[0] })
			if g.completeCopy(); at < 0 {
				g.t.Fatalf("no copy has the last writes: %+v", copies)
			}
			g.resolve(g.only().Address, copies[at].Name)
			g.apply()
			g.checkHasAll("kvm2")
		})
	}
}

// TestRoundsNameTheWayOutOfALayerThatIsLongMerged: an old archive can bring such a layer back into the record.
func TestRoundsNameTheWayOutOfALayerThatIsLongMerged(t *testing.T) {
	onLeftLayers(t, func(g *movingGuest) {
		for _, l := range g.only().Layers {
			g.must(g.world.OpenDirect("kvm2").CommitLayer(g.t.Context(), g.only().UUID,
				hypervisor.Layer{Base: l.Base, Top: l.Top}, nil))
		}
		g.write()
		time.Sleep(time.Hour)
		err := g.c.RunDueRounds(g.t.Context(), func(spec.Address, planner.RoundStatus) {})
		if err == nil || !strings.Contains(err.Error(), "novaplan resolve") {
			g.t.Errorf("the round ends with %v", err)
		}
		copies := g.copiesOf(g.only().Address).Copies
		g.resolve(g.only().Address, copies[slices.IndexFunc(copies, func(c wire.Copy) bool { return c.Domain == "running" })].Name)
		g.checkHasAll("kvm2")
		g.checkReplicasFollow()
	})
}

func TestLayersAreMergedWhenTheirReplicaIsGivenUp(t *testing.T) {
	onLeftLayers(t, func(g *movingGuest) {
		g.spec.Instances[0].Replica = nil
		g.apply()
		g.checkHasAll("kvm2")
		for _, d := range g.world.Truth().Disks {
			if d.Writer != "" && d.Marks != "" || len(g.only().Layers) > 0 {
				g.t.Fatalf("%s has the marks %q, and the guest the layers %v", d.Path, d.Marks, g.only().Layers)
			}
		}
	})
}

func TestTakeoverOfAStuckMoveKeepsItsLayers(t *testing.T) {
	whileMoving(t, "migrate", func(g *movingGuest) {
		g.world.Inject(sim.Fault{Kind: sim.Delay, Method: "Migrate", After: time.Second})
		time.AfterFunc(time.Millisecond, func() { g.world.Inject(sim.Fault{Kind: sim.Drop, Method: "GetDomain"}) })
	}, func(g *movingGuest) {
		ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"})(g.fleet)
		g.apply()
		if g.only().Phase != state.Frozen {
			g.t.Fatal(g.dump())
		}
		g.world.ClearFaults("")
		g.must(g.c.Takeover(g.t.Context(), nil, nil, "test"))
		if in := g.only(); in.Host != "host.kvm2" || len(in.Layers) != 2 || g.rec.State().OpenOperations() > 0 {
			g.t.Fatalf("it is on %s with the layers %v\n%s", in.Host, in.Layers, g.dump())
		}
		g.write()
		if g.do(askVM(plan.AskReboot)); len(g.only().Layers) > 0 {
			g.t.Errorf("its layers aren't merged\n%s", g.dump())
		}
		g.checkHasAll("kvm2")
	})
}

// A round would merge the layer between resolve's look at the hosts and its decision.
func TestResolveExcludesRounds(t *testing.T) {
	onLeftLayers(t, func(g *movingGuest) {
		all, name := g.copiesOf(g.only().Address), g.completeCopy()
		g.world.Inject(sim.Fault{Kind: sim.Delay, Method: "StatFiles", After: 5 * time.Second, Times: 1})
		ctx, cancel := context.WithCancel(g.t.Context())
		defer cancel()
		time.Sleep(time.Hour) // A round is due.
		time.AfterFunc(time.Second, func() { _ = g.c.RunReplicas(ctx) })
		_, err := g.keep(all, name)
		g.must(err)
		time.Sleep(10 * time.Minute)
		g.checkHasAll("kvm2")
		g.checkPlanEmpty()
	})
}
