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

// TestMoveOntoAnotherFile moves guests to a host that caches their image under another name. Their disks must be backed
// by that file.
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
			given := hypervisor.VolumeSpec{Name: debianFile + ".ok", Format: "raw", Bytes: 1024} // retired
			if _, err := there.CreateVolume(t.Context(), pool, given); err != nil {
				t.Fatal(err)
			}
			l.setMode(2, spec.ModeActive)
			l.setMode(1, spec.ModeDrain)
			l.apply()
			l.checkConverged()
			for _, d := range l.world.Truth().Disks {
				if strings.Contains(d.Path, "-root-") && d.BackingPath != "/srv/vms/"+debianFile+"-1.qcow2" {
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

// TestRenamedWhileCreated renames a block during its create. A late call defines the domain after the create was
// abandoned, with the old name's UUID and the new name's stamp. It is recognized as an orphan and removed.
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
		l.kill() // the next controller stamps it with the new name
		l.opts.Trace = nil
		l.world.Inject(sim.Fault{Kind: sim.Late, Method: "DefineDomain", After: 10 * time.Minute, Times: 200})
		l.startController()
		defer l.kill()
		l.apply() // the earlier controller's operation fails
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

// TestOffAtBothEnds: a guest arrives unobserved, a late call defines it at the source again, and both hosts lose power.
// The newest disk can't be determined, so the guest isn't started. Once started by hand, it stays on that host.
func TestOffAtBothEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, false)
		defer l.kill()
		l.arriveUnseenAndLosePower(t)
		l.setBothHosts(sim.Up)
		in, _ := l.rec.State().Instances.Get("instance.vm[0]")
		if in.Phase != state.Frozen || !strings.Contains(in.Why, "novaplan resolve") || l.runningTotal() != 0 {
			t.Fatalf("it is %s: %s; guests run on %v\n%s", in.Phase, in.Why, l.runningByHost(), l.dump())
		}
		if err := l.c.Takeover(t.Context(), &l.spec, nil, "test"); err == nil ||
			!strings.Contains(err.Error(), "novaplan resolve") || l.runningTotal() != 0 {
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

// TestOffBesideAFencedEnd: as above, but only one of the hosts comes back, and the other is fenced. That doesn't tell
// which disks are the newest either.
func TestOffBesideAFencedEnd(t *testing.T) {
	for alive, fenced := range map[string]int{"kvm1": 2, "kvm2": 1} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 2, false)
			defer l.kill()
			l.arriveUnseenAndLosePower(t)
			l.world.SetCondition(alive, sim.Up)
			l.setMode(1, spec.ModeActive)
			l.setMode(fenced, spec.ModeFenced)
			l.approve()
			time.Sleep(time.Hour)
			in, _ := l.rec.State().Instances.Get("instance.vm[0]")
			if in.Phase != state.Frozen || !strings.Contains(in.Why, alive+" is off") || l.runningTotal() != 0 {
				t.Fatalf("it is %s: %s; guests run on %v\n%s", in.Phase, in.Why, l.runningByHost(), l.dump())
			}
			if err := l.world.OpenDirect(alive).StartDomain(t.Context(), in.UUID); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Hour)
			in, _ = l.rec.State().Instances.Get("instance.vm[0]")
			if in.Phase != state.Active || l.hostName(in.Host) != alive || l.runningByHost()[alive] != 1 {
				t.Errorf("it is %s on %s; guests run on %v\n%s", in.Phase, in.Host, l.runningByHost(), l.dump())
			}
		})
	}
}

// arriveUnseenAndLosePower leaves a guest defined at both ends of its live migration, with both hosts down.
func (l *lab) arriveUnseenAndLosePower(t *testing.T) {
	l.world = sim.New(sim.Options{MigrationSpeed: 8 << 20})
	l.startController()
	l.wantInstances(1)
	l.apply()
	before := l.world.Truth().Domains[0].Definition
	l.setMode(1, spec.ModeDrain)
	l.approve()
	time.Sleep(time.Minute)
	l.setBothHosts(sim.Cut)
	if err := l.world.OpenDirect("kvm1").DefineDomain(t.Context(), before); err != nil {
		t.Fatal(err)
	}
	l.setBothHosts(sim.Down)
}

func (l *lab) setBothHosts(c sim.Condition) {
	l.world.SetCondition("kvm1", c)
	l.world.SetCondition("kvm2", c)
	time.Sleep(time.Hour)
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

// TestBothDefinitionsAreRemovedLate: in a cold migration, undefining the source has an unknown outcome. The
// destination's definition must stay, because the source's may vanish at any time.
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

// TestSourceKeepsItsDefinition: the source definitely refuses to undefine the domain. The guest stays there, and the
// migration leaves nothing behind.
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

// A config drive in the trash is still on the host, so it wouldn't keep a late migration out.
func TestUndoneMigrationDeletesItsConfigDriveAfterARefusal(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		l.applyOnFirst()
		l.kill()
		l.world.Inject(sim.Fault{Kind: sim.Break, Method: "Migrate"})
		l.startWithHook("migrate", operation.Before, func() {
			l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "ListDomains", Host: "kvm2", Times: 1})
		})
		l.setMode(1, spec.ModeDrain)
		l.tryToApply(time.Hour)
		if op := l.lastOperation(state.Migrate); op.Phase == state.Revoking || l.rec.State().Trash.Len() > 0 {
			t.Errorf("the migration is %s, with %d in the trash\n%s", op.Phase, l.rec.State().Trash.Len(), l.dump())
		}
	})
}
