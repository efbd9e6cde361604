package reconcile_test

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

func migrateCold(f *fleet) {
	f.asks = []plan.Ask{{Action: plan.AskMigrate, Instance: f.only().Address, Cold: true}}
}

// movingOntoReplicas are the scenarios in which a guest leaves kvm1 for its replica on kvm2, or comes back.
var movingOntoReplicas = []scenario{
	{"live onto a replica", false, withReplicaToMoveOnto, drainFirst, 1},
	{"live back onto a replica", false, func(f *fleet) { withReplicaToMoveOnto(f); drainFirst(f) }, goHome, 1},
	{"live onto a replica, adopted", false, adoptedWithReplica, drainFirst, 1},
	{"cold onto a replica", false, func(f *fleet) { f.tpm(); withReplicaToMoveOnto(f) }, migrateCold, 1},
	{"cold onto a replica, adopted", false, adoptedWithReplica, migrateCold, 1},
	{"cold back onto a replica, adopted", false, func(f *fleet) { adoptedWithReplica(f); migrateCold(f); f.apply() },
		migrateCold, 1},
	{"cold onto a replica, stopped", false, func(f *fleet) { withReplicaToMoveOnto(f); f.setPower(spec.Stopped) },
		drainFirst, 0},
}

// withReplicaToMoveOnto sets up a guest with a root disk on an image, a volume, swap and a config drive.
func withReplicaToMoveOnto(f *fleet) {
	f.spec.Flavors[0].Swap = 512
	f.wantInstances(1)
	f.volumes(1024, 0)
	f.applyOnFirst()
	f.replicateOnSecond()
}

func adoptedWithReplica(f *fleet) {
	f.wantAdopted(strangerWithOneDisk())
	f.apply()
	f.replicateOnSecond()
}

// replicateOnSecond gives the only guest a complete replica on kvm2, which then falls behind.
func (f *fleet) replicateOnSecond() {
	f.world.UseExactMarks()
	f.spec.Instances[0].Replica = &spec.Replica{Interval: time.Minute}
	f.setMode(3, spec.ModeDrain)
	f.apply()
	f.writeAll(1)
	f.checkReplicasFollow()
	f.writeAll(2)
}

func goHome(f *fleet) {
	f.setMode(1, spec.ModeActive)
	f.setMode(2, spec.ModeDrain)
}

//tier:race all
func TestKillAtEachStepOfAMoveOntoAReplica(t *testing.T) {
	tier.Of(t, tier.CI)
	for _, s := range movingOntoReplicas {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			var want []sim.Data
			change := s.change
			s.change = func(f *fleet) { want = f.readAll(); change(f) }
			killAtEach(t, s, func(f *fleet) {
				if !f.lastOperation(state.Migrate).OntoReplica {
					f.t.Errorf("it was copied whole")
				}
				if got := f.readAll(); !slices.Equal(got, want) {
					f.t.Errorf("after the move it sees %v, want %v", got, want)
				}
				f.checkReplicasFollow()
				f.checkConverged()
			})
		})
	}
}

// movingGuest is a fleet whose guest writes before each step of its migrations.
type movingGuest struct {
	*fleet
	want []sim.Data // what the guest holds
}

// whileMoving runs a test on a guest with a replica. before is called once, ahead of a step of its migration.
func whileMoving(t *testing.T, step string, before, test func(*movingGuest)) {
	synctest.Test(t, func(t *testing.T) {
		g := &movingGuest{fleet: newFleet(t, 3, false)}
		var once sync.Once
		g.opts.Times.Patience = time.Second
		g.opts.Trace = func(op state.Operation, at string, when operation.TracePoint) {
			if op.MovesOntoReplica() && when == operation.Before {
				if g.write(); at == step {
					once.Do(func() { before(g) })
				}
			}
		}
		g.startController()
		defer g.kill()
		withReplicaToMoveOnto(g.fleet)
		test(g)
	})
}

