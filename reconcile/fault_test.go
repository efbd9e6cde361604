package reconcile_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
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
						f := newFleet(t, 3, s.shared)
						f.startController()
						defer f.kill()
						s.setup(f)
						f.apply()
						s.change(f)
						f.world.Inject(sim.Fault{Kind: kind, Method: method, Times: 1})
						f.apply()
						f.apply()
						if s.name == "back up into a pool, and prune" {
							f.checkStoringFailed()
						} else {
							f.checkConverged()
						}
						if got := f.runningTotal(); got != s.guests {
							t.Errorf("%d guests run, want %d\n%s", got, s.guests, f.dump())
						}
					})
				})
			}
		}
	}
}

// checkStoringFailed is for a backup that is interrupted after it has released its guest, and so can't begin again. It
// must fail, leave no file, and let the next one succeed.
func (f *fleet) checkStoringFailed() {
	f.t.Helper()
	f.wantLastFailure(state.SnapshotOrBackup, "outcome unknown")
	f.checkBackupFiles()
	f.backUpNow()
	f.checkBackupFiles()
	f.checkPlanEmpty()
}

// TestFailedLaunch tries other hosts, three in all, and leaves nothing on those that failed.
func TestFailedLaunch(t *testing.T) {
	for _, method := range []string{"CreateVolume", "UploadVolume", "DefineDomain", "StartDomain"} {
		for bad, want := range map[int]int{2: 1, 3: 0} {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 4, false)
				f.startController()
				defer f.kill()
				f.wantInstances(1)
				for i := range bad {
					f.world.Inject(sim.Fault{Kind: sim.Fail, Host: fmt.Sprintf("kvm%d", i+1), Method: method})
				}
				f.apply()
				f.checkInvariants()
				if got := f.runningTotal(); got != want {
					t.Errorf("%s fails on %d hosts: %d guests run, want %d\n%s", method, bad, got, want, f.dump())
				}
				for _, op := range f.rec.State().Operations.All() {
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
			f := newFleet(t, 2, shared)
			f.startController()
			defer f.kill()
			f.wantInstances(2)
			f.apply()
			f.setMode(1, spec.ModeDrain)
			f.world.Inject(sim.Fault{Kind: sim.Break, Host: "kvm1", Method: "Migrate"})
			before := f.runningByHost()
			f.apply()
			f.checkInvariants()
			if after := f.runningByHost(); after["kvm1"] != before["kvm1"] || f.runningTotal() != 2 {
				t.Errorf("before %v, after a failed drain %v\n%s", before, after, f.dump())
			}
			f.world.ClearFaults("*")
			f.apply()
			if f.runningByHost()["kvm1"] != 0 || f.runningTotal() != 2 {
				t.Errorf("after the next apply: %v\n%s", f.runningByHost(), f.dump())
			}
		})
	}
}

// TestHungHost sends a start to a hung libvirtd. The instance is frozen rather than placed on another host. When the
// host wakes up and executes its queued calls, exactly one guest runs.
func TestHungHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, true)
		hang := true
		f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
			if step == "start" && when == operation.Before && hang { // Only one worker at a time gets this far.
				hang = false
				f.world.SetCondition(f.hostName(op.To), sim.Hung)
			}
		}
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.apply()
		inst, ok := f.rec.State().Instances.Get("instance.vm[0]")
		if !ok || inst.Phase != state.Frozen {
			t.Fatalf("a guest that may start any time is %+v\n%s", inst, f.dump())
		}
		f.apply()
		f.world.SetCondition(f.hostName(inst.Host), sim.Up)
		time.Sleep(time.Minute) // virtual: parked operations are tried again
		f.apply()
		f.checkPlanEmpty()
		if f.runningTotal() != 1 {
			t.Errorf("%v guests run\n%s", f.runningByHost(), f.dump())
		}
	})
}

// TestLateStart lets a start take effect long after the next epoch has taken over.
func TestLateStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, true)
		f.world.Inject(sim.Fault{Kind: sim.Late, Method: "StartDomain", After: 40 * time.Second, Times: 1})
		f.startController()
		f.wantInstances(1)
		f.approve()
		time.Sleep(100 * time.Millisecond)
		f.kill()
		f.startController()
		defer f.kill()
		f.apply()
		f.wantInstances(0)
		f.apply()
		time.Sleep(5 * time.Minute)
		f.apply()
		f.checkConverged()
		if f.runningTotal() != 0 {
			t.Errorf("a late start runs %v\n%s", f.runningByHost(), f.dump())
		}
	})
}

