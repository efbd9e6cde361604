package reconcile_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// TestLateCallsOfAMove moves guests on local pools away and back while calls have no answer and take effect ten minutes
// later: on their old hosts, where the guests are again. Every disk stays, and the guests boot from it.
//
// The hosts don't guard against late calls. If disks had the same name on every host (disk.VolumeName), late deletions
// would destroy the disks of "live" and "cold".
//
//tier:race all
func TestLateCallsOfAMove(t *testing.T) {
	tier.Of(t, tier.CI)
	for _, method := range []string{
		"DeleteVolume", "CreateVolume", "UploadVolume", "Migrate", "DefineDomain", "UndefineDomain",
	} {
		for _, power := range []spec.Power{spec.Running, spec.Stopped} {
			for _, times := range []int{1, 3, 9} { // how many calls in a row
				if tier.Samples(t, tier.CI) && times == 3 {
					continue
				}
				t.Run(fmt.Sprintf("%s/%s/%d", method, power, times), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { moveWithLateCalls(t, method, power, times) })
				})
			}
		}
	}
}

func moveWithLateCalls(t *testing.T, method string, power spec.Power, times int) {
	f := newFleet(t, 2, false)
	f.lateCreates = method == "CreateVolume"
	f.startController()
	defer func() { f.kill() }()
	f.wantInstances(2)
	f.apply()
	f.setPower(power)
	f.apply()
	began := time.Now()
	for _, drained := range []int{1, 2, 1, 2} {
		f.world.Inject(sim.Fault{Kind: sim.Late, Method: method, After: 10 * time.Minute, Times: times})
		f.setMode(1, spec.ModeActive)
		f.setMode(2, spec.ModeActive)
		f.setMode(drained, spec.ModeDrain)
		f.apply()
		f.apply() // what failed is planned again
		f.world.ClearFaults("*")
	}
	if took := time.Since(began); took > 9*time.Minute {
		t.Fatalf("the moves took %s: nothing came late", took)
	}
	time.Sleep(20 * time.Minute) // virtual
	f.setMode(2, spec.ModeActive)
	f.apply()
	if err := f.c.Housekeeping(t.Context()); err != nil {
		t.Error(err)
	}
	f.checkDisksKept()
	f.setPower(spec.Stopped)
	f.apply()
	f.setPower(spec.Running)
	f.apply()
	f.checkPlanEmpty()
	if f.runningTotal() != 2 {
		t.Errorf("%d guests run, want 2\n%s", f.runningTotal(), f.dump())
	}
}

// TestMoveOntoAnotherFile moves guests to a host that caches their image under another name. Their disks must be backed
// by that file.
func TestMoveOntoAnotherFile(t *testing.T) {
	for _, power := range []spec.Power{spec.Running, spec.Stopped} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 2, false)
			f.startController()
			defer f.kill()
			f.setMode(2, spec.ModeDrain)
			f.wantInstances(2)
			f.apply()
			f.setPower(power)
			f.apply()
			there, pool := f.world.OpenDirect("kvm2"), hypervisor.Pool{Path: "/srv/vms"}
			if _, err := there.EnsurePool(t.Context(), pool); err != nil {
				t.Fatal(err)
			}
			given := hypervisor.VolumeSpec{Name: debianFile + ".ok", Format: "raw", Bytes: 1024} // retired
			if _, err := there.CreateVolume(t.Context(), pool, given); err != nil {
				t.Fatal(err)
			}
			f.setMode(2, spec.ModeActive)
			f.setMode(1, spec.ModeDrain)
			f.apply()
			f.checkConverged()
			for _, d := range f.world.Truth().Disks {
				if strings.Contains(d.Path, "-root-") && d.BackingPath != "/srv/vms/"+debianFile+"-1.qcow2" {
					t.Errorf("%s:%s stands on %q", d.Host, d.Path, d.BackingPath)
				}
			}
			f.setPower(spec.Stopped)
			f.apply()
			f.setPower(spec.Running)
			f.apply()
			f.checkConverged()
			if f.runningTotal() != 2 {
				t.Errorf("%d guests run, want 2\n%s", f.runningTotal(), f.dump())
			}
		})
	}
}

