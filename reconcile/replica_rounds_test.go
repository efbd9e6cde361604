package reconcile_test

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

const oneRound = roundInterval + time.Minute

// quickHosts take a little time for each call, so that the instants of a round differ.
var quickHosts = sim.Options{Latency: time.Millisecond}

// withReplica runs a test once the first guest's replica has its first copy.
func withReplica(t *testing.T, opts sim.Options, test func(*roundFleet)) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoundFleet(t, 2, 1, opts)
		r.begin()
		defer r.end()
		r.awaitRound(oneRound)
		test(r)
	})
}

func TestRoundsKeepAllDisksAtOneInstant(t *testing.T) {
	withReplica(t, quickHosts, func(r *roundFleet) {
		bases, events := r.bases(), r.rec.State().LastEvent
		r.onCall(func(name string) {
			r.checkOneInstant("after " + name)
			r.write()
		})
		r.write()
		r.takeCalls()
		time.Sleep(4 * roundInterval)
		r.onCall(nil)
		calls := r.takeCalls()
		r.awaitRound(oneRound)
		r.wantBases(bases)
		if calls["MergeLayer"] < 6 || calls["SendVolume"]+calls["SelectVolumes"]+calls["MeasureCopy"] > 0 ||
			calls["EnsurePool"] > calls["BackUpDisks"] {
			t.Errorf("small rounds make the calls %v", calls)
		}
		if r.rec.State().LastEvent != events || r.mostRoundMarks() > 2 {
			t.Errorf("rounds leave %d events and %d marks", r.rec.State().LastEvent-events, r.mostRoundMarks())
		}
		r.checkConverged()
	})
}

func TestRoundsSendOnlyDisksThatHaveChanged(t *testing.T) {
	withReplica(t, quickHosts, func(r *roundFleet) {
		r.takeCalls()
		r.awaitRound(oneRound)
		if calls := r.takeCalls(); calls["BackUpDisks"]+calls["CreateVolume"] > 0 {
			t.Errorf("the round of an idle guest makes the calls %v", calls)
		}
		_, err := r.world.WriteDisk(r.hostName(r.only().Host), r.only().UUID, 1, 999)
		r.must(err)
		r.awaitRound(oneRound)
		if calls := r.takeCalls(); calls["MergeLayer"] != 1 {
			t.Errorf("the round for one of two disks makes the calls %v", calls)
		}
	})
}

func TestReplicaOfAStoppedGuestNeitherAgesNorNeedsCopiers(t *testing.T) {
	withReplica(t, quickHosts, func(r *roundFleet) {
		r.write()
		r.setPower(spec.Stopped)
		r.apply()
		r.awaitRound(oneRound)
		r.awaitRound(oneRound)
		r.takeCalls()
		time.Sleep(time.Hour)
		if calls := r.takeCalls(); calls["MeasureChanges"]+calls["BackUpDisks"]+calls["DropMarks"] > 0 {
			t.Errorf("the rounds of a stopped guest make the calls %v", calls)
		}
		if age := time.Since(r.replica().Copy.At); age > roundInterval {
			t.Errorf("the replica is %s old", age)
		}
		r.workByHand(r.hostName(r.only().Host), r.only().UUID, 999)
		_, host := r.vm(0)
		_ = r.openHost(host).DestroyDomain(r.t.Context(), r.only().UUID) // It may be off already.
		r.awaitRound(oneRound)
	})
}

// Each trial disturbs a round after another of its calls, while the guest writes.
func TestRoundSurvivesADisturbanceAtEveryCall(t *testing.T) {
	tier.Of(t, tier.Quick, tier.CI)
	stride := 1
	if tier.Samples(t, tier.CI) {
		stride = 9
	}
	inject := func(f sim.Fault) func(*roundFleet) {
		f.Times = 1
		return func(r *roundFleet) { r.world.Inject(f) }
	}
	for name, disturb := range map[string]func(*roundFleet){
		"crash": func(r *roundFleet) { r.rec.Depose(); r.cancelRounds() },
		"lost":  inject(sim.Fault{Kind: sim.Lose}),
		"late":  inject(sim.Fault{Kind: sim.Late, After: roundInterval + 2*time.Minute}),
	} {
		for _, isFirst := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s/first=%t", name, isFirst), func(t *testing.T) {
				n := 1
				for disturbRound(t, n, isFirst, disturb) && !t.Failed() {
					n += stride
				}
				if n < 20 || t.Failed() {
					t.Errorf("the last trial was that of call %d", n)
				}
			})
		}
	}
}