// TestLateDefinitionGoesBeforeALateStart: both calls reach the host after its guest has moved away.
func TestLateDefinitionGoesBeforeALateStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.world.Inject(sim.Fault{Kind: sim.Late, Method: "DefineDomain", After: 3 * time.Minute, Times: 1})
		f.world.Inject(sim.Fault{Kind: sim.Late, Method: "StartDomain", After: 4 * time.Minute, Times: 1})
		f.wantInstances(1)
		f.applyOnFirst()
		defer f.startDriftController(driftcontrol.Options{Housekeeping: time.Hour})()
		f.setMode(1, spec.ModeDrain)
		f.apply()
		time.Sleep(10 * time.Minute)
		if f.checkNoViolations(); f.world.TriggeredFaults()[sim.Late] != 2 || f.only().Host != "host.kvm2" {
			t.Error(f.dump())
		}
	})
}

// TestSweepSparesADefinitionThatWasMovedByHand: the guest's host was last observed while it still had its own.
func TestSweepSparesADefinitionThatWasMovedByHand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.setPower(spec.Stopped)
		f.applyOnFirst()
		defer f.startDriftController(driftcontrol.Options{Interval: time.Hour, Housekeeping: time.Hour})()
		time.Sleep(time.Minute)
		f.world.Inject(sim.Fault{Kind: sim.Drop, Method: sim.EventDelivery, Host: "kvm1"})
		d := f.world.Truth().Domains[0]
		f.must(f.openHost(1).UndefineDomain(t.Context(), d.UUID))
		f.must(f.openHost(2).DefineDomain(t.Context(), d.Definition))
		time.Sleep(time.Minute)
		if len(f.world.Truth().Domains) == 0 {
			t.Errorf("its only definition was removed\n%s", f.dump())
		}
	})
}

// TestUnreachableHost: the host's instances are left alone, and all other work is done.
func TestUnreachableHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, true)
		f.startController()
		defer f.kill()
		f.wantInstances(3)
		f.apply()
		f.world.SetCondition("kvm1", sim.Cut)
		f.wantInstances(6)
		plan := f.plan()
		if len(plan.Warnings) == 0 || plan.Summary.Unseen != 1 {
			t.Errorf("an unreachable host is no warning: %+v", plan.Warnings)
		}
		f.apply()
		f.checkInvariants()
		if f.runningTotal() != 6 || f.runningByHost()["kvm1"] != 1 {
			t.Errorf("guests: %v\n%s", f.runningByHost(), f.dump())
		}
	})
}

// TestOneFailureStopsNoOther: independent operations finish, and dependent ones are cancelled with the reason.
func TestOneFailureStopsNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm1", Method: "SetClaim"})
		f.startController()
		defer f.kill()
		follow := f.c.Follow(t.Context())
		f.wantInstances(4)
		f.apply()
		f.checkInvariants()
		phases := map[state.Phase]int{}
		for _, op := range f.rec.State().Operations.All() {
			phases[op.Phase]++
			if op.Phase == state.Cancelled && !strings.Contains(op.Error, "failed") {
				t.Errorf("cancelled without the reason: %q", op.Error)
			}
		}
		if phases[state.Failed] != 1 || phases[state.Cancelled] != 2 || phases[state.Done] != 3 {
			t.Errorf("phases %v\n%s", phases, f.dump())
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
		f := newFleet(t, 2, false)
		other := hypervisor.Claim{Cluster: "3f0e1f4e-0000-4000-8000-000000000001", Fleet: "other", Epoch: 9}
		if err := f.world.OpenDirect("kvm1").SetClaim(t.Context(), other); err != nil {
			t.Fatal(err)
		}
		f.startController()
		defer f.kill()
		f.wantInstances(4)
		if plan := f.plan(); len(plan.Errors) == 0 {
			t.Errorf("a foreign host is no error")
		}
		f.apply()
		if f.runningByHost()["kvm1"] != 0 || f.runningByHost()["kvm2"] != 4 {
			t.Errorf("guests %v\n%s", f.runningByHost(), f.dump())
		}
		// The same holds for a host that is claimed between planning and execution.
		if err := f.world.OpenDirect("kvm2").ReleaseClaim(t.Context(), f.rec.State().ClusterID); err != nil {
			t.Fatal(err)
		}
		f.wantInstances(5)
		f.opts.Trace = nil
		ids := f.approveThen(func() {
			if err := f.world.OpenDirect("kvm2").SetClaim(t.Context(), other); err != nil {
				t.Error(err)
			}
		})
		if err := f.c.AwaitOperations(t.Context(), ids); err != nil {
			t.Fatal(err)
		}
		if f.runningTotal() != 4 {
			t.Errorf("a guest was started on another cluster's host: %v\n%s", f.runningByHost(), f.dump())
		}
	})
}