func (g *movingGuest) domain() (d sim.DomainTruth) {
	for _, one := range g.world.Truth().Domains {
		if g.world.HostTruth(one.Host).Condition == sim.Up && (d.Host == "" || one.Power == hypervisor.PowerRunning) {
			d = one
		}
	}
	return d
}

// write has the guest write another block of each disk, if it runs.
func (g *movingGuest) write() {
	d := g.domain()
	if d.Power != hypervisor.PowerRunning {
		return
	}
	value := uint32(g.world.Calls())
	g.want = nil
	for n := range d.Sees {
		data, err := g.world.WriteDisk(d.Host, d.UUID, n, value)
		g.must(err)
		g.want = append(g.want, data)
	}
}

// checkHasAll fails unless the guest runs on a host with all that it has written.
func (g *movingGuest) checkHasAll(host string) {
	g.t.Helper()
	d := g.domain()
	var got []sim.Data
	for _, disk := range d.Sees {
		got = append(got, disk.Data)
	}
	if d.Host != host || d.Power != hypervisor.PowerRunning || !slices.Equal(got, g.want) {
		g.t.Fatalf("it is %s on %s with %v, want %s and %v\n%s", d.Power, d.Host, got, host, g.want, g.dump())
	}
}

func (g *movingGuest) dataPaths() (all []string) {
	for _, d := range g.only().ReplicatedDisks() {
		all = append(all, d.Path)
	}
	return all
}

func (g *movingGuest) byHand(call domainCall) {
	d := g.domain()
	g.must(call(g.world.OpenDirect(d.Host), g.t.Context(), d.UUID))
}

// A full copy would make a new file, so a guest that comes back to its first files was never copied whole.
func TestMovesOntoAReplicaSendOnlyTheDifference(t *testing.T) {
	for name, move := range map[string]func(*fleet){
		"live": ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"}), "cold": migrateCold,
	} {
		t.Run(name, func(t *testing.T) {
			whileMoving(t, "", nil, func(g *movingGuest) {
				first := g.dataPaths()
				for _, host := range []string{"kvm2", "kvm1", "kvm2", "kvm1"} {
					move(g.fleet)
					g.apply()
					g.checkHasAll(host)
					g.checkConverged()
					g.checkMarksAreKnown()
					for _, d := range g.world.Truth().Disks {
						if strings.HasSuffix(d.Path, ".label") && d.Host != host {
							t.Errorf("the replica on %s has the label %s", d.Host, d.Path)
						}
					}
				}
				g.checkReplicasFollow()
				if now := g.dataPaths(); !slices.Equal(now, first) || g.rec.State().Trash.Len() > 0 {
					t.Errorf("it has %v, and had %v\n%s", now, first, g.dump())
				}
			})
		})
	}
}

