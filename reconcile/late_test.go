package reconcile_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// TestLateCallsOfAMove moves guests on local pools away and back while calls have no answer and take effect ten minutes
// later: on their old hosts, where the guests are again. Every disk stays, and the guests boot from it.
//
// The hosts keep nothing of that out: with the names that moves used to have (disk.VolumeName, the same wherever the
// guest was) late deletions destroy the disks of "live" and of "cold".
func TestLateCallsOfAMove(t *testing.T) {
	for _, method := range []string{
		"DeleteVolume", "CreateVolume", "UploadVolume", "Migrate", "DefineDomain", "UndefineDomain",
	} {
		for _, power := range []spec.Power{spec.Running, spec.Stopped} {
			for _, times := range []int{1, 3, 9} { // how many calls in a row
				if testing.Short() && times == 3 {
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
	l := newLab(t, 2, false)
	l.lateCreates = method == "CreateVolume"
	l.startController()
	defer func() { l.kill() }()
	l.wantInstances(2)
	l.apply()
	l.setPower(power)
	l.apply()
	began := time.Now()
	for _, drained := range []int{1, 2, 1, 2} {
		l.world.Inject(sim.Fault{Kind: sim.Late, Method: method, After: 10 * time.Minute, Times: times})
		l.setMode(1, spec.ModeActive)
		l.setMode(2, spec.ModeActive)
		l.setMode(drained, spec.ModeDrain)
		l.apply()
		l.apply() // what failed is planned again
		l.world.ClearFaults("*")
	}
	if took := time.Since(began); took > 9*time.Minute {
		t.Fatalf("the moves took %s: nothing came late", took)
	}
	time.Sleep(20 * time.Minute) // virtual
	l.setMode(2, spec.ModeActive)
	l.apply()
	if err := l.c.Housekeeping(t.Context()); err != nil {
		t.Error(err)
	}
	l.checkDisksKept()
	l.setPower(spec.Stopped)
	l.apply()
	l.setPower(spec.Running)
	l.apply()
	l.checkPlanEmpty()
	if l.runningTotal() != 2 {
		t.Errorf("%d guests run, want 2\n%s", l.runningTotal(), l.dump())
	}
}

// checkDisksKept fails unless every recorded disk is where the record says.
func (l *lab) checkDisksKept() {
	l.t.Helper()
	there := map[string]bool{}
	for _, d := range l.world.Truth().Disks {
		there[d.Host+":"+d.Path] = true
	}
	for _, in := range l.rec.State().Instances.All() {
		disks := in.Disks
		if in.Kept != nil {
			disks = append(slices.Clip(disks), in.Kept.Disks...)
		}
		for _, d := range disks {
			if at := strings.TrimSuffix(l.poolPrefix(in.Pool.Shared, in.Host), ":") + ":" + d.Path; !there[at] {
				l.t.Errorf("%s of %s is gone: %s", d.Role, in.Address, at)
			}
		}
	}
}

// TestMoveOntoAnotherFile moves guests to a host whose copy of the image has another name: their disks stand on that.
func TestMoveOntoAnotherFile(t *testing.T) {
	for _, power := range []spec.Power{spec.Running, spec.Stopped} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 2, false)
			l.startController()
			defer l.kill()
			l.setMode(2, spec.ModeDrain)
			l.wantInstances(2)
			l.apply()
			l.setPower(power)
			l.apply()
			there, pool := l.world.OpenDirect("kvm2"), hypervisor.Pool{Path: "/srv/vms"}
			if _, err := there.EnsurePool(t.Context(), pool); err != nil {
				t.Fatal(err)
			}
			given := hypervisor.VolumeSpec{Name: "np-image-000000000000.ok", Format: "raw", Bytes: 1024} // up for good
			if _, err := there.CreateVolume(t.Context(), pool, given); err != nil {
				t.Fatal(err)
			}
			l.setMode(2, spec.ModeActive)
			l.setMode(1, spec.ModeDrain)
			l.apply()
			l.checkConverged()
			for _, d := range l.world.Truth().Disks {
				if strings.Contains(d.Path, "-root-") && d.BackingPath != "/srv/vms/np-image-000000000000-1.qcow2" {
					t.Errorf("%s:%s stands on %q", d.Host, d.Path, d.BackingPath)
				}
			}
			l.setPower(spec.Stopped)
			l.apply()
			l.setPower(spec.Running)
			l.apply()
			l.checkConverged()
			if l.runningTotal() != 2 {
				t.Errorf("%d guests run, want 2\n%s", l.runningTotal(), l.dump())
			}
		})
	}
}

