package reconcile_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// unconfirmed sets up two guests with unconfirmed resizes.
func unconfirmed(f *fleet) {
	f.wantInstances(2)
	f.apply()
	f.growRevertibly()
}

// TestRevertBringsBackWhatThereWas checks the guests' disks before a resize, during its window, and after a revert.
func TestRevertBringsBackWhatThereWas(t *testing.T) {
	for _, how := range []string{"command", "window"} {
		t.Run(how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { revertBack(t, how == "command") })
		})
	}
}

func revertBack(t *testing.T, asked bool) {
	f := newFleet(t, 1, false)
	f.startController()
	defer f.kill()
	unconfirmed(f)
	f.apply()
	in, _ := f.rec.State().Instances.Get("instance.vm[0]")
	if in.Kept == nil || in.Nominal().MemoryMiB != 4096 || in.Kept.Size.MemoryMiB == 4096 {
		t.Fatalf("after the resize: %+v", in)
	}
	kept := in.Kept.Disks
	for i := range f.spec.Instances {
		f.spec.Instances[i].Resize = &spec.Resize{
			Confirm: spec.ConfirmManual, Window: 24 * time.Hour, OnExpiry: spec.RevertResize,
		}
	}
	f.apply()
	f.checkPlanEmpty()
	if asked {
		f.asks = []plan.Ask{{Action: plan.AskRevert, Instance: "instance.vm"}}
	} else {
		time.Sleep(24 * time.Hour)
	}
	f.apply()
	f.checkPlanEmpty() // though the flavor of the spec is still the larger one
	back, _ := f.rec.State().Instances.Get("instance.vm[0]")
	if back.Kept != nil || back.Size != in.Kept.Size || back.Flavor != in.Kept.Flavor || back.Disks[0] != kept[0] {
		t.Errorf("after it was reverted: %+v, want the size and disks of %+v", back, in.Kept)
	}
	for _, d := range f.world.Truth().Domains {
		if d.Definition.MemoryMiB != in.Kept.Size.MemoryMiB ||
			!slices.ContainsFunc(d.Disks, func(p string) bool { return strings.HasSuffix(p, ".qcow2") }) {
			t.Errorf("%s has %d MiB and %v", d.Name, d.Definition.MemoryMiB, d.Disks)
		}
	}
	if p := f.plan(); len(p.Warnings) != 2 || p.Warnings[0].Code != plan.CodeReverted {
		t.Errorf("warnings: %+v", p.Warnings)
	}

	for i := range f.spec.Instances { // switch flavors and back, which requests the reverted size again
		f.spec.Instances[i].Flavor = in.Kept.Flavor
	}
	f.apply()
	f.grow()
	f.apply()
	if again, _ := f.rec.State().Instances.Get("instance.vm[0]"); again.Nominal().MemoryMiB != 4096 {
		t.Errorf("it isn't resized again: %+v", again)
	}
	f.passDays(3)
	f.checkInvariants()
}

// TestRevertOfAnUnreadyResize: a resize whose guest doesn't get ready fails, but keeps its new size and its copies. A
// revert brings back what the guest wrote last before it, and puts its later writes in the trash.
func TestRevertOfAnUnreadyResize(t *testing.T) {
	for _, how := range []string{"command", "window"} {
		t.Run(how, func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *fleet) {
				f.wantInstances(1)
				f.check(nil)
				f.apply()
				size, before := f.only().Size, f.writeAll(1)
				f.growRevertibly()
				f.spec.Instances[0].Resize.Window, f.spec.Instances[0].Resize.OnExpiry = time.Hour, spec.RevertResize
				f.failBoots(1)
				f.apply()
				op := f.lastOperation(state.Resize)
				if _, isUnready := op.Lack(); op.Phase != state.Failed || !isUnready || f.only().Kept == nil {
					t.Fatalf("the resize is %s, and has kept %+v\n%s", op.Phase, f.only().Kept, f.dump())
				}
				f.checkSees("after the resize", before)
				after := f.writeAll(2)

				f.failBoots(0)
				if how == "command" {
					ask(revertAll)(f)
				} else {
					time.Sleep(time.Hour)
				}
				f.apply()
				f.checkSees("after the revert", before)
				if in := f.only(); in.Size != size || in.Kept != nil || !f.isInTrash(after[0]) {
					t.Errorf("after the revert, it is %+v, and the trash has %v", in, f.trashedFiles())
				}
			})
		})
	}
}

