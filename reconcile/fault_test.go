package reconcile_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// TestLostAnswers loses one reply to each call in turn, so that the controller can't know whether the call took effect.
func TestLostAnswers(t *testing.T) {
	methods := map[string][]string{
		"create":      {"SetClaim", "CreateVolume", "UploadVolume", "DefineDomain", "StartDomain", "GetDomain"},
		"live shared": {"Migrate", "GetDomain", "SetClaim"},
		"live local":  {"CreateVolume", "UploadVolume", "Migrate", "DeleteVolume", "GetDomain"},
		"cold local": {"DefineDomain", "UndefineDomain", "SendVolume", "DownloadVolume", "UploadVolume",
			"DeleteVolume"},
		"terminate": {"ShutdownDomain", "UndefineDomain", "DeleteVolume"},

		"back up what has changed, and prune": {"CreateVolume", "BackUpDisks", "DownloadVolume", "StreamDisks", "DropMarks"},
		"restore a backup":                    {"CreateVolume", "LoadCopies", "DeleteVolume"},

		"back up into a pool, and prune":   {"CopyVolume", "ChecksumFile"},
		"restore from another host's pool": {"ChecksumFile", "SendVolume", "CopyVolume"},

		"stop":    {"ShutdownDomain"},
		"start":   {"DefineDomain", "StartDomain"},
		"suspend": {"SaveDomain"},

		"put files back": {"CreateVolume", "UploadVolume", "ResizeVolume"},

		"live adopted": {"CreateVolume", "UploadCompared", "SetAutostart", "Migrate"},
		"cold adopted": {"CopyVolume", "SendVolume", "DefineDomain"},
		"other pools":  {"CreateVolume", "MirrorDisk", "PivotDisk", "RepointDisks"},
	}
	for _, s := range scenarios {
		for _, method := range methods[s.name] {
			for _, kind := range []sim.FaultKind{sim.Lose, sim.Drop} {
				t.Run(fmt.Sprintf("%s/%s %s", s.name, kind, method), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						l := newLab(t, 3, s.shared)
						l.startController()
						defer l.kill()
						s.setup(l)
						l.apply()
						s.change(l)
						l.world.Inject(sim.Fault{Kind: kind, Method: method, Times: 1})
						l.apply()
						l.apply()
						if s.name == "back up into a pool, and prune" {
							l.checkStoringFailed()
						} else {
							l.checkConverged()
						}
						if got := l.runningTotal(); got != s.guests {
							t.Errorf("%d guests run, want %d\n%s", got, s.guests, l.dump())
						}
					})
				})
			}
		}
	}
}

// checkStoringFailed is for a backup that is interrupted after it has released its guest, and so can't begin again. It
// must fail, leave no file, and let the next one succeed.
func (l *lab) checkStoringFailed() {
	l.t.Helper()
	l.wantLastFailure(state.TakeSnapshot, "outcome unknown")
	l.checkBackupFiles()
	l.backUpNow()
	l.checkBackupFiles()
	l.checkPlanEmpty()
}

// TestFailedLaunch tries other hosts, three in all, and leaves nothing on those that failed.
func TestFailedLaunch(t *testing.T) {
	for _, method := range []string{"CreateVolume", "UploadVolume", "DefineDomain", "StartDomain"} {
		for bad, want := range map[int]int{2: 1, 3: 0} {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 4, false)
				l.startController()
				defer l.kill()
				l.wantInstances(1)
				for i := range bad {
					l.world.Inject(sim.Fault{Kind: sim.Fail, Host: fmt.Sprintf("kvm%d", i+1), Method: method})
				}
				l.apply()
				l.checkInvariants()
				if got := l.runningTotal(); got != want {
					t.Errorf("%s fails on %d hosts: %d guests run, want %d\n%s", method, bad, got, want, l.dump())
				}
				for _, op := range l.rec.State().Operations.All() {
					if op.Action == state.Create && len(op.Tried) != 2 {
						t.Errorf("%s fails on %d hosts: tried %v before %s", method, bad, op.Tried, op.To)
					}
				}
			})
		}
	}
}

