package reconcile_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

func TestGuestThatIsStartedDuringAResizeHasTheRecordedSize(t *testing.T) {
	for name, edit := range map[string]func(*lab){
		"vCPUs":      func(l *lab) { l.spec.Flavors[0].VCPUs++ },
		"memory":     func(l *lab) { l.spec.Flavors[0].RAM /= 2 },
		"added disk": func(l *lab) { l.spec.Flavors[0].Swap = 1024 },
		"revertible": (*lab).growRevertibly,
	} {
		for _, c := range []startInResize{
			{spec.Running, "grow", false}, {spec.Running, "define", false}, {spec.Running, "start", false},
			{spec.Stopped, "grow", false}, {spec.Stopped, "define", false}, {spec.Stopped, "start", false},
			{spec.Running, "undo start", true}, {spec.Running, "undo define", true}, {spec.Running, "undo grow", true},
		} {
			t.Run(fmt.Sprintf("%s/%s/%s", name, c.power, c.before), func(t *testing.T) {
				inLab(t, func(_ *testing.T, l *lab) { c.run(l, edit) })
			})
		}
	}
}

// startInResize is a resize in which somebody starts the guest before a step.
type startInResize struct {
	power      spec.Power
	before     string
	startFails bool
}

func (c startInResize) run(l *lab, edit func(*lab)) {
	in, _ := l.stoppedGuest()
	l.setPower(c.power)
	l.apply()
	l.kill()
	written := make(chan sim.Data, 1)
	l.startWithHook(c.before, operation.Before, func() { written <- l.workByHand("kvm1", in.UUID, 8) })
	if edit(l); c.startFails {
		l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "StartDomain", Times: 1})
	}
	l.approve()
	time.Sleep(time.Hour)
	if len(written) == 0 {
		l.t.Fatalf("there was no step %q\n%s", c.before, l.dump())
	}
	want := <-written
	l.checkGuestSees(in.Address, want)
	l.checkRunsWithRecordedSize()

	l.setPower(spec.Running)
	l.apply()
	l.checkGuestSees(in.Address, want)
	l.checkRunsWithRecordedSize()
	l.checkPlanEmpty()
	l.checkInvariants()
}

func TestResumedResizeAcceptsAGuestThatWasStartedWithTheNewSize(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		in, _ := l.stoppedGuest()
		l.grow()
		l.world.Inject(sim.Fault{Kind: sim.Delay, Method: "DefineDomain", After: 10 * time.Second, Times: 1})
		l.approve()
		time.Sleep(5 * time.Second)
		l.kill()
		time.Sleep(time.Minute)
		want := l.workByHand("kvm1", in.UUID, 8)
		if l.rec.State().OpenOperations() == 0 {
			t.Fatal("the resize was not interrupted")
		}
		l.resumeWork()
		l.checkGuestSees(in.Address, want)
		l.checkRunsWithRecordedSize()
		if got := l.only().Flavor; got != "flavor.large" {
			t.Errorf("it has %s\n%s", got, l.dump())
		}
	})
}

func TestResumedResizeDoesNotStopAGuestThatWasStartedByHand(t *testing.T) {
	for _, before := range []string{"shutdown", "copy", "kept", "grow", "define", "start", "verify"} {
		t.Run(before, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				in, _ := l.stoppedGuest()
				l.growRevertibly()
				l.interruptBefore(before)
				want := l.workByHand("kvm1", in.UUID, 8)
				for _, method := range []string{"ShutdownDomain", "DestroyDomain"} { // Either would park the resize.
					l.world.Inject(sim.Fault{Kind: sim.Drop, Method: method})
				}
				l.resumeWork()
				l.checkGuestSees(in.Address, want)
				l.checkRunsWithRecordedSize()
			})
		})
	}
}

// The undo would take an added disk away from under the saved memory.
func TestResumedResizeOfAGuestThatWasSuspendedSince(t *testing.T) {
	for name, interrupt := range map[string]func(*lab){
		"old size": func(l *lab) { l.interruptBefore("define") },
		"new size": func(l *lab) { l.interruptDefinition() },
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				in, _ := l.stoppedGuest()
				l.grow()
				interrupt(l)
				l.workByHand("kvm1", in.UUID, 8)
				l.must(l.openHost(1).SaveDomain(t.Context(), in.UUID))
				l.resumeWork()
				l.workByHand("kvm1", in.UUID, 9)
				if name == "new size" {
					l.checkRunsWithRecordedSize()
				} else if got := l.only().Flavor; got != in.Flavor {
					t.Errorf("it has %s\n%s", got, l.dump())
				}
			})
		})
	}
}

func TestResumedResizeKeepsTheAddedDiskOfAGuestThatStaysSuspended(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		in, _ := l.stoppedGuest()
		l.spec.Flavors[0].Swap = 1024
		l.interruptDefinition()
		l.workByHand("kvm1", in.UUID, 8)
		l.must(l.openHost(1).SaveDomain(t.Context(), in.UUID))
		l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "StartDomain"})
		if l.resumeWork(); l.only().Phase != state.Frozen {
			t.Fatal(l.dump())
		}
		l.world.ClearFaults("")
		l.workByHand("kvm1", in.UUID, 9)
		time.Sleep(time.Hour)
		if l.checkRunsWithRecordedSize(); len(l.only().Disks) <= len(in.Disks) || l.only().Phase != state.Active {
			t.Error(l.dump())
		}
	})
}