// disturbRound reports whether the round has an n-th call.
func disturbRound(t *testing.T, n int, isFirst bool, disturb func(*roundFleet)) (reached bool) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoundFleet(t, 2, 1, quickHosts)
		r.lateCreates = true
		r.begin()
		defer r.end()
		var bases []string
		if !isFirst {
			r.awaitRound(oneRound)
			bases = r.bases()
			r.write()
		}
		var calls atomic.Int64
		var first atomic.Pointer[time.Time]
		r.onCall(func(name string) {
			r.checkOneInstant("after " + name)
			r.write()
			first.CompareAndSwap(nil, new(time.Now()))
			if time.Since(*first.Load()) < time.Second && calls.Add(1) == int64(n) {
				disturb(r)
			}
		})
		term := r.rec.Term()
		time.Sleep(oneRound)
		if reached = calls.Load() >= int64(n); r.rec.Term() != term {
			r.crash()
			r.startController()
			r.startRounds()
		}
		time.Sleep(2 * roundInterval)
		r.onCall(nil)
		r.awaitRound(oneRound)
		r.write()
		r.awaitRound(oneRound)
		if !isFirst {
			r.wantBases(bases)
		}
		if r.mostRoundMarks() > 2 {
			t.Errorf("a disk has %d marks", r.mostRoundMarks())
		}
		r.checkConverged()
	})
	return reached
}

func TestHalfMergedBaseIsMergedAgain(t *testing.T) {
	withReplica(t, quickHosts, func(r *roundFleet) {
		bases := r.bases()
		for range 4 {
			r.write()
		}
		mend := r.world.Inject(sim.Fault{Kind: sim.Break, Method: "MergeLayer"})
		time.Sleep(2 * oneRound)
		r.checkOneInstant("while merges break off")
		if s := r.status(); s.Error == "" || s.Failures > 6 || r.replica().Copy.Disks[0].Layer == "" {
			t.Errorf("the status is %+v, and the copy %+v", s, r.replica().Copy)
		}
		mend()
		r.write()
		r.awaitRound(20 * time.Minute)
		r.wantBases(bases)
		r.checkConverged()
	})
}

func TestDamageLeadsToAFullCopy(t *testing.T) {
	for want, damage := range map[string]func(*roundFleet){
		"is gone": func(r *roundFleet) { r.must(r.world.DeleteFiles(r.partner(), r.bases()[0])) },
		"another length or mtime": func(r *roundFleet) {
			id, err := r.world.DefineForeign(r.partner(), "trial", r.bases()[0])
			r.must(err)
			r.workByHand(r.partner(), id, 555)
			h := r.world.OpenDirect(r.partner())
			_ = h.DestroyDomain(r.t.Context(), id) // It may be off already.
			r.must(h.UndefineDomain(r.t.Context(), id))
		},
		"bitmap of the changes was lost": func(r *roundFleet) {
			r.world.SetCondition(r.hostName(r.only().Host), sim.Down)
			r.world.SetCondition(r.hostName(r.only().Host), sim.Up)
		},
	} {
		t.Run(want, func(t *testing.T) {
			withReplica(t, quickHosts, func(r *roundFleet) {
				bases := r.bases()
				r.write()
				damage(r)
				r.awaitRound(2 * oneRound)
				r.awaitRound(oneRound)
				if events := r.replicaEvents(); len(events) != 1 || !strings.Contains(events[0], want) {
					t.Errorf("the history says %q", events)
				}
				isOneDisk := !strings.Contains(want, "bitmap")
				if now := r.bases(); now[0] == bases[0] || isOneDisk != (now[1] == bases[1]) {
					t.Errorf("the bases were %q, and are %q", bases, now)
				}
				if isOneDisk && !strings.Contains(strings.Join(r.trashedFiles(), " "), bases[0]) {
					t.Errorf("the trash has only %q", r.trashedFiles())
				}
			})
		})
	}
}

