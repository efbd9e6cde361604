package reconcile_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

const compareInterval = 4 * time.Hour

// withComparedReplica is withReplica for a replica that is compared in each compareInterval.
func withComparedReplica(t *testing.T, test func(*roundFleet)) {
	withReplica(t, quickHosts, func(r *roundFleet) {
		r.spec.Instances[0].Replica.CompareInterval = compareInterval
		r.apply()
		test(r)
	})
}

func TestBusyGuestIsComparedInTurnWithoutFalseAlarms(t *testing.T) {
	withComparedReplica(t, func(r *roundFleet) {
		bases, events, copied := r.bases(), len(r.replicaEvents()), r.replica().Copy.ComparedAt()
		r.onCall(func(string) { r.write() })
		r.takeCalls()
		time.Sleep(compareInterval - 2*roundInterval)
		if n := r.takeCalls()["CopyRange"]; n > 0 || copied.IsZero() {
			t.Errorf("a replica that was copied at %s has %d ranges compared before its time", copied, n)
		}
		time.Sleep(4 * roundInterval)
		if n := r.takeCalls()["CopyRange"]; n == 0 || r.replica().Copy.ComparedAt() != copied {
			t.Errorf("the first rounds compare %d ranges, and leave %+v", n, r.replica().Copy)
		}
		time.Sleep(compareInterval / 2)
		r.onCall(nil)
		r.awaitRound(oneRound)
		if at := r.replica().Copy.ComparedAt(); at.Sub(copied) < compareInterval {
			t.Errorf("it was compared %s after its copy: %+v", at.Sub(copied), r.replica().Copy)
		}
		if r.wantBases(bases); len(r.replicaEvents()) > events {
			t.Errorf("the history has %q", r.replicaEvents())
		}
		r.checkConverged()
	})
}

//tier:race all
func TestComparisonFindsDecayInEachPartOfAReplica(t *testing.T) {
	tier.Of(t, tier.CI)
	for _, value := range []uint32{800, 803, 807} { // Their blocks are the first, one in the middle, and the last.
		for _, power := range []spec.Power{spec.Running, spec.Stopped} {
			t.Run(fmt.Sprint(value, " ", power), func(t *testing.T) {
				withComparedReplica(t, func(r *roundFleet) {
					r.setPower(power)
					r.apply()
					bases := r.bases()
					r.must(r.world.DecayFiles(r.partner(), bases[0], value))
					time.Sleep(2 * compareInterval)
					r.awaitRound(oneRound)
					if now := r.bases(); now[0] == bases[0] || now[1] != bases[1] {
						t.Errorf("the bases were %q, and are %q", bases, now)
					}
					time.Sleep(2 * spec.DefaultTrashRetention)
					r.must(r.c.Housekeeping(r.t.Context()))
					if r.expectHeld("trash delete"); !r.hasEventWith("differs from the guest's disk") || !r.trashNames(bases[0]) {
						t.Errorf("the history or the trash lacks the old base: %q", r.replicaEvents())
					}
					_, err := r.purge("default")
					r.must(err)
					r.expectHeld()
				})
			})
		}
	}
}

func TestFailingComparisonLeavesTheReplicaFresh(t *testing.T) {
	for _, method := range []string{"CopyRange", "SumRange"} {
		t.Run(method, func(t *testing.T) {
			withComparedReplica(t, func(r *roundFleet) {
				bases, copied := r.bases(), r.replica().Copy.ComparedAt()
				mend := r.world.Inject(sim.Fault{Kind: sim.Fail, Method: method})
				for time.Since(copied) < 2*compareInterval {
					r.write()
					time.Sleep(oneRound)
					if age := time.Since(r.replica().Copy.At); age > oneRound || r.status().Error != "" {
						t.Fatalf("the replica is %s old: %+v", age, r.status())
					}
				}
				if r.status().CompareError == "" || r.replica().Copy.ComparedAt() != copied {
					t.Errorf("the status is %+v, and the copy %+v", r.status(), r.replica().Copy)
				}
				mend()
				time.Sleep(compareInterval)
				r.awaitRound(oneRound)
				if r.wantBases(bases); r.replica().Copy.ComparedAt() == copied {
					t.Error("it isn't compared once that works again")
				}
				r.checkConverged()
			})
		})
	}
}