// TestUnconfirmedStays: operations that would orphan the copies are refused until the resize is confirmed or reverted.
func TestUnconfirmedStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		f.startController()
		defer f.kill()
		unconfirmed(f)
		f.apply()
		asked := plan.Options{Asks: []plan.Ask{{Action: plan.AskRebuild, Instance: "instance.vm"}}}
		if p, _, err := f.c.Plan(t.Context(), nil, asked); err != nil || !p.Empty() || len(p.Errors) != 2 ||
			p.Errors[0].Code != plan.CodeUnconfirmed {
			t.Errorf("a rebuild: %+v %+v %v", p.Changes, p.Errors, err)
		}
		f.setMode(1, spec.ModeDrain)
		f.setMode(2, spec.ModeDrain)
		if p := f.plan(); len(p.Operations) > 0 || !strings.Contains(fmt.Sprint(p.Unplaced), plan.CodeUnconfirmed) {
			t.Errorf("a drain: %+v %+v", p.Changes, p.Unplaced)
		}
	})
}

// TestColdMoveKeepsItsSource: with manual confirmation, a drain's cold move keeps its source files for the window.
func TestColdMoveKeepsItsSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.spec.Instances[0].Resize = &spec.Resize{
			Confirm: spec.ConfirmManual, Window: 48 * time.Hour, OnExpiry: spec.ConfirmResize,
		}
		f.setPower(spec.Stopped)
		f.applyOnFirst()
		in := f.only()
		f.applyEach(drainFirst, func(f *fleet) { f.setPower(spec.Running) })
		kept := func() (n int) {
			for _, d := range in.Disks {
				if f.files()[d.Path] {
					n++
				}
			}
			return n
		}
		time.Sleep(47 * time.Hour)
		if err := f.c.Housekeeping(t.Context()); err != nil || kept() != len(in.Disks) {
			t.Errorf("%d of %d files are left: %v\n%v", kept(), len(in.Disks), err, f.files())
		}
		time.Sleep(2 * time.Hour)
		if err := f.c.Housekeeping(t.Context()); err != nil || kept() != 0 || f.runningTotal() != 1 {
			t.Errorf("%d of %d files are left after the window: %v", kept(), len(in.Disks), err)
		}
		f.checkInvariants()
	})
}

// TestCopiesAfterAFailedResize: a resize that failed has left a larger disk than the record says. It is copied like any
// other.
func TestCopiesAfterAFailedResize(t *testing.T) {
	for name, then := range map[string]func(*fleet){
		"resize again": func(*fleet) {},
		"snapshot": func(f *fleet) {
			f.spec.Instances[0].Flavor = "flavor.small"
			f.asks = []plan.Ask{{Action: plan.AskSnapshot, Instance: "instance.vm[0]"}}
		},
		"shelve": func(f *fleet) { f.spec.Instances[0].Flavor = "flavor.small"; f.setPower(spec.Shelved) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 2, false)
				f.startController()
				defer f.kill()
				f.wantInstances(1)
				f.apply()
				f.growRevertibly()
				f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "StartDomain", Times: 1})
				phases := func(want state.Phase) {
					t.Helper()
					ids := f.approve()
					_ = f.c.AwaitOperations(t.Context(), ids)
					for _, id := range ids {
						if op, _ := f.rec.State().Operations.Get(id); op.Phase != want {
							t.Errorf("%s is %s, want %s: %s", op.Action, op.Phase, want, op.Error)
						}
					}
				}
				phases(state.Failed)
				then(f)
				phases(state.Done)
				f.checkInvariants()
				f.setPower(spec.Running)
				f.apply()
				f.checkPlanEmpty()
				if f.runningTotal() != 1 {
					t.Errorf("guests run on %v\n%s", f.runningByHost(), f.dump())
				}
			})
		})
	}
}