// TestUndoneCreateStaysUndone kills the controller while it undoes a create, with a deletion in flight that takes
// effect ten minutes later. The next controller must not reuse the disk's name.
func TestUndoneCreateStaysUndone(t *testing.T) {
	for _, at := range []string{"undo config-drive", "undo disks"} {
		t.Run(at, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { killWhileUndoing(t, at) })
		})
	}
}

func killWhileUndoing(t *testing.T, at string) {
	f := newFleet(t, 1, false)
	reached, over := make(chan struct{}), make(chan struct{})
	f.opts.Trace = func(_ state.Operation, step string, when operation.TracePoint) {
		if step != at {
			return
		}
		if when == operation.Before {
			f.world.Inject(sim.Fault{Kind: sim.Late, Method: "DeleteVolume", After: 10 * time.Minute, Times: 1})
			return
		}
		close(reached)
		<-over
	}
	f.startController()
	f.wantInstances(1)
	f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "DefineDomain", Times: 1})
	ids := f.approve()
	settled := make(chan error, 1)
	c := f.c
	go func() { settled <- c.AwaitOperations(t.Context(), ids) }()
	<-reached
	f.stop()
	close(over)
	<-settled
	f.kill()
	f.opts.Trace = nil
	f.startController()
	defer f.kill()
	f.apply()
	f.apply() // what failed is planned again
	time.Sleep(20 * time.Minute)
	f.checkDisksKept()
	f.checkPlanEmpty()
	if f.runningTotal() != 1 {
		t.Errorf("%d guests run, want 1\n%s", f.runningTotal(), f.dump())
	}
}

// TestRenamedWhileCreated renames a block during its create. A late call defines the domain after the create was
// abandoned, with the old name's UUID and the new name's stamp. It is recognized as an orphan and removed.
func TestRenamedWhileCreated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, true)
		reached, over := make(chan struct{}), make(chan struct{})
		f.opts.Trace = func(_ state.Operation, step string, when operation.TracePoint) {
			if step == "define" && when == operation.Before {
				close(reached)
				<-over
			}
		}
		f.startController()
		f.wantInstances(1)
		f.approve()
		<-reached
		f.spec.Instances[0].Address = "instance.other[0]"
		f.spec.Moved = []spec.Moved{{From: "instance.vm", To: "instance.other"}}
		f.approve()
		f.stop()
		close(over)
		f.kill() // the next controller stamps it with the new name
		f.opts.Trace = nil
		f.world.Inject(sim.Fault{Kind: sim.Late, Method: "DefineDomain", After: 10 * time.Minute, Times: 200})
		f.startController()
		defer f.kill()
		f.apply() // the earlier controller's operation fails
		f.world.ClearFaults("*")
		f.apply()
		time.Sleep(20 * time.Minute)
		if n := len(f.world.Truth().Domains); n != 2 {
			t.Fatalf("%d domains, want one that came late, too", n)
		}
		if p := f.plan(); !p.Empty() || len(p.Errors) > 0 {
			t.Errorf("it stands in the way: %+v %+v", p.Changes, p.Errors)
		}
		if err := f.c.Housekeeping(t.Context()); err != nil {
			t.Error(err)
		}
		f.checkPlanEmpty()
	})
}