// TestFailedMigration leaves guests where they were, running, and nothing at the destination.
func TestFailedMigration(t *testing.T) {
	for _, shared := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 2, shared)
			l.startController()
			defer l.kill()
			l.wantInstances(2)
			l.apply()
			l.setMode(1, spec.ModeDrain)
			l.world.Inject(sim.Fault{Kind: sim.Break, Host: "kvm1", Method: "Migrate"})
			before := l.runningByHost()
			l.apply()
			l.checkInvariants()
			if after := l.runningByHost(); after["kvm1"] != before["kvm1"] || l.runningTotal() != 2 {
				t.Errorf("before %v, after a failed drain %v\n%s", before, after, l.dump())
			}
			l.world.ClearFaults("*")
			l.apply()
			if l.runningByHost()["kvm1"] != 0 || l.runningTotal() != 2 {
				t.Errorf("after the next apply: %v\n%s", l.runningByHost(), l.dump())
			}
		})
	}
}

// TestHungHost sends a start to a hung libvirtd. The instance is frozen rather than placed on another host. When the
// host wakes up and executes its queued calls, exactly one guest runs.
func TestHungHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 3, true)
		hang := true
		l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
			if step == "start" && when == operation.Before && hang { // Only one worker at a time gets this far.
				hang = false
				l.world.SetCondition(l.hostName(op.To), sim.Hung)
			}
		}
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.apply()
		inst, ok := l.rec.State().Instances.Get("instance.vm[0]")
		if !ok || inst.Phase != state.Frozen {
			t.Fatalf("a guest that may start any time is %+v\n%s", inst, l.dump())
		}
		l.apply()
		l.world.SetCondition(l.hostName(inst.Host), sim.Up)
		time.Sleep(time.Minute) // virtual: parked operations are tried again
		l.apply()
		l.checkPlanEmpty()
		if l.runningTotal() != 1 {
			t.Errorf("%v guests run\n%s", l.runningByHost(), l.dump())
		}
	})
}

// TestLateStart lets a start take effect long after the next epoch has taken over.
func TestLateStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 3, true)
		l.world.Inject(sim.Fault{Kind: sim.Late, Method: "StartDomain", After: 40 * time.Second, Times: 1})
		l.startController()
		l.wantInstances(1)
		l.approve()
		time.Sleep(100 * time.Millisecond)
		l.kill()
		l.startController()
		defer l.kill()
		l.apply()
		l.wantInstances(0)
		l.apply()
		time.Sleep(5 * time.Minute)
		l.apply()
		l.checkConverged()
		if l.runningTotal() != 0 {
			t.Errorf("a late start runs %v\n%s", l.runningByHost(), l.dump())
		}
	})
}

// TestLateDefinitionGoesBeforeALateStart: both calls reach the host after its guest has moved away.
func TestLateDefinitionGoesBeforeALateStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		l.world.Inject(sim.Fault{Kind: sim.Late, Method: "DefineDomain", After: 3 * time.Minute, Times: 1})
		l.world.Inject(sim.Fault{Kind: sim.Late, Method: "StartDomain", After: 4 * time.Minute, Times: 1})
		l.wantInstances(1)
		l.applyOnFirst()
		defer l.startDriftController(driftcontrol.Options{Housekeeping: time.Hour})()
		l.setMode(1, spec.ModeDrain)
		l.apply()
		time.Sleep(10 * time.Minute)
		if l.checkNoViolations(); l.world.TriggeredFaults()[sim.Late] != 2 || l.only().Host != "host.kvm2" {
			t.Error(l.dump())
		}
	})
}

// TestSweepSparesADefinitionThatWasMovedByHand: the guest's host was last observed while it still had its own.
func TestSweepSparesADefinitionThatWasMovedByHand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.setPower(spec.Stopped)
		l.applyOnFirst()
		defer l.startDriftController(driftcontrol.Options{Interval: time.Hour, Housekeeping: time.Hour})()
		time.Sleep(time.Minute)
		l.world.Inject(sim.Fault{Kind: sim.Drop, Method: sim.EventDelivery, Host: "kvm1"})
		d := l.world.Truth().Domains[0]
		l.must(l.openHost(1).UndefineDomain(t.Context(), d.UUID))
		l.must(l.openHost(2).DefineDomain(t.Context(), d.Definition))
		time.Sleep(time.Minute)
		if len(l.world.Truth().Domains) == 0 {
			t.Errorf("its only definition was removed\n%s", l.dump())
		}
	})
}