// TestUndoneCreateStaysUndone kills the controller while it undoes a create, with a deletion under way that takes
// effect ten minutes later. Whoever goes on makes no disk of the same name.
func TestUndoneCreateStaysUndone(t *testing.T) {
	for _, at := range []string{"undo config-drive", "undo disks"} {
		t.Run(at, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { killWhileUndoing(t, at) })
		})
	}
}

func killWhileUndoing(t *testing.T, at string) {
	l := newLab(t, 1, false)
	reached, over := make(chan struct{}), make(chan struct{})
	l.opts.Trace = func(_ state.Operation, step string, when operation.TracePoint) {
		if step != at {
			return
		}
		if when == operation.Before {
			l.world.Inject(sim.Fault{Kind: sim.Late, Method: "DeleteVolume", After: 10 * time.Minute, Times: 1})
			return
		}
		close(reached)
		<-over
	}
	l.startController()
	l.wantInstances(1)
	l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "DefineDomain", Times: 1})
	ids := l.approve()
	settled := make(chan error, 1)
	c := l.c
	go func() { settled <- c.AwaitOperations(t.Context(), ids) }()
	<-reached
	l.stop()
	close(over)
	<-settled
	l.kill()
	l.opts.Trace = nil
	l.startController()
	defer l.kill()
	l.apply()
	l.apply() // what failed is planned again
	time.Sleep(20 * time.Minute)
	l.checkDisksKept()
	l.checkPlanEmpty()
	if l.runningTotal() != 1 {
		t.Errorf("%d guests run, want 1\n%s", l.runningTotal(), l.dump())
	}
}

// TestRenamedWhileCreated gives a block another name while it is created. What is defined minutes later, when the
// create was given up, has a UUID of the former name and a stamp of the present one: it is known as nobody's, and
// removed.
func TestRenamedWhileCreated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, true)
		reached, over := make(chan struct{}), make(chan struct{})
		l.opts.Trace = func(_ state.Operation, step string, when operation.TracePoint) {
			if step == "define" && when == operation.Before {
				close(reached)
				<-over
			}
		}
		l.startController()
		l.wantInstances(1)
		l.approve()
		<-reached
		l.spec.Instances[0].Address = "instance.other[0]"
		l.spec.Moved = []spec.Moved{{From: "instance.vm", To: "instance.other"}}
		l.approve()
		l.stop()
		close(over)
		l.kill() // whoever goes on stamps it with its new name
		l.opts.Trace = nil
		l.world.Inject(sim.Fault{Kind: sim.Late, Method: "DefineDomain", After: 10 * time.Minute, Times: 200})
		l.startController()
		defer l.kill()
		l.apply() // what an earlier controller began fails
		l.world.ClearFaults("*")
		l.apply()
		time.Sleep(20 * time.Minute)
		if n := len(l.world.Truth().Domains); n != 2 {
			t.Fatalf("%d domains, want one that came late, too", n)
		}
		if p := l.plan(); !p.Empty() || len(p.Errors) > 0 {
			t.Errorf("it stands in the way: %+v %+v", p.Changes, p.Errors)
		}
		if err := l.c.Housekeeping(t.Context()); err != nil {
			t.Error(err)
		}
		l.checkPlanEmpty()
	})
}

// TestOffAtBothEnds: a guest arrives while nobody can look, a late call defines it at the source again, and both hosts
// lose their power. Which disk is the newest can't be known, so nothing starts it; started by hand where it is, as the
// message says, it goes on there.
func TestOffAtBothEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, false)
		l.world = sim.New(sim.Options{MigrationSpeed: 8 << 20})
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.apply()
		before := l.world.Truth().Domains[0].Definition
		l.setMode(1, spec.ModeDrain)
		l.approve()
		time.Sleep(time.Minute)
		both := func(c sim.Condition) {
			l.world.SetCondition("kvm1", c)
			l.world.SetCondition("kvm2", c)
			time.Sleep(time.Hour)
		}
		both(sim.Cut)
		if err := l.world.OpenDirect("kvm1").DefineDomain(t.Context(), before); err != nil {
			t.Fatal(err)
		}
		both(sim.Down)
		both(sim.Up)
		in, _ := l.rec.State().Instances.Get("instance.vm[0]")
		if in.Phase != state.Frozen || !strings.Contains(in.Why, "by hand") || l.runningTotal() != 0 {
			t.Fatalf("it is %s: %s; guests run on %v\n%s", in.Phase, in.Why, l.runningByHost(), l.dump())
		}
		if err := l.c.Takeover(t.Context(), &l.spec, nil, "test"); err == nil ||
			!strings.Contains(err.Error(), "by hand") || l.runningTotal() != 0 {
			t.Errorf("a takeover chose one of the disks: %v", err)
		}
		if err := l.world.OpenDirect("kvm2").StartDomain(t.Context(), in.UUID); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		l.apply()
		l.checkPlanEmpty()
		if l.runningByHost()["kvm2"] != 1 {
			t.Errorf("guests run on %v\n%s", l.runningByHost(), l.dump())
		}
	})
}