// TestOffAtBothEnds: a guest arrives unobserved, a late call defines it at the source again, and both hosts lose power.
// The newest disk can't be determined, so the guest isn't started. Once started by hand, it stays on that host.
func TestOffAtBothEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		defer f.kill()
		f.arriveUnseenAndLosePower(t)
		f.setBothHosts(sim.Up)
		in, _ := f.rec.State().Instances.Get("instance.vm[0]")
		if in.Phase != state.Frozen || !strings.Contains(in.Why, "novaplan resolve") || f.runningTotal() != 0 {
			t.Fatalf("it is %s: %s; guests run on %v\n%s", in.Phase, in.Why, f.runningByHost(), f.dump())
		}
		if err := f.c.Takeover(t.Context(), &f.spec, nil, "test"); err == nil ||
			!strings.Contains(err.Error(), "novaplan resolve") || f.runningTotal() != 0 {
			t.Errorf("a takeover chose one of the disks: %v", err)
		}
		if err := f.world.OpenDirect("kvm2").StartDomain(t.Context(), in.UUID); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		f.apply()
		f.checkPlanEmpty()
		if f.runningByHost()["kvm2"] != 1 {
			t.Errorf("guests run on %v\n%s", f.runningByHost(), f.dump())
		}
	})
}

// TestOffBesideAFencedEnd: as above, but only one of the hosts comes back, and the other is fenced. That doesn't tell
// which disks are the newest either.
func TestOffBesideAFencedEnd(t *testing.T) {
	for alive, fenced := range map[string]int{"kvm1": 2, "kvm2": 1} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 2, false)
			defer f.kill()
			f.arriveUnseenAndLosePower(t)
			f.world.SetCondition(alive, sim.Up)
			f.setMode(1, spec.ModeActive)
			f.setMode(fenced, spec.ModeFenced)
			f.approve()
			time.Sleep(time.Hour)
			in, _ := f.rec.State().Instances.Get("instance.vm[0]")
			if in.Phase != state.Frozen || !strings.Contains(in.Why, alive+" is off") || f.runningTotal() != 0 {
				t.Fatalf("it is %s: %s; guests run on %v\n%s", in.Phase, in.Why, f.runningByHost(), f.dump())
			}
			if err := f.world.OpenDirect(alive).StartDomain(t.Context(), in.UUID); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Hour)
			in, _ = f.rec.State().Instances.Get("instance.vm[0]")
			if in.Phase != state.Active || f.hostName(in.Host) != alive || f.runningByHost()[alive] != 1 {
				t.Errorf("it is %s on %s; guests run on %v\n%s", in.Phase, in.Host, f.runningByHost(), f.dump())
			}
		})
	}
}

func (f *fleet) setBothHosts(c sim.Condition) {
	f.world.SetCondition("kvm1", c)
	f.world.SetCondition("kvm2", c)
	time.Sleep(time.Hour)
}

// TestLandedGuestGoesOnThere: a guest was seen to run at the destination of its migration. Then its host loses its
// power, a late call defines it at the source again, and another leader finds it off at both ends: it goes on where it
// wrote last.
func TestLandedGuestGoesOnThere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		f.startController()
		defer func() { f.kill() }()
		f.wantInstances(1)
		f.apply()
		before := f.world.Truth().Domains[0].Definition
		reached, over := make(chan struct{}), make(chan struct{})
		f.opts.Trace = func(_ state.Operation, step string, when operation.TracePoint) {
			if step == "moved" && when == operation.Before {
				close(reached)
				<-over
			}
		}
		f.kill()
		f.startController()
		f.setMode(1, spec.ModeDrain)
		f.approve()
		<-reached
		f.stop()
		close(over)
		f.world.SetCondition("kvm2", sim.Down)
		if err := f.world.OpenDirect("kvm1").DefineDomain(t.Context(), before); err != nil {
			t.Fatal(err)
		}
		f.world.SetCondition("kvm2", sim.Up)
		if on := f.runningTotal(); on != 0 {
			t.Fatalf("%d guests run", on)
		}
		f.kill()
		f.opts.Trace = nil
		f.startController()
		f.apply()
		f.apply()
		f.checkDisksKept()
		f.checkConverged()
		if f.runningByHost()["kvm2"] != 1 {
			t.Errorf("guests are on %v\n%s", f.runningByHost(), f.dump())
		}
	})
}