// TestUnreachableHost: the host's instances are left alone, and all other work is done.
func TestUnreachableHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 3, true)
		l.startController()
		defer l.kill()
		l.wantInstances(3)
		l.apply()
		l.world.SetCondition("kvm1", sim.Cut)
		l.wantInstances(6)
		plan := l.plan()
		if len(plan.Warnings) == 0 || plan.Summary.Unseen != 1 {
			t.Errorf("an unreachable host is no warning: %+v", plan.Warnings)
		}
		l.apply()
		l.checkInvariants()
		if l.runningTotal() != 6 || l.runningByHost()["kvm1"] != 1 {
			t.Errorf("guests: %v\n%s", l.runningByHost(), l.dump())
		}
	})
}

// TestOneFailureStopsNoOther: independent operations finish, and dependent ones are cancelled with the reason.
func TestOneFailureStopsNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm1", Method: "SetClaim"})
		l.startController()
		defer l.kill()
		follow := l.c.Follow(t.Context())
		l.wantInstances(4)
		l.apply()
		l.checkInvariants()
		phases := map[state.Phase]int{}
		for _, op := range l.rec.State().Operations.All() {
			phases[op.Phase]++
			if op.Phase == state.Cancelled && !strings.Contains(op.Error, "failed") {
				t.Errorf("cancelled without the reason: %q", op.Error)
			}
		}
		if phases[state.Failed] != 1 || phases[state.Cancelled] != 2 || phases[state.Done] != 3 {
			t.Errorf("phases %v\n%s", phases, l.dump())
		}
		ends := map[string]bool{}
		for len(ends) < 6 {
			if p := <-follow; p.Operation.Phase.Final() {
				ends[p.Operation.ID] = true
			}
		}
	})
}

// TestOtherCluster: a host claimed by another cluster isn't touched, either in planning or in execution.
func TestOtherCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, false)
		other := hypervisor.Claim{Cluster: "3f0e1f4e-0000-4000-8000-000000000001", Fleet: "other", Epoch: 9}
		if err := l.world.OpenDirect("kvm1").SetClaim(t.Context(), other); err != nil {
			t.Fatal(err)
		}
		l.startController()
		defer l.kill()
		l.wantInstances(4)
		if plan := l.plan(); len(plan.Errors) == 0 {
			t.Errorf("a foreign host is no error")
		}
		l.apply()
		if l.runningByHost()["kvm1"] != 0 || l.runningByHost()["kvm2"] != 4 {
			t.Errorf("guests %v\n%s", l.runningByHost(), l.dump())
		}
		// The same holds for a host that is claimed between planning and execution.
		if err := l.world.OpenDirect("kvm2").ReleaseClaim(t.Context(), l.rec.State().ClusterID); err != nil {
			t.Fatal(err)
		}
		l.wantInstances(5)
		l.opts.Trace = nil
		ids := l.approveThen(func() {
			if err := l.world.OpenDirect("kvm2").SetClaim(t.Context(), other); err != nil {
				t.Error(err)
			}
		})
		if err := l.c.AwaitOperations(t.Context(), ids); err != nil {
			t.Fatal(err)
		}
		if l.runningTotal() != 4 {
			t.Errorf("a guest was started on another cluster's host: %v\n%s", l.runningByHost(), l.dump())
		}
	})
}

// approveThen approves with the loop halted, does something, and lets the loop go on.
func (l *lab) approveThen(meanwhile func()) []string {
	l.t.Helper()
	l.kill()
	l.c = reconcile.New(l.rec, l.world, l.opts)
	ids := l.approve()
	meanwhile()
	ctx, cancel := context.WithCancel(l.t.Context())
	l.stop, l.ran = cancel, make(chan error, 1)
	c, ran := l.c, l.ran
	go func() { ran <- c.Run(ctx) }()
	return ids
}

// TestForeignDomain: a domain that isn't ours is never touched, though it has the name or UUID.
func TestForeignDomain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, true)
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.apply()
		inst, _ := l.rec.State().Instances.Get("instance.vm[0]")
		behind := l.world.OpenDirect("kvm1")
		if err := behind.SetStamp(t.Context(), inst.UUID,
			hypervisor.Stamp{Cluster: "someone-else", Instance: inst.UUID}); err != nil {
			t.Fatal(err)
		}
		l.approveThen(func() {})
		l.wantInstances(0)
		l.apply()
		if l.runningTotal() != 1 {
			t.Errorf("somebody else's guest was stopped\n%s", l.dump())
		}
	})
}

