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
	for name, edit := range map[string]func(*fleet){
		"vCPUs":      func(f *fleet) { f.spec.Flavors[0].VCPUs++ },
		"memory":     func(f *fleet) { f.spec.Flavors[0].RAM /= 2 },
		"added disk": func(f *fleet) { f.spec.Flavors[0].Swap = 1024 },
		"revertible": (*fleet).growRevertibly,
	} {
		for _, c := range []startInResize{
			{spec.Running, "grow", false}, {spec.Running, "define", false}, {spec.Running, "start", false},
			{spec.Stopped, "grow", false}, {spec.Stopped, "define", false}, {spec.Stopped, "start", false},
			{spec.Running, "undo start", true}, {spec.Running, "undo define", true}, {spec.Running, "undo grow", true},
		} {
			t.Run(fmt.Sprintf("%s/%s/%s", name, c.power, c.before), func(t *testing.T) {
				inFleet(t, func(_ *testing.T, f *fleet) { c.run(f, edit) })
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

func (c startInResize) run(f *fleet, edit func(*fleet)) {
	in, _ := f.stoppedGuest()
	f.setPower(c.power)
	f.apply()
	f.kill()
	written := make(chan sim.Data, 1)
	f.startWithHook(c.before, operation.Before, func() { written <- f.workByHand("kvm1", in.UUID, 8) })
	if edit(f); c.startFails {
		f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "StartDomain", Times: 1})
	}
	f.approve()
	time.Sleep(time.Hour)
	if len(written) == 0 {
		f.t.Fatalf("there was no step %q\n%s", c.before, f.dump())
	}
	want := <-written
	f.checkGuestSees(in.Address, want)
	f.checkRunsWithRecordedSize()

	f.setPower(spec.Running)
	f.apply()
	f.checkGuestSees(in.Address, want)
	f.checkRunsWithRecordedSize()
	f.checkPlanEmpty()
	f.checkInvariants()
}

func TestResumedResizeAcceptsAGuestThatWasStartedWithTheNewSize(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		in, _ := f.stoppedGuest()
		f.grow()
		f.world.Inject(sim.Fault{Kind: sim.Delay, Method: "DefineDomain", After: 10 * time.Second, Times: 1})
		f.approve()
		time.Sleep(5 * time.Second)
		f.kill()
		time.Sleep(time.Minute)
		want := f.workByHand("kvm1", in.UUID, 8)
		if f.rec.State().OpenOperations() == 0 {
			t.Fatal("the resize was not interrupted")
		}
		f.resumeWork()
		f.checkGuestSees(in.Address, want)
		f.checkRunsWithRecordedSize()
		if got := f.only().Flavor; got != "flavor.large" {
			t.Errorf("it has %s\n%s", got, f.dump())
		}
	})
}

func TestResumedResizeDoesNotStopAGuestThatWasStartedByHand(t *testing.T) {
	for _, before := range []string{"shutdown", "copy", "kept", "grow", "define", "start", "verify"} {
		t.Run(before, func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *fleet) {
				in, _ := f.stoppedGuest()
				f.growRevertibly()
				f.interruptBefore(before)
				want := f.workByHand("kvm1", in.UUID, 8)
				for _, method := range []string{"ShutdownDomain", "DestroyDomain"} { // Either would park the resize.
					f.world.Inject(sim.Fault{Kind: sim.Drop, Method: method})
				}
				f.resumeWork()
				f.checkGuestSees(in.Address, want)
				f.checkRunsWithRecordedSize()
			})
		})
	}
}

// The undo would take an added disk away from under the saved memory.
func TestResumedResizeOfAGuestThatWasSuspendedSince(t *testing.T) {
	for name, interrupt := range map[string]func(*fleet){
		"old size": func(f *fleet) { f.interruptBefore("define") },
		"new size": func(f *fleet) { f.interruptDefinition() },
	} {
		t.Run(name, func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *fleet) {
				in, _ := f.stoppedGuest()
				f.grow()
				interrupt(f)
				f.workByHand("kvm1", in.UUID, 8)
				f.must(f.openHost(1).SaveDomain(t.Context(), in.UUID))
				f.resumeWork()
				f.workByHand("kvm1", in.UUID, 9)
				if name == "new size" {
					f.checkRunsWithRecordedSize()
				} else if got := f.only().Flavor; got != in.Flavor {
					t.Errorf("it has %s\n%s", got, f.dump())
				}
			})
		})
	}
}

func TestResumedResizeKeepsTheAddedDiskOfAGuestThatStaysSuspended(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		in, _ := f.stoppedGuest()
		f.spec.Flavors[0].Swap = 1024
		f.interruptDefinition()
		f.workByHand("kvm1", in.UUID, 8)
		f.must(f.openHost(1).SaveDomain(t.Context(), in.UUID))
		f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "StartDomain"})
		if f.resumeWork(); f.only().Phase != state.Frozen {
			t.Fatal(f.dump())
		}
		f.world.ClearFaults("")
		f.workByHand("kvm1", in.UUID, 9)
		time.Sleep(time.Hour)
		if f.checkRunsWithRecordedSize(); len(f.only().Disks) <= len(in.Disks) || f.only().Phase != state.Active {
			t.Error(f.dump())
		}
	})
}