// TestBothDefinitionsAreRemovedLate: in a cold migration, undefining the source has an unknown outcome. The
// destination's definition must stay, because the source's may vanish at any time.
func TestBothDefinitionsAreRemovedLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.setPower(spec.Stopped)
		f.apply()
		f.world.Inject(sim.Fault{
			Kind: sim.Late, Host: "kvm1", Method: "UndefineDomain", After: 75 * time.Second, Times: 200,
		})
		f.world.Inject(sim.Fault{
			Kind: sim.Late, Host: "kvm2", Method: "UndefineDomain", After: 14 * time.Second, Times: 200,
		})
		f.setMode(1, spec.ModeDrain)
		f.apply()
		f.world.ClearFaults("*")
		time.Sleep(5 * time.Minute)
		f.apply()
		f.checkDisksKept()
		f.checkPlanEmpty()
		for _, d := range f.world.Truth().Domains {
			if d.Host != "kvm2" {
				t.Errorf("it is on %s\n%s", d.Host, f.dump())
			}
		}
	})
}

// TestSourceKeepsItsDefinition: the source definitely refuses to undefine the domain. The guest stays there, and the
// migration leaves nothing behind.
func TestSourceKeepsItsDefinition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.setPower(spec.Stopped)
		f.apply()
		f.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm1", Method: "UndefineDomain", Times: 200})
		f.setMode(1, spec.ModeDrain)
		f.apply()
		f.checkInvariants()
		in, _ := f.rec.State().Instances.Get("instance.vm[0]")
		if in.Host != "host.kvm1" || in.Phase != state.Active {
			t.Errorf("it is %s on %s\n%s", in.Phase, in.Host, f.dump())
		}
	})
}

// TestMigrationComesLate lets migrations take effect after their timeout: during the retry, during the undo, and later.
// The record must follow the guests and their disks.
func TestMigrationComesLate(t *testing.T) {
	tier.Of(t, tier.Quick, tier.CI)
	for _, after := range []time.Duration{
		time.Millisecond, 5 * time.Millisecond, 15 * time.Millisecond, 50 * time.Millisecond, 200 * time.Millisecond,
		700 * time.Millisecond,
		2 * time.Second, 20 * time.Second, time.Minute,
	} {
		for times := 0; times < 6; times += stepsApart(t, 3) {
			t.Run(fmt.Sprintf("%s/%d", after, times+1), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := newFleet(t, 2, false)
					f.world = sim.New(sim.Options{Latency: time.Millisecond, MigrationSpeed: 4 << 30})
					f.startController()
					defer f.kill()
					f.wantInstances(2)
					f.apply()
					f.world.Inject(sim.Fault{Kind: sim.Late, Method: "Migrate", After: after, Times: times + 1})
					f.setMode(1, spec.ModeDrain)
					f.apply()
					f.world.ClearFaults("*")
					time.Sleep(5 * time.Minute)
					if err := f.c.Housekeeping(t.Context()); err != nil {
						t.Error(err)
					}
					f.apply()
					f.checkDisksKept()
					f.checkPlanEmpty()
					if f.runningByHost()["kvm2"] != 2 {
						t.Errorf("guests are on %v\n%s", f.runningByHost(), f.dump())
					}
				})
			})
		}
	}
}

// A config drive in the trash is still on the host, so it wouldn't keep a late migration out.
func TestUndoneMigrationDeletesItsConfigDriveAfterARefusal(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		f.applyOnFirst()
		f.kill()
		f.world.Inject(sim.Fault{Kind: sim.Break, Method: "Migrate"})
		f.startWithHook("migrate", operation.Before, func() {
			f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "ListDomains", Host: "kvm2", Times: 1})
		})
		f.setMode(1, spec.ModeDrain)
		f.tryToApply(time.Hour)
		if op := f.lastOperation(state.Migrate); op.Phase == state.Revoking || f.rec.State().Trash.Len() > 0 {
			t.Errorf("the migration is %s, with %d in the trash\n%s", op.Phase, f.rec.State().Trash.Len(), f.dump())
		}
	})
}