func TestRoundsLeaveOtherDomainsAndDisksAlone(t *testing.T) {
	for want, meddle := range map[string]func(*roundFleet){
		"domain trial on": func(r *roundFleet) {
			_, err := r.world.DefineForeign(r.partner(), "trial", r.bases()[0])
			r.must(err)
		},
		"other disks than recorded": func(r *roundFleet) { r.snapshotByHand(r.only()) },
		"ahead of the record": func(r *roundFleet) {
			h := r.world.OpenDirect(r.hostName(r.only().Host))
			d, err := h.GetDomain(r.t.Context(), r.only().UUID)
			r.must(err)
			ahead := *d.Stamp
			ahead.Generation += 5
			r.must(h.SetStamp(r.t.Context(), d.UUID, ahead))
		},
	} {
		t.Run(want, func(t *testing.T) {
			withReplica(t, quickHosts, func(r *roundFleet) {
				r.write()
				meddle(r)
				r.takeCalls()
				time.Sleep(2 * oneRound)
				if s, calls := r.status(), r.takeCalls(); !strings.Contains(s.Error, want) || calls["MergeLayer"] > 0 {
					t.Errorf("the status is %+v, after the calls %v", s, calls)
				}
				r.checkOneInstant("after the failed rounds")
			})
		})
	}
}

func TestGrownDiskStaysIncremental(t *testing.T) {
	withReplica(t, quickHosts, func(r *roundFleet) {
		bases := r.bases()
		r.volumes(2048, 0)
		r.apply()
		r.awaitRound(oneRound)
		r.wantBases(bases)
		base, err := r.world.OpenDirect(r.partner()).GetVolume(r.t.Context(), hypervisor.Pool{Path: "/srv/vms"},
			strings.TrimPrefix(bases[1], "/srv/vms/"))
		if err != nil || base.Bytes != 2048<<20 || r.replica().Copy.Disks[1].Bytes != base.Bytes {
			t.Errorf("the base has %d bytes (%v), and the record %+v", base.Bytes, err, r.replica().Copy.Disks[1])
		}
	})
}

func TestReplicaThatIsGivenUpLeavesNothing(t *testing.T) {
	withReplica(t, quickHosts, func(r *roundFleet) {
		partner := r.partner()
		r.write()
		r.awaitRound(oneRound)
		r.must(r.c.Housekeeping(r.t.Context()))
		r.checkOneInstant("after housekeeping")
		r.spec.Instances[0].Replica = nil
		r.apply()
		r.passDays(1)
		if files := r.filesOn(partner); len(files) > 0 || r.mostRoundMarks() > 0 || len(r.c.ReplicaRounds()) > 0 {
			t.Errorf("%s has %q, and a disk %d marks", partner, files, r.mostRoundMarks())
		}
		r.checkConverged()
	})
}

func TestFullCopyDropsMarksThatTheRecordHasForgotten(t *testing.T) {
	withReplica(t, quickHosts, func(r *roundFleet) {
		block := r.spec.Instances[0].Replica
		for range 3 {
			mend := r.world.Inject(sim.Fault{Kind: sim.Fail, Method: "DropMarks"})
			r.spec.Instances[0].Replica = nil
			r.apply()
			mend()
			r.spec.Instances[0].Replica = block
			r.apply()
			r.awaitRound(oneRound)
		}
		if marks := r.mostRoundMarks(); marks != 1 {
			t.Errorf("a disk has %d marks", marks)
		}
	})
}

func TestDueRoundsRunWithoutAServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoundFleet(t, 2, 1, sim.Options{GuestWrites: 1 << 30, UploadSpeed: 50 << 20})
		r.startController()
		defer r.kill()
		r.apply()
		runDue := func() (said []string) {
			r.withoutLoop(func() {
				r.must(r.c.RunDueRounds(t.Context(), func(_ spec.Address, s planner.RoundStatus) {
					said = append(said, s.Activity)
				}))
			})
			return said
		}
		for range 2 {
			r.kill()
			r.write()
			time.Sleep(roundInterval)
			if said := runDue(); len(said) == 0 || r.written == 1 && !slices.Contains(said, "reading its disks") {
				t.Errorf("it shows %q", said)
			}
			got := r.replica()
			if got.Next != nil || got.Spent != nil || !slices.Equal(r.readCopy(r.only(), got.Copy), r.readAll()) {
				t.Errorf("the replica is %+v", got)
			}
		}
		r.checkConverged()
	})
}