// A host that shuts down suspends its guests, which fails the resize in its last step.
func TestUndoneResizeOfAGuestThatWasSuspendedWithTheNewSize(t *testing.T) {
	for _, c := range []struct{ addsDisk, refuses bool }{{false, false}, {true, false}, {true, true}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				in, _ := l.stoppedGuest()
				l.setPower(spec.Running)
				l.spec.Instances[0].Update = &spec.Update{MaxParallel: 1, MinHealthyTime: time.Minute}
				l.apply()
				l.kill()
				l.startWithHook("healthy", operation.Before, func() {
					l.must(l.openHost(1).SaveDomain(t.Context(), in.UUID))
					if c.refuses {
						l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "StartDomain"})
					}
				})
				l.spec.Flavors[0].VCPUs++
				if c.addsDisk {
					l.spec.Flavors[0].Swap = 1024
				}
				l.approve()
				time.Sleep(time.Hour)
				if c.refuses {
					if l.only().Phase != state.Frozen {
						t.Fatal(l.dump())
					}
					l.world.ClearFaults("")
					l.workByHand("kvm1", in.UUID, 9)
					time.Sleep(time.Hour)
				}
				if l.checkRunsWithRecordedSize(); l.only().Size != in.Size || l.rec.State().OpenOperations() > 0 {
					t.Error(l.dump())
				}
				for _, op := range l.rec.State().Operations.All() {
					if strings.Contains(op.Error, "undoing") {
						t.Errorf("the finished undo still says what held it up: %s", op.Error)
					}
				}
			})
		})
	}
}

// A later leader would otherwise resume it, to see which size it has.
func TestResizeOfAGuestThatWasSuspendedSinceThePlanFailsAtOnce(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		in, _ := l.stoppedGuest()
		l.grow()
		l.interruptBefore("was-on")
		l.workByHand("kvm1", in.UUID, 8)
		l.must(l.openHost(1).SaveDomain(t.Context(), in.UUID))
		if l.resumeWork(); l.runningTotal() > 0 || l.only().Size != in.Size || l.rec.State().OpenOperations() > 0 {
			t.Error(l.dump())
		}
	})
}

// applyWithRestarts applies the plan while somebody starts the guest anew before each of the steps.
func (l *lab) applyWithRestarts(steps ...string) {
	l.kill()
	uuid := l.only().UUID
	l.opts.Trace = func(_ state.Operation, step string, when operation.TracePoint) {
		if when == operation.Before && slices.Contains(steps, step) {
			_ = l.openHost(1).DestroyDomain(l.t.Context(), uuid)
			l.workByHand("kvm1", uuid, 8)
		}
	}
	l.startController()
	l.approve()
	time.Sleep(time.Hour)
}

func TestUndoneResizeRestartsAGuestThatWasStartedByHand(t *testing.T) {
	inLab(t, func(_ *testing.T, l *lab) {
		l.stoppedGuest()
		l.grow()
		l.applyWithRestarts("define", "undo define")
		l.checkRunsWithRecordedSize()
	})
}

func TestResizeOfDisksAloneAcceptsAGuestThatWasStartedOnThem(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.stoppedGuest()
		l.spec.Flavors[0].Disk *= 2
		l.applyWithRestarts("define")
		for _, op := range l.rec.State().Operations.All() {
			if op.Phase != state.Done {
				t.Errorf("%s is %s: %s", op.Action, op.Phase, op.Error)
			}
		}
	})
}

func TestStoppedGuestThatIsStartedOnItsOldDisksKeepsThem(t *testing.T) {
	rebuild := plan.Ask{Action: plan.AskRebuild, Instance: "instance.vm[0]"}
	revert := ask(plan.Ask{Action: plan.AskRevert, Instance: "instance.vm[0]"})
	for name, request := range map[string]func(*lab){
		"rebuild":          ask(rebuild),
		"revert a rebuild": func(l *lab) { l.do(rebuild); revert(l) },
		"revert a resize":  func(l *lab) { l.growRevertibly(); l.apply(); revert(l) },
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				l.stoppedGuest()
				request(l)
				root := l.only().Disks[0].Path
				l.applyWithRestarts("define")
				l.checkRunsWithRecordedSize()
				if l.only().Disks[0].Path != root || l.rec.State().OpenOperations() > 0 {
					t.Errorf("it is not settled on %s\n%s", root, l.dump())
				}
				l.checkInvariants()
			})
		})
	}
}

func (l *lab) checkRunsWithRecordedSize() {
	l.t.Helper()
	in := l.only()
	d, err := l.openHost(1).GetDomain(l.t.Context(), in.UUID)
	l.must(err)
	if size := in.Nominal(); !d.Power.Active() || d.Next != nil || d.VCPUs != size.VCPUs ||
		d.MemoryMiB != size.MemoryMiB || len(d.Disks) != len(in.Disks) || !in.HasDisks(d.Disks) {
		l.t.Fatalf("it is %s with %+v; the record has %+v", d.Power, d.Hardware(), size)
	}
}