// Each trial disturbs a round that compares after another of its calls, while the guest writes.
func TestComparisonSurvivesADisturbanceAtEveryCall(t *testing.T) {
	tier.Of(t, tier.All)
	for _, kind := range []string{"crash", "lost", "late"} {
		for n, reached := 1, true; reached && !t.Failed(); n++ {
			withReplica(t, quickHosts, func(r *roundFleet) {
				r.lateCreates = true
				r.spec.Instances[0].Replica.CompareInterval = roundInterval
				r.apply()
				r.awaitRound(oneRound)
				reached = r.disturbCall(n, kind)
			})
		}
	}
}

// disturbCall reports whether the next round has an n-th call.
func (r *roundFleet) disturbCall(n int, kind string) bool {
	bases, term, calls := r.bases(), r.rec.Term(), 0
	r.onCall(func(string) {
		r.write()
		r.mu.Lock()
		calls++
		isDue := calls == n
		r.mu.Unlock()
		switch {
		case !isDue:
		case kind == "crash":
			r.rec.Depose()
			r.cancelRounds()
		case kind == "lost":
			r.world.Inject(sim.Fault{Kind: sim.Lose, Times: 1})
		default:
			r.world.Inject(sim.Fault{Kind: sim.Late, After: roundInterval + 2*time.Minute, Times: 1})
		}
	})
	time.Sleep(roundInterval)
	synctest.Wait()
	reached := calls >= n
	r.onCall(func(string) { r.write() })
	if r.rec.Term() != term {
		r.crash()
		r.startController()
		r.startRounds()
	}
	time.Sleep(2 * time.Hour)
	r.onCall(nil)
	r.awaitRound(oneRound)
	if r.wantBases(bases); time.Since(r.replica().Copy.ComparedAt()) > time.Hour {
		r.t.Errorf("%s at call %d: the replica isn't compared any more: %+v", kind, n, r.replica().Copy)
	}
	r.checkConverged()
	return reached
}

func TestMoveGivesNoGuestTheDecayOfItsReplica(t *testing.T) {
	for _, s := range movingOntoReplicas {
		t.Run(s.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 3, false)
				f.startController()
				defer func() { f.kill() }()
				s.setup(f)
				f.apply()
				f.nextRound()
				from, want := f.only().Host, f.readAll()
				host, base := f.replicaBase(0)
				f.must(f.world.DecayFiles(host, base, 807))
				s.change(f)
				f.apply()
				if got := f.readAll(); !slices.Equal(got, want) || f.only().Host == from {
					t.Errorf("it sees %v on %s, and saw %v\n%s", got, f.only().Host, want, f.dump())
				}
				f.checkReplicasFollow()
			})
		})
	}
}

func TestMoveWithAHostThatFailsToCompare(t *testing.T) {
	for _, c := range []struct {
		err   error
		moves bool
	}{{hypervisor.ErrUnsupported, true}, {hypervisor.ErrRefused, false}} {
		inFailoverFleet(t, replicatedOnFirst, func(f *fleet, _, newest []sim.Data) {
			f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "SumRange", Err: c.err})
			f.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"})
			if f.checkSees("after the move", newest); (f.only().Host == "host.kvm2") != c.moves {
				t.Errorf("with %v it is on %s", c.err, f.only().Host)
			}
			if !c.moves {
				f.wantLastFailure(state.Migrate, "-no-compare")
			}
		})
	}
}

var failOver = plan.Ask{Action: plan.AskRestore, Instance: "instance.vm", Replica: true}

func backedUpAndReplicated(f *fleet) {
	managedOnFirst(f)
	f.do(backUp)
	f.replicateWrites()
}