func TestRoundsOfADay(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	t.Run("40 guests for half an hour", func(t *testing.T) { measureRounds(t, 4, 40, 30*time.Minute) })
	t.Run("200 guests", func(t *testing.T) {
		tier.Of(t, tier.All)
		measureRounds(t, 10, 200, 24*time.Hour)
	})
}

// measureRounds has each guest write in each interval.
func measureRounds(t *testing.T, hosts, guests int, period time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoundFleet(t, hosts, guests, sim.Options{Latency: 10 * time.Millisecond})
		r.begin()
		defer r.end()
		time.Sleep(2 * roundInterval)
		r.mu.Lock()
		r.entries, r.logBytes = 0, 0
		r.mu.Unlock()
		r.takeCalls()
		before, hostCalls, intervals := r.rec.State(), r.world.Calls(), int(period/roundInterval)
		var oldest time.Duration
		for n := range intervals {
			st := r.rec.State()
			for _, in := range st.Instances.All() {
				_, err := r.world.WriteDisk(r.hostName(in.Host), in.UUID, 0, uint32(1000+n))
				r.must(err)
				oldest = max(oldest, time.Since(st.ReplicaOf(in).Copy.At))
			}
			time.Sleep(roundInterval)
		}
		calls, after := r.takeCalls(), r.rec.State()
		r.mu.Lock()
		defer r.mu.Unlock()
		rounds, entries, events := calls["BackUpDisks"], int(after.Index-before.Index), after.LastEvent-before.LastEvent
		hostCalls = r.world.Calls() - hostCalls
		t.Logf("%d rounds, %d entries with %d bytes, %d events, %d calls, oldest replica %s; %v",
			rounds, entries, r.logBytes, events, hostCalls, oldest, calls)
		if rounds < guests*(intervals-1) || entries > 30*intervals || r.logBytes > 1500*rounds || events > 0 ||
			hostCalls > 35*rounds || calls["EnsurePool"] > 2*hosts*intervals || oldest > roundInterval+15*time.Second {
			t.Error("the rounds cost too much, or are late")
		}
	})
}

// slowCopies make the first copy of a guest take most of an hour at each stage.
var slowCopies = sim.Options{Latency: time.Millisecond, GuestWrites: 5 << 30, UploadSpeed: 2 << 20}

// reboot returns how long a hard reboot of the first guest takes.
func (r *roundFleet) reboot() time.Duration {
	r.t.Helper()
	r.do(plan.Ask{Action: plan.AskReboot, Instance: r.only().Address, Hard: true})
	op := r.lastOperation(state.Reboot)
	if op.Phase != state.Done {
		r.t.Fatalf("the reboot is %s: %s", op.Phase, op.Error)
	}
	return op.Ended.Sub(op.Started)
}

// withoutRoomBeside leaves the guests' hosts no room for a second copy of a disk.
func (r *roundFleet) withoutRoomBeside() {
	r.spec.Instances[0].Host = "host.kvm1"
	r.spec.Hosts[0].Capacity.Disk = 12 << 10
}

func TestOperationEndsAReadingAndWaitsForNoPartner(t *testing.T) {
	for name, trouble := range map[string]func(*roundFleet){
		"well":      func(*roundFleet) {},
		"dead":      func(r *roundFleet) { r.world.SetCondition(r.partner(), sim.Down) },
		"hung":      func(r *roundFleet) { r.world.SetCondition(r.partner(), sim.Hung) },
		"hung pool": func(r *roundFleet) { r.world.SetPoolHung(r.partner(), "/srv/vms", true) },
	} {
		for _, activity := range []string{"reading", "sending", "scanning"} {
			t.Run(name+"/"+activity, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					r := newRoundFleet(t, 2, 1, slowCopies)
					if activity == "scanning" {
						r.withoutRoomBeside()
					}
					r.world.Inject(sim.Fault{Kind: sim.Delay, Method: "SendVolume", After: 10 * time.Minute, Times: 1})
					r.begin()
					defer r.end()
					r.awaitActivity(activity)
					began := r.status().Began
					trouble(r)
					if took := r.reboot(); took > time.Second {
						t.Errorf("the reboot takes %s", took)
					}
					synctest.Wait()
					if goesOn := r.status().Began.Equal(began); name == "well" && goesOn != (activity == "sending") {
						t.Errorf("after the reboot, the round is at %+v", r.status())
					}
					time.Sleep(time.Minute)
					r.world.SetCondition(r.partner(), sim.Up)
					r.world.SetPoolHung(r.partner(), "/srv/vms", false)
					_, err := r.c.Observe(t.Context(), nil)
					r.must(err)
					r.write()
					r.lateCreates = true
					r.awaitRound(5 * time.Hour)
					r.checkConverged()
				})
			})
		}
	}
}