// TestHalt: running operations finish, no others start, and AwaitOperations reports the halt.
func TestHalt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 3, true)
		l.opts.Parallelism = 1
		n := 0
		l.opts.Trace = func(_ state.Operation, step string, when operation.TracePoint) {
			if step == "verify" && when == operation.After {
				if n++; n == 4 { // three claims, one guest
					l.c.Halt()
				}
			}
		}
		l.startController()
		defer l.kill()
		l.wantInstances(5)
		l.apply()
		if l.runningTotal() != 1 {
			t.Errorf("%d guests run, want 1\n%s", l.runningTotal(), l.dump())
		}
		pending := 0
		for _, op := range l.rec.State().Operations.All() {
			if op.Phase == state.Pending {
				pending++
			}
		}
		if pending != 4 {
			t.Errorf("%d operations are pending, want 4", pending)
		}
	})
}

// TestAbort: hypervisors are asked to abort, and what was begun is undone.
func TestAbort(t *testing.T) {
	for _, shared := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 2, shared)
			l.startController()
			l.wantInstances(2)
			l.apply()
			before := l.runningByHost()
			l.world.Inject(sim.Fault{Kind: sim.Stick, Host: "kvm1", Method: "Migrate"})
			l.setMode(1, spec.ModeDrain)
			ids := l.approve()
			time.Sleep(time.Second)
			l.c.Abort()
			if err := l.c.AwaitOperations(t.Context(), ids); err != nil {
				t.Fatal(err)
			}
			l.checkInvariants()
			if after := l.runningByHost(); after["kvm1"] != before["kvm1"] || after["kvm2"] != before["kvm2"] {
				t.Errorf("before %v, after %v\n%s", before, after, l.dump())
			}
			l.kill()
		})
	}
}

// TestDoctor checks that the doctor names each problem.
func TestDoctor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 3, true)
		l.startController()
		defer l.kill()
		l.world.SetCondition("kvm2", sim.Cut)
		l.world.SetPoolUnmounted("kvm3", "/srv/vms", true)
		wanted := l.copySpec()
		checks, err := l.c.Doctor(t.Context(), &wanted)
		if err != nil {
			t.Fatal(err)
		}
		found := map[string]planner.CheckStatus{}
		for _, c := range checks {
			found[c.Host.Label()+" "+c.Name] = c.Status
		}
		for name, want := range map[string]planner.CheckStatus{
			"kvm1 reachable": planner.CheckOK, "kvm2 reachable": planner.CheckFailed,
			"kvm1 pool /srv/vms": planner.CheckOK,
			"kvm3 pool /srv/vms": planner.CheckFailed, "kvm1 claim": planner.CheckOK,
			"kvm1 network lan": planner.CheckOK,
			"kvm1 migration":   planner.CheckOK,
		} {
			if found[name] != want {
				t.Errorf("%s is %q, want %q", name, found[name], want)
			}
		}
	})
}

// TestDoctorSeesAHostThatWasJustMended: a server's connection still has the error of its last dial.
func TestDoctorSeesAHostThatWasJustMended(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		l.apply()
		go l.c.RunFencing(t.Context())
		synctest.Wait()
		mend := l.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm2", Err: hypervisor.ErrUnreachable})
		time.AfterFunc(hypervisor.RedialAfter/2, mend)
		checks, err := l.c.Doctor(t.Context(), nil)
		if l.must(err); strings.Contains(fmt.Sprint(checks), "reachable failed") {
			t.Errorf("got %v", checks)
		}
	})
}

// TestHeldBackIsQuiet: an operation queued behind one on an unresponsive host is retried only periodically, and
// AwaitOperations doesn't wait for it.
func TestHeldBackIsQuiet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, true)
		l.spec.Scheduler.MaxIOOps = 1
		hang := true
		l.opts.Trace = func(_ state.Operation, step string, when operation.TracePoint) {
			if step == "start" && when == operation.Before && hang { // Only one worker at a time gets this far.
				hang = false
				l.world.SetCondition("kvm1", sim.Hung)
			}
		}
		l.startController()
		defer l.kill()
		l.wantInstances(4)
		l.apply()
		before := l.rec.State().Index
		time.Sleep(time.Hour)
		if n := l.rec.State().Index - before; n > 3600 {
			t.Errorf("%d entries in an hour of waiting", n)
		}
		l.world.SetCondition("kvm1", sim.Up)
		time.Sleep(time.Minute)
		l.apply()
		l.checkPlanEmpty()
		if l.runningTotal() != 4 {
			t.Errorf("%d guests run\n%s", l.runningTotal(), l.dump())
		}
	})
}