func TestFlawedReplicaWaitsForAPerson(t *testing.T) {
	touch := func(f *fleet) { f.must(f.world.TouchFiles(f.replicaBase(0))) }
	for name, c := range map[string]struct {
		flaw  func(*fleet)
		doubt string
		want  func(saved []sim.Data) []sim.Data
	}{
		"another mtime": {touch, "in doubt", slices.Clone[[]sim.Data]},
		"another mtime, which a round has seen": {func(f *fleet) {
			touch(f)
			f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "BackUpDisks", Times: 1})
			time.Sleep(2 * time.Minute)
			if f.c.RunDueRounds(f.t.Context(), func(spec.Address, planner.RoundStatus) {}) == nil {
				f.t.Fatal("the full copy has succeeded")
			}
		}, "in doubt", slices.Clone[[]sim.Data]},
		"a new volume": {func(f *fleet) { f.volumes(1024, 0, 0); f.apply() }, "lacks volume.data[1]",
			func(saved []sim.Data) []sim.Data { return append(saved, sim.Data{}) }},
		"a new root disk": {func(f *fleet) { f.do(plan.Ask{Action: plan.AskRebuild, Instance: "instance.vm"}) },
			"lacks its root disk", func(saved []sim.Data) []sim.Data { return []sim.Data{{}, saved[1]} }},
		"a deleted file": {func(f *fleet) { f.must(f.world.DeleteFiles(f.replicaBase(1))) }, "lacks volume.data[0]",
			func(saved []sim.Data) []sim.Data { return []sim.Data{saved[0], {}} }},
	} {
		for _, loss := range []spec.HostLoss{spec.LossRestore, spec.LossRebuild} {
			t.Run(fmt.Sprint(name, "/", loss), func(t *testing.T) {
				inFailoverFleet(t, backedUpAndReplicated, func(f *fleet, saved, _ []sim.Data) {
					c.flaw(f)
					f.spec.Instances[0].OnHostLoss = loss
					f.killHost(1)
					if f.apply(); loss == spec.LossRebuild && !strings.Contains(fmt.Sprint(f.plan().Warnings), c.doubt) {
						f.do(failOver) // Only an attempt finds out.
					}
					f.apply()
					if warnings := fmt.Sprint(f.plan().Warnings); f.only().Host != "host.kvm1" ||
						!strings.Contains(warnings, c.doubt) || !strings.Contains(warnings, "restore -replica") {
						t.Fatalf("it is on %s, and the plan says %s", f.only().Host, warnings)
					}
					f.do(failOver)
					f.checkSees("after the failover", c.want(saved))
					if b := f.rec.State().BackupsOf(f.only().UUID)[0]; b.Pinned != strings.Contains(c.doubt, "lacks") {
						t.Errorf("its backup is pinned: %v", b.Pinned)
					}
					f.reviveFirst()
					f.apply()
					f.checkReplicasFollow()
				})
			})
		}
	}
}