func TestFreezeOfADeadLeadersRoundIsEnded(t *testing.T) {
	for name, next := range map[string]func(*roundFleet){
		"by an operation": func(r *roundFleet) {
			r.volumes(2048, 0)
			r.apply()
		},
		"by the next leader": func(r *roundFleet) {
			r.world.SetCondition(r.partner(), sim.Down)
			_, err := r.c.Observe(r.t.Context(), nil)
			r.must(err)
			r.startRounds()
			time.Sleep(time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withReplica(t, sim.Options{Latency: time.Millisecond, Freeze: 20 * time.Second}, func(r *roundFleet) {
				r.write()
				r.timeUntil(oneRound, "the freeze", r.isAnyQuiesced)
				r.crash()
				if !r.isAnyQuiesced() {
					t.Fatal("the crash has thawed the guest")
				}
				r.startController()
				if next(r); r.isAnyQuiesced() {
					t.Error("the guest stays frozen")
				}
			})
		})
	}
}

func TestTroubleOfOneReplicaHoldsUpNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoundFleet(t, 3, 18, quickHosts)
		r.begin()
		defer r.end()
		r.awaitRound(oneRound)
		hung := r.replica().Host
		r.world.SetCondition(r.partner(), sim.Hung)
		others := 0
		for n := range 4 {
			for _, in := range r.rec.State().Instances.All() {
				_, err := r.world.WriteDisk(r.hostName(in.Host), in.UUID, 0, uint32(1000+n))
				r.must(err)
			}
			time.Sleep(roundInterval)
		}
		for _, replica := range r.rec.State().Replicas.All() {
			in, _ := r.rec.State().Instances.Get(string(replica.Instance))
			if age := time.Since(replica.Copy.At); in.Host != hung && replica.Host != hung {
				if others++; age > roundInterval+15*time.Second {
					t.Errorf("the replica of %s is %s old", in.Address, age)
				}
			}
		}
		if others == 0 || r.status().Error == "" {
			t.Errorf("%d replicas avoid the host that hangs, and the first has the status %+v", others, r.status())
		}
	})
}

func TestFullCopiesTakeTurnsBesideOtherRounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoundFleet(t, 2, 7, slowCopies)
		for i := range r.spec.Instances {
			r.spec.Instances[i].Host, r.spec.Instances[i].Replica = "host.kvm1", nil
		}
		r.spec.Instances[0].Replica = &spec.Replica{Interval: roundInterval}
		r.begin()
		defer r.end()
		r.awaitRound(3 * time.Hour)
		for i := range r.spec.Instances {
			r.spec.Instances[i].Replica = r.spec.Instances[0].Replica
		}
		r.apply()
		for range 6 {
			r.write()
			r.awaitRound(oneRound)
		}
		waiting := 0
		for _, s := range r.c.ReplicaRounds() {
			if s.Full && s.Activity == "waiting for another full copy" {
				waiting++
			}
		}
		if waiting != 5 {
			t.Errorf("%d full copies wait: %+v", waiting, r.c.ReplicaRounds())
		}
	})
}

func TestRoundsWaitForHostsAndGuests(t *testing.T) {
	for want, hinder := range map[string]func(*roundFleet){
		"doesn't answer": func(r *roundFleet) {
			r.world.SetCondition(r.partner(), sim.Cut)
			_, err := r.c.Observe(r.t.Context(), nil)
			r.must(err)
		},
		"the guest is frozen": func(r *roundFleet) {
			r.mustCommit(state.Command{Freeze: &state.Freeze{Instance: r.only().Address, Why: "of a test"}})
		},
		"the guest is rescued": func(r *roundFleet) {
			r.rescue()
			r.apply()
		},
		"is fenced": func(r *roundFleet) {
			_, host := r.vm(0)
			r.killHost(host)
			r.apply()
		},
	} {
		t.Run(want, func(t *testing.T) {
			withReplica(t, quickHosts, func(r *roundFleet) {
				r.write()
				hinder(r)
				r.takeCalls()
				time.Sleep(2 * oneRound)
				if s, calls := r.status(), r.takeCalls(); !strings.Contains(s.Waits, want) || len(calls) > 0 {
					t.Errorf("the status is %+v, after the calls %v", s, calls)
				}
			})
		})
	}
}