func TestLayersOutlastFaults(t *testing.T) {
	fault := func(kind sim.FaultKind, host, method string, after time.Duration) func(*movingGuest) {
		return func(g *movingGuest) {
			g.world.Inject(sim.Fault{Kind: kind, Host: host, Method: method, After: after, Times: 1})
		}
	}
	deleteBase := func(g *movingGuest) { g.must(g.world.DeleteFiles("kvm2", "/srv/vms/*-root-*")) }
	for _, c := range []struct {
		name, step string
		before     func(*movingGuest)
	}{
		{"AddLayers is a little late", "layer", fault(sim.Late, "kvm1", "AddLayers", 100*time.Millisecond)},
		{"AddLayers is late", "layer", fault(sim.Late, "kvm1", "AddLayers", time.Minute)},
		{"the answer to AddLayers is lost", "layer", fault(sim.Lose, "kvm1", "AddLayers", 0)},
		{"CommitLayer is late", "merge", fault(sim.Late, "kvm2", "CommitLayer", time.Minute)},
		{"CommitLayer breaks off", "merge", fault(sim.Break, "kvm2", "CommitLayer", 0)},
		{"Migrate is late", "migrate", fault(sim.Late, "kvm1", "Migrate", time.Minute)},
		{"Migrate and the undo break off", "migrate", func(g *movingGuest) {
			fault(sim.Break, "kvm1", "Migrate", 0)(g)
			fault(sim.Break, "kvm1", "CommitLayer", 0)(g)
		}},
		{"the destination's pool is full", "merge", func(g *movingGuest) { g.world.SetPoolFull("kvm2", "/srv/vms", true) }},
		{"the domain is removed", "settle", func(g *movingGuest) { g.loseDomains() }},
		{"the domain is removed after the move", "merge", func(g *movingGuest) { g.loseDomains() }},
		{"a base is deleted", "catch-up", deleteBase},
		{"a base is deleted late", "prepare", deleteBase},
	} {
		t.Run(c.name, func(t *testing.T) {
			whileMoving(t, c.step, c.before, func(g *movingGuest) {
				drainFirst(g.fleet)
				g.apply()
				g.world.SetPoolFull("kvm2", "/srv/vms", false)
				time.Sleep(time.Hour)
				g.write()
				g.apply()
				g.apply()
				g.checkHasAll("kvm2")
				g.checkReplicasFollow()
				g.checkHasAll("kvm2")
				g.checkPlanEmpty()
			})
		})
	}
}

func TestFailedMoveCostsTheReplicaNoFullCopy(t *testing.T) {
	whileMoving(t, "migrate", func(g *movingGuest) {
		g.world.Inject(sim.Fault{Kind: sim.Break, Method: "Migrate", Times: 1})
	}, func(g *movingGuest) {
		files := func() []state.ReplicaFile { return g.rec.State().ReplicaOf(g.only()).Copy.Files() }
		before := files()
		drainFirst(g.fleet)
		g.apply()
		g.write()
		g.checkReplicasFollow()
		g.checkHasAll("kvm1")
		if !slices.Equal(files(), before) {
			t.Errorf("the replica has %v, and had %v", files(), before)
		}
		g.checkMarksAreKnown()
	})
}

func TestColdMoveThatBeginsAgainLeavesNoMarkForGood(t *testing.T) {
	whileMoving(t, "copy", func(g *movingGuest) {
		g.world.Inject(sim.Fault{Kind: sim.Lose, Method: "MarkFile", Times: 1})
	}, func(g *movingGuest) {
		migrateCold(g.fleet)
		g.apply()
		g.write()
		g.checkReplicasFollow()
		g.checkHasAll("kvm2")
		g.checkMarksAreKnown()
	})
}

// checkMarksAreKnown fails if a disk of the guest has a mark of a round that no later round would drop.
func (g *movingGuest) checkMarksAreKnown() {
	g.t.Helper()
	r := g.rec.State().ReplicaOf(g.only())
	for _, d := range g.world.Truth().Disks {
		for mark := range strings.FieldsSeq(d.Marks) {
			if d.Writer != "" && !slices.Contains(r.LiveMarks(), mark) && !slices.Contains(r.SpentMarks, mark) {
				g.t.Errorf("the record has forgotten the mark %s of %s", mark, d.Path)
			}
		}
	}
}

// A late definition takes the guest off its layers. Only an operator may decide to go on without their writes.
func TestGuestThatHasLostItsLayersIsFrozen(t *testing.T) {
	var layers []state.Layer
	whileMoving(t, "settle", func(g *movingGuest) {
		layers = g.only().Layers
		g.takeOffLayers(layers)
	}, func(g *movingGuest) {
		drainFirst(g.fleet)
		g.apply()
		if in := g.only(); in.Phase != state.Frozen || len(layers) != 2 {
			t.Fatalf("it is %s with the layers %v", in.Phase, layers)
		}
		g.resolve(g.only().Address, "")
		for _, l := range layers {
			if !g.rec.State().HasInTrash("host.kvm1", g.only().Pool, l.Top) {
				t.Errorf("%s is not in the trash\n%s", l.Top, g.dump())
			}
		}
		g.apply()
		g.apply()
		g.checkReplicasFollow()
		g.checkPlanEmpty()
	})
}