func TestReplicaGetsItsImageBack(t *testing.T) {
	movedOnce := func(f *fleet) {
		replicatedOnFirst(f)
		f.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"})
		f.nextRound()
	}
	for name, use := range map[string]func(*fleet){
		"in a round":    (*fleet).nextRound,
		"in a failover": func(f *fleet) { f.killHost(2); f.apply() },
		"in a move":     func(f *fleet) { f.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm"}) },
	} {
		t.Run(name, func(t *testing.T) {
			inFailoverFleet(t, movedOnce, func(f *fleet, _, newest []sim.Data) {
				_, base := f.replicaBase(0)
				pool := hypervisor.Pool{Path: f.only().Pool.Dir()}
				v, err := f.world.OpenDirect("kvm1").GetVolume(f.t.Context(), pool, strings.TrimPrefix(base, pool.Path+"/"))
				f.must(err)
				f.must(f.world.DeleteFiles("kvm1", v.BackingPath))
				use(f)
				files, err := f.world.OpenDirect("kvm1").StatFiles(f.t.Context(), []string{base, v.BackingPath})
				if len(files) != 2 || f.trashNames(base) || (f.only().Host == "host.kvm1") == (name == "in a round") {
					t.Errorf("the guest is on %s, and kvm1 has %v: %v\n%s", f.only().Host, files, err, f.dump())
				}
				f.checkSees("at the end", newest)
			})
		})
	}
}

func TestProtectedGuestFailsOverAndIsNeverBlanked(t *testing.T) {
	for name, protect := range map[string]func(*fleet){
		"prevent_destroy": func(f *fleet) { f.spec.Instances[0].Lifecycle.PreventDestroy = true },
		"locked":          func(f *fleet) { f.spec.Instances[0].Locked = "production" },
		"its volume":      func(f *fleet) { f.spec.Volumes[0].Lifecycle.PreventDestroy = true },
	} {
		t.Run(name, func(t *testing.T) {
			inFailoverFleet(t, backedUpAndReplicated, func(f *fleet, saved, _ []sim.Data) {
				protect(f)
				if warnings := f.plan().Warnings; len(warnings) > 0 {
					t.Errorf("the plan warns %v", warnings)
				}
				f.apply()
				f.killHost(1)
				f.apply()
				f.checkSees("after the failover", saved)
				f.checkAdvisesNoRefusedRevert()
			})
			for _, loss := range []spec.HostLoss{spec.LossRestore, spec.LossRebuild} {
				if name != "its volume" || loss == spec.LossRestore {
					keepsDown(t, protect, loss)
				}
			}
		})
	}
}

// checkAdvisesNoRefusedRevert requires that neither an event nor the attention offers to revert a protected guest.
func (f *fleet) checkAdvisesNoRefusedRevert() {
	f.t.Helper()
	st := f.rec.State()
	var texts []string
	for e := range st.EventsAfter(0) {
		texts = append(texts, e.Message)
	}
	for _, item := range attention.Find(attention.Input{State: st, Now: time.Now()}).Items {
		texts = append(texts, item.Remedy)
	}
	if text := strings.Join(texts, "\n"); strings.Contains(text, "novaplan revert") {
		f.t.Errorf("it advises a revert:\n%s", text)
	}
}

// keepsDown checks that a protected guest without a replica waits for its host, and that plans say so beforehand.
func keepsDown(t *testing.T, protect func(*fleet), loss spec.HostLoss) {
	inFailoverFleet(t, managedOnFirst, func(f *fleet, _, _ []sim.Data) {
		f.do(backUp)
		if loss == spec.LossRebuild {
			f.volumes(0)
			f.apply()
		}
		protect(f)
		f.spec.Instances[0].OnHostLoss = loss
		if p := f.plan(); len(p.Errors) > 0 || len(p.Warnings) != 1 || p.Warnings[0].Code != plan.CodeStaysDown {
			t.Errorf("with %s the plan has %v and %v", loss, p.Errors, p.Warnings)
		}
		f.apply()
		f.killHost(1)
		if f.apply(); f.only().Host != "host.kvm1" {
			t.Errorf("with %s it has come back without its data", loss)
		}
	})
}

func TestRoundFreezesNothingUnasked(t *testing.T) {
	withReplica(t, sim.Options{Latency: time.Millisecond, Freeze: 20 * time.Second}, func(r *roundFleet) {
		r.spec.Instances[0].Replica.Quiesce = false
		r.apply()
		r.write()
		for began := time.Now(); time.Since(began) < oneRound; time.Sleep(5 * time.Second) {
			if r.isAnyQuiesced() {
				t.Fatal("the guest is frozen")
			}
		}
		r.awaitRound(oneRound)
	})
}

func TestQuiesceWithoutAnAgentWarnsOnce(t *testing.T) {
	withReplica(t, sim.Options{Latency: time.Millisecond}, func(r *roundFleet) {
		r.spec.Instances[0].Replica.Quiesce = true
		r.apply()
		for range 2 {
			r.write()
			r.awaitRound(oneRound)
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		if len(r.warnings) != 1 || !strings.Contains(r.warnings[0], "no agent") {
			t.Errorf("the log has %q", r.warnings)
		}
	})
}

// A copier outlives a crash of libvirt, and keeps the disks of its stopped guest locked until EndCopy.
func TestLeftCopierIsEnded(t *testing.T) {
	t.Run("before the next round", func(t *testing.T) {
		withReplica(t, quickHosts, func(r *roundFleet) {
			r.setPower(spec.Stopped)
			r.apply()
			r.awaitRound(oneRound)
			r.crash()
			var calls []string
			r.onCall(func(name string) { calls = append(calls, name) })
			r.startController()
			r.startRounds()
			r.awaitRound(oneRound)
			if ended := slices.Index(calls, "EndCopy"); ended < 0 || ended > slices.Index(calls, "MeasureChanges") {
				t.Errorf("the first round of a new leader makes the calls %q", calls)
			}
		})
	})
	t.Run("for a start", func(t *testing.T) {
		inFailoverFleet(t, managedOnFirst, func(f *fleet, _, newest []sim.Data) {
			f.setPower(spec.Stopped)
			f.apply()
			f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "StartDomain", Err: hypervisor.ErrLocked, Times: 1})
			f.setPower(spec.Running)
			f.apply()
			f.checkSees("after the start", newest)
		})
	})
}