func TestReplicaIsFilledAgainWhenItsHostIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoundFleet(t, 3, 1, slowCopies)
		r.begin()
		defer r.end()
		r.awaitRound(3 * time.Hour)
		former := r.partner()
		r.spec.Hosts = slices.DeleteFunc(r.spec.Hosts, func(h spec.Host) bool { return h.Name == former })
		r.apply()
		r.write()
		r.awaitRound(3 * time.Hour)
		if r.partner() == former {
			t.Errorf("the replica stays on %s", former)
		}
	})
}

func TestRelayedLayersKeepToTheBandwidthOfMigrations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoundFleet(t, 2, 1, sim.Options{BlockBytes: 2 << 20, KeepContent: 16 << 20})
		r.spec.Migration.BandwidthMiBps = 1
		r.world.Inject(sim.Fault{Kind: sim.Fail, Method: "SendVolume"})
		r.begin()
		defer r.end()
		r.awaitRound(oneRound)
		r.write()
		r.takeCalls()
		r.awaitActivity("sending")
		took := r.timeUntil(time.Minute, "the round", func() bool { return r.status().Began.IsZero() })
		if took < 3*time.Second {
			t.Errorf("4 MiB take %s", took)
		}
		if calls := r.takeCalls(); calls["SendVolume"] > 0 || calls["UploadCompared"] != 2 {
			t.Errorf("a round between hosts that have failed to send makes the calls %v", calls)
		}
	})
}

func TestRoundDoesNotFillThePartnersPool(t *testing.T) {
	withReplica(t, quickHosts, func(r *roundFleet) {
		r.world.SetPoolFull(r.partner(), "", true)
		time.Sleep(3 * oneRound)
		r.write()
		r.takeCalls()
		time.Sleep(oneRound)
		if s, calls := r.status(), r.takeCalls(); !strings.Contains(s.Error, "can spare") || calls["CreateVolume"] > 0 {
			t.Errorf("the status is %+v, after the calls %v", s, calls)
		}
		r.world.SetPoolFull(r.partner(), "", false)
		r.awaitRound(20 * time.Minute)
	})
}

func TestBackupsAndRoundsBothStayIncremental(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoundFleet(t, 2, 1, quickHosts)
		r.spec.Instances[0].Backup = &spec.Backup{Interval: time.Hour, Keep: 7, Folder: "daily"}
		r.begin()
		defer r.end()
		defer r.startDriftController(onlyWhenDue)()
		r.awaitRound(oneRound)
		bases := r.bases()
		for range 28 {
			r.write()
			r.awaitRound(oneRound)
		}
		r.wantBases(bases)
		all := r.rec.State().BackupsOf(r.only().UUID)
		if len(all) < 3 || slices.ContainsFunc(all[:len(all)-1], func(b *state.Backup) bool { return b.WhyFull() != "" }) {
			t.Errorf("the backups are %+v", all)
		}
		r.checkConverged()
	})
}

// A stream holds the guest's backup job for longer than the time between two backups.
func TestStreamedCopyAndBackupsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoundFleet(t, 2, 1, slowCopies)
		r.withoutRoomBeside()
		r.spec.Instances[0].Backup = &spec.Backup{Interval: 30 * time.Minute, Keep: 50, Folder: "daily"}
		r.begin()
		defer r.end()
		defer r.startDriftController(onlyWhenDue)()
		r.awaitRound(6 * time.Hour)
		made := len(r.rec.State().BackupsOf(r.only().UUID))
		time.Sleep(time.Hour)
		if calls := r.takeCalls(); calls["StreamDisks"] < 2 || made == 0 ||
			len(r.rec.State().BackupsOf(r.only().UUID)) == made {
			t.Errorf("%d backups were made beside the calls %v\n%s", made, calls, r.dump())
		}
		r.checkConverged()
	})
}