func TestGuestThatCrashesInTheFirstRoundOfItsMoveIsNotHeld(t *testing.T) {
	whileMoving(t, "catch-up", func(g *movingGuest) {
		g.world.Inject(sim.Fault{Kind: sim.Delay, Method: "MergeLayer", After: 10 * time.Minute, Times: 1})
		time.AfterFunc(time.Minute, func() { g.byHand(hypervisor.Host.DestroyDomain) })
	}, func(g *movingGuest) {
		began := time.Now()
		drainFirst(g.fleet)
		g.apply()
		g.checkFailedWith(state.Migrate, "is no longer running")
		if took := time.Since(began); took > 90*time.Second {
			t.Errorf("the migration has ended after %s", took)
		}
	})
}

// The guest starts with what it had when it got its layers if its source dies, and as it has left if its destination
// does. A revert brings back the rest.
func TestFailoverInTheMiddleOfAMove(t *testing.T) {
	for _, c := range []struct {
		name, holdsAt, diesAt string
		dies                  int
		survivor              string
	}{
		{"source", "settle", "migrate", 1, "kvm2"},
		{"destination", "migrate", "merge", 2, "kvm1"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var held, last []sim.Data
			whileMoving(t, "", nil, func(g *movingGuest) {
				writes := g.opts.Trace
				g.kill()
				g.opts.Trace = func(op state.Operation, at string, when operation.TracePoint) {
					if writes(op, at, when); !op.MovesOntoReplica() || when != operation.Before {
						return
					}
					if at == c.holdsAt {
						held = g.want
					} else if at == c.diesAt {
						last = g.want
						g.world.SetCondition(g.spec.Hosts[c.dies-1].Name, sim.Down)
					}
				}
				g.startController()
				g.spec.Instances[0].OnHostLoss = spec.LossRestore
				ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"})(g.fleet)
				g.apply()
				g.killHost(c.dies)
				g.apply()
				time.Sleep(time.Hour)
				g.apply()
				if in := g.only(); in.Host.Short() != c.survivor || len(in.Layers) > 0 {
					t.Fatalf("it is on %s with the layers %v\n%s", in.Host, in.Layers, g.dump())
				}
				const swap = 1
				held[swap], g.want = sim.Data{}, held
				g.checkHasAll(c.survivor)
				g.world.SetCondition(g.spec.Hosts[c.dies-1].Name, sim.Up)
				g.setMode(c.dies, spec.ModeActive)
				g.apply()
				g.do(revertLatest)
				last[swap], g.want = sim.Data{}, last
				g.checkHasAll(c.survivor)
				g.passDays(2)
				if g.rec.State().Trash.Len() > 0 {
					t.Errorf("the trash stays\n%s", g.dump())
				}
			})
		})
	}
}

func TestBasesOnWhichTheGuestHasRunAreNoReplica(t *testing.T) {
	whileMoving(t, "trial", func(g *movingGuest) {
		uuid, there := g.only().UUID, g.world.OpenDirect("kvm2")
		g.must(there.StartDomain(g.t.Context(), uuid))
		_, err := g.world.WriteDisk("kvm2", uuid, 0, 4242)
		g.must(err)
		g.must(there.DestroyDomain(g.t.Context(), uuid))
		g.must(g.world.OpenDirect("kvm1").StartDomain(g.t.Context(), uuid))
	}, func(g *movingGuest) {
		migrateCold(g.fleet)
		g.apply()
		g.checkHasAll("kvm1")
		if c, _ := g.rec.State().UsableReplica(g.only()); c != nil {
			t.Errorf("the replica is still %+v", c)
		}
		g.checkReplicasFollow()
	})
}