// TestLandedGuestGoesOnThere: a guest was seen to run at the destination of its migration. Then its host loses its
// power, a late call defines it at the source again, and another leader finds it off at both ends: it goes on where it
// wrote last.
func TestLandedGuestGoesOnThere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, false)
		l.startController()
		defer func() { l.kill() }()
		l.wantInstances(1)
		l.apply()
		before := l.world.Truth().Domains[0].Definition
		reached, over := make(chan struct{}), make(chan struct{})
		l.opts.Trace = func(_ state.Operation, step string, when operation.TracePoint) {
			if step == "moved" && when == operation.Before {
				close(reached)
				<-over
			}
		}
		l.kill()
		l.startController()
		l.setMode(1, spec.ModeDrain)
		l.approve()
		<-reached
		l.stop()
		close(over)
		l.world.SetCondition("kvm2", sim.Down)
		if err := l.world.OpenDirect("kvm1").DefineDomain(t.Context(), before); err != nil {
			t.Fatal(err)
		}
		l.world.SetCondition("kvm2", sim.Up)
		if on := l.runningTotal(); on != 0 {
			t.Fatalf("%d guests run", on)
		}
		l.kill()
		l.opts.Trace = nil
		l.startController()
		l.apply()
		l.apply()
		l.checkDisksKept()
		l.checkConverged()
		if l.runningByHost()["kvm2"] != 1 {
			t.Errorf("guests are on %v\n%s", l.runningByHost(), l.dump())
		}
	})
}

// TestBothDefinitionsAreRemovedLate: the source's definition of a cold move was to be removed, and nobody knows what
// came of that. What is at the destination stays then, for the source's may go at any time.
func TestBothDefinitionsAreRemovedLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, false)
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.setPower(spec.Stopped)
		l.apply()
		l.world.Inject(sim.Fault{
			Kind: sim.Late, Host: "kvm1", Method: "UndefineDomain", After: 75 * time.Second, Times: 200,
		})
		l.world.Inject(sim.Fault{
			Kind: sim.Late, Host: "kvm2", Method: "UndefineDomain", After: 14 * time.Second, Times: 200,
		})
		l.setMode(1, spec.ModeDrain)
		l.apply()
		l.world.ClearFaults("*")
		time.Sleep(5 * time.Minute)
		l.apply()
		l.checkDisksKept()
		l.checkPlanEmpty()
		for _, d := range l.world.Truth().Domains {
			if d.Host != "kvm2" {
				t.Errorf("it is on %s\n%s", d.Host, l.dump())
			}
		}
	})
}

// TestSourceKeepsItsDefinition: a clear no is believed. The guest stays where it was, and nothing of the move is left.
func TestSourceKeepsItsDefinition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, false)
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.setPower(spec.Stopped)
		l.apply()
		l.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm1", Method: "UndefineDomain", Times: 200})
		l.setMode(1, spec.ModeDrain)
		l.apply()
		l.checkInvariants()
		in, _ := l.rec.State().Instances.Get("instance.vm[0]")
		if in.Host != "host.kvm1" || in.Phase != state.Active {
			t.Errorf("it is %s on %s\n%s", in.Phase, in.Host, l.dump())
		}
	})
}

// TestMigrationComesLate lets migrations take effect a little later than they were waited for: while they are tried
// again, while they are undone, and after that. The record follows the guests, and their disks.
func TestMigrationComesLate(t *testing.T) {
	for _, after := range []time.Duration{
		time.Millisecond, 5 * time.Millisecond, 15 * time.Millisecond, 50 * time.Millisecond, 200 * time.Millisecond,
		700 * time.Millisecond,
		2 * time.Second, 20 * time.Second, time.Minute,
	} {
		for times := range 6 {
			t.Run(fmt.Sprintf("%s/%d", after, times+1), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l := newLab(t, 2, false)
					l.world = sim.New(sim.Options{Latency: time.Millisecond, MigrationSpeed: 4 << 30})
					l.startController()
					defer l.kill()
					l.wantInstances(2)
					l.apply()
					l.world.Inject(sim.Fault{Kind: sim.Late, Method: "Migrate", After: after, Times: times + 1})
					l.setMode(1, spec.ModeDrain)
					l.apply()
					l.world.ClearFaults("*")
					time.Sleep(5 * time.Minute)
					if err := l.c.Housekeeping(t.Context()); err != nil {
						t.Error(err)
					}
					l.apply()
					l.checkDisksKept()
					l.checkPlanEmpty()
					if l.runningByHost()["kvm2"] != 2 {
						t.Errorf("guests are on %v\n%s", l.runningByHost(), l.dump())
					}
				})
			})
		}
	}
}