// TestForeignDomain: a domain that isn't ours is never touched, though it has the name or UUID.
func TestForeignDomain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, true)
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.apply()
		inst, _ := f.rec.State().Instances.Get("instance.vm[0]")
		behind := f.world.OpenDirect("kvm1")
		if err := behind.SetStamp(t.Context(), inst.UUID,
			hypervisor.Stamp{Cluster: "someone-else", Instance: inst.UUID}); err != nil {
			t.Fatal(err)
		}
		f.approveThen(func() {})
		f.wantInstances(0)
		f.apply()
		if f.runningTotal() != 1 {
			t.Errorf("somebody else's guest was stopped\n%s", f.dump())
		}
	})
}

// TestHalt: running operations finish, no others start, and AwaitOperations reports the halt.
func TestHalt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, true)
		f.opts.Parallelism = 1
		n := 0
		f.opts.Trace = func(_ state.Operation, step string, when operation.TracePoint) {
			if step == "verify" && when == operation.After {
				if n++; n == 4 { // three claims, one guest
					f.c.Halt()
				}
			}
		}
		f.startController()
		defer f.kill()
		f.wantInstances(5)
		f.apply()
		if f.runningTotal() != 1 {
			t.Errorf("%d guests run, want 1\n%s", f.runningTotal(), f.dump())
		}
		pending := 0
		for _, op := range f.rec.State().Operations.All() {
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
			f := newFleet(t, 2, shared)
			f.startController()
			f.wantInstances(2)
			f.apply()
			before := f.runningByHost()
			f.world.Inject(sim.Fault{Kind: sim.Stick, Host: "kvm1", Method: "Migrate"})
			f.setMode(1, spec.ModeDrain)
			ids := f.approve()
			time.Sleep(time.Second)
			f.c.Abort()
			if err := f.c.AwaitOperations(t.Context(), ids); err != nil {
				t.Fatal(err)
			}
			f.checkInvariants()
			if after := f.runningByHost(); after["kvm1"] != before["kvm1"] || after["kvm2"] != before["kvm2"] {
				t.Errorf("before %v, after %v\n%s", before, after, f.dump())
			}
			f.kill()
		})
	}
}

// TestDoctor checks that the doctor names each problem.
func TestDoctor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, true)
		f.startController()
		defer f.kill()
		f.world.SetCondition("kvm2", sim.Cut)
		f.world.SetPoolUnmounted("kvm3", "/srv/vms", true)
		wanted := f.copySpec()
		checks, err := f.c.Doctor(t.Context(), &wanted)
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
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.apply()
		go f.c.RunFencing(t.Context())
		synctest.Wait()
		mend := f.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm2", Err: hypervisor.ErrUnreachable})
		time.AfterFunc(hypervisor.RedialAfter/2, mend)
		checks, err := f.c.Doctor(t.Context(), nil)
		if f.must(err); strings.Contains(fmt.Sprint(checks), "reachable failed") {
			t.Errorf("got %v", checks)
		}
	})
}

// TestHeldBackIsQuiet: an operation queued behind one on an unresponsive host is retried only periodically, and
// AwaitOperations doesn't wait for it.
func TestHeldBackIsQuiet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, true)
		f.spec.Scheduler.MaxIOOps = 1
		hang := true
		f.opts.Trace = func(_ state.Operation, step string, when operation.TracePoint) {
			if step == "start" && when == operation.Before && hang { // Only one worker at a time gets this far.
				hang = false
				f.world.SetCondition("kvm1", sim.Hung)
			}
		}
		f.startController()
		defer f.kill()
		f.wantInstances(4)
		f.apply()
		before := f.rec.State().Index
		time.Sleep(time.Hour)
		if n := f.rec.State().Index - before; n > 3600 {
			t.Errorf("%d entries in an hour of waiting", n)
		}
		f.world.SetCondition("kvm1", sim.Up)
		time.Sleep(time.Minute)
		f.apply()
		f.checkPlanEmpty()
		if f.runningTotal() != 4 {
			t.Errorf("%d guests run\n%s", f.runningTotal(), f.dump())
		}
	})
}