// TestTakeoverKeepsTheWayBack: the copies that a resize keeps aren't reported as orphaned files to delete.
func TestTakeoverKeepsTheWayBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		unconfirmed(f)
		f.apply()
		f.loseRecord()
		defer func() { f.kill() }()
		if left := f.takeover(); len(left) > 0 {
			t.Errorf("files are left: %v", left)
		}
		if in, _ := f.rec.State().Instances.Get("instance.vm[0]"); in == nil || in.Kept == nil {
			t.Errorf("the way back is lost: %+v", in)
		}
	})
}

// TestRevertOutlivesTheRecord: a rebuilt record doesn't repeat a reverted resize, unless another size was requested in
// between.
func TestRevertOutlivesTheRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		unconfirmed(f)
		f.apply()
		f.asks = []plan.Ask{{Action: plan.AskRevert, Instance: "instance.vm"}}
		f.apply()
		f.passDays(3) // the trash would be lost too
		f.loseRecord()
		defer func() { f.kill() }()
		f.takeover()
		f.apply()
		f.checkPlanEmpty()
		if in, _ := f.rec.State().Instances.Get("instance.vm[0]"); in.Nominal().MemoryMiB != 1024 ||
			in.Reverted == nil {
			t.Errorf("after the takeover: %+v", in)
		}

		f.spec.Flavors = append(f.spec.Flavors,
			spec.Flavor{Address: "flavor.medium", Name: "medium", VCPUs: 1, RAM: 2048, Disk: 10240})
		for i := range f.spec.Instances {
			f.spec.Instances[i].Flavor, f.spec.Instances[i].Resize = "flavor.medium", nil
		}
		f.apply()
		f.passDays(3) // the trash would be lost too
		f.loseRecord()
		f.takeover()
		for i := range f.spec.Instances {
			f.spec.Instances[i].Flavor = "flavor.large"
		}
		f.apply()
		f.checkPlanEmpty()
		if in, _ := f.rec.State().Instances.Get("instance.vm[0]"); in.Nominal().MemoryMiB != 4096 {
			t.Errorf("it isn't resized again: %+v", in)
		}
	})
}

// TestColdMoveThatWasToBeUndone: a cold migration is abandoned after undefining the source gets no reply. The guest has
// arrived, and the source's files are kept as usual.
func TestColdMoveThatWasToBeUndone(t *testing.T) {
	for _, keep := range []bool{false, true} {
		t.Run(fmt.Sprintf("keep=%t", keep), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { undoLate(t, keep) })
		})
	}
}

func undoLate(t *testing.T, keep bool) {
	f := newFleet(t, 2, false)
	f.startController()
	f.wantInstances(1)
	if keep {
		f.requireResizeConfirmation()
	}
	f.applyOnFirst()
	f.kill()
	f.record = &leaving{Record: f.rec, then: func() {
		f.world.Inject(sim.Fault{Kind: sim.Lose, Host: "kvm1", Method: "UndefineDomain", Times: 1})
		silent := f.world.Inject(sim.Fault{
			Kind: sim.Fail, Host: "kvm1", Method: "GetDomain", Err: hypervisor.ErrUnreachable,
		})
		go func() { time.Sleep(10 * time.Minute); silent() }()
	}}
	f.startController()
	defer f.kill()
	f.asks = []plan.Ask{{Action: plan.AskMigrate, Instance: "instance.vm[0]", Cold: true}}
	ids := f.approve()
	time.Sleep(time.Hour)
	f.apply()
	f.checkPlanEmpty()
	if op, _ := f.rec.State().Operations.Get(ids[0]); op.Phase != state.Done {
		t.Errorf("it is %s: %s", op.Phase, op.Error)
	}
	if on := f.runningByHost(); on["kvm2"] != 1 || f.runningTotal() != 1 || (f.only().KeptSource() != nil) != keep {
		t.Errorf("guests run on %v, %d things in the trash\n%s", on, f.rec.State().Trash.Len(), f.dump())
	}
	f.passDays(50)
	if n := f.rec.State().Trash.Len(); n > 0 {
		t.Errorf("%d things are in the trash after the window", n)
	}
	f.checkInvariants()
}

// leaving is a record that says when a source's definition is about to go.
type leaving struct {
	reconcile.Record
	then func()
}

func (r *leaving) Propose(ctx context.Context, c state.Command) (state.Result, error) {
	result, err := r.Record.Propose(ctx, c)
	if c.Step != nil && c.Step.Step == "leaving" {
		r.then()
	}
	return result, err
}