// A host that shuts down suspends its guests, which fails the resize in its last step.
func TestUndoneResizeOfAGuestThatWasSuspendedWithTheNewSize(t *testing.T) {
	for _, c := range []struct{ addsDisk, refuses bool }{{false, false}, {true, false}, {true, true}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *fleet) {
				in, _ := f.stoppedGuest()
				f.setPower(spec.Running)
				f.spec.Instances[0].Update = &spec.Update{MaxParallel: 1, MinHealthyTime: time.Minute}
				f.apply()
				f.kill()
				f.startWithHook("healthy", operation.Before, func() {
					f.must(f.openHost(1).SaveDomain(t.Context(), in.UUID))
					if c.refuses {
						f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "StartDomain"})
					}
				})
				f.spec.Flavors[0].VCPUs++
				if c.addsDisk {
					f.spec.Flavors[0].Swap = 1024
				}
				f.approve()
				time.Sleep(time.Hour)
				if c.refuses {
					if f.only().Phase != state.Frozen {
						t.Fatal(f.dump())
					}
					f.world.ClearFaults("")
					f.workByHand("kvm1", in.UUID, 9)
					time.Sleep(time.Hour)
				}
				if f.checkRunsWithRecordedSize(); f.only().Size != in.Size || f.rec.State().OpenOperations() > 0 {
					t.Error(f.dump())
				}
				for _, op := range f.rec.State().Operations.All() {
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
	inFleet(t, func(t *testing.T, f *fleet) {
		in, _ := f.stoppedGuest()
		f.grow()
		f.interruptBefore("was-on")
		f.workByHand("kvm1", in.UUID, 8)
		f.must(f.openHost(1).SaveDomain(t.Context(), in.UUID))
		if f.resumeWork(); f.runningTotal() > 0 || f.only().Size != in.Size || f.rec.State().OpenOperations() > 0 {
			t.Error(f.dump())
		}
	})
}

// applyWithRestarts applies the plan while somebody starts the guest anew before each of the steps.
func (f *fleet) applyWithRestarts(steps ...string) {
	f.kill()
	uuid := f.only().UUID
	f.opts.Trace = func(_ state.Operation, step string, when operation.TracePoint) {
		if when == operation.Before && slices.Contains(steps, step) {
			_ = f.openHost(1).DestroyDomain(f.t.Context(), uuid)
			f.workByHand("kvm1", uuid, 8)
		}
	}
	f.startController()
	f.approve()
	time.Sleep(time.Hour)
}

func TestUndoneResizeRestartsAGuestThatWasStartedByHand(t *testing.T) {
	inFleet(t, func(_ *testing.T, f *fleet) {
		f.stoppedGuest()
		f.grow()
		f.applyWithRestarts("define", "undo define")
		f.checkRunsWithRecordedSize()
	})
}

func TestResizeOfDisksAloneAcceptsAGuestThatWasStartedOnThem(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.stoppedGuest()
		f.spec.Flavors[0].Disk *= 2
		f.applyWithRestarts("define")
		for _, op := range f.rec.State().Operations.All() {
			if op.Phase != state.Done {
				t.Errorf("%s is %s: %s", op.Action, op.Phase, op.Error)
			}
		}
	})
}

func TestStoppedGuestThatIsStartedOnItsOldDisksKeepsThem(t *testing.T) {
	rebuild := plan.Ask{Action: plan.AskRebuild, Instance: "instance.vm[0]"}
	revert := ask(plan.Ask{Action: plan.AskRevert, Instance: "instance.vm[0]"})
	for name, request := range map[string]func(*fleet){
		"rebuild":          ask(rebuild),
		"revert a rebuild": func(f *fleet) { f.do(rebuild); revert(f) },
		"revert a resize":  func(f *fleet) { f.growRevertibly(); f.apply(); revert(f) },
	} {
		t.Run(name, func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *fleet) {
				f.stoppedGuest()
				request(f)
				root := f.only().Disks[0].Path
				f.applyWithRestarts("define")
				f.checkRunsWithRecordedSize()
				if f.only().Disks[0].Path != root || f.rec.State().OpenOperations() > 0 {
					t.Errorf("it is not settled on %s\n%s", root, f.dump())
				}
				f.checkInvariants()
			})
		})
	}
}

func (f *fleet) checkRunsWithRecordedSize() {
	f.t.Helper()
	in := f.only()
	d, err := f.openHost(1).GetDomain(f.t.Context(), in.UUID)
	f.must(err)
	if size := in.Nominal(); !d.Power.Active() || d.Next != nil || d.VCPUs != size.VCPUs ||
		d.MemoryMiB != size.MemoryMiB || len(d.Disks) != len(in.Disks) || !in.HasDisks(d.Disks) {
		f.t.Fatalf("it is %s with %+v; the record has %+v", d.Power, d.Hardware(), size)
	}
}
