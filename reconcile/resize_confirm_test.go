package reconcile_test

import (
	"cmp"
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

// growRevertibly is like grow, but keeps copies of the disks until the resize is confirmed.
func (l *lab) growRevertibly() {
	l.grow()
	l.requireResizeConfirmation()
}

// requireResizeConfirmation makes resizes wait for manual confirmation.
func (l *lab) requireResizeConfirmation() {
	for i := range l.spec.Instances {
		l.spec.Instances[i].Resize = &spec.Resize{
			Confirm: spec.ConfirmManual, Window: 1000 * time.Hour, OnExpiry: spec.ConfirmResize,
		}
	}
}

// rememberKept notes which disks a revert may bring back.
func (l *lab) rememberKept() {
	if l.kept == nil {
		l.kept = map[string]bool{}
	}
	for _, trash := range l.rec.State().Trash.All() {
		if trash.Replaced() {
			l.kept[trash.Disks[0].Path] = true
			if in, ok := l.rec.State().Instances.Get(string(trash.Instance)); ok { // in case the revert fails
				l.kept[in.Disks[0].Path] = true
			}
		}
	}
	for _, in := range l.rec.State().Instances.All() {
		if in.Kept == nil {
			continue
		}
		for _, d := range slices.Concat(in.Kept.Disks, cmp.Or(in.Kept.Source, &state.KeptSource{}).Disks) {
			l.kept[d.Path] = true
		}
	}
}

// unconfirmed sets up two guests with unconfirmed resizes.
func unconfirmed(l *lab) {
	l.wantInstances(2)
	l.apply()
	l.growRevertibly()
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
	l := newLab(t, 1, false)
	l.startController()
	defer l.kill()
	unconfirmed(l)
	l.apply()
	in, _ := l.rec.State().Instances.Get("instance.vm[0]")
	if in.Kept == nil || in.Nominal().MemoryMiB != 4096 || in.Kept.Size.MemoryMiB == 4096 {
		t.Fatalf("after the resize: %+v", in)
	}
	kept := in.Kept.Disks
	for i := range l.spec.Instances {
		l.spec.Instances[i].Resize = &spec.Resize{
			Confirm: spec.ConfirmManual, Window: 24 * time.Hour, OnExpiry: spec.RevertResize,
		}
	}
	l.apply()
	l.checkPlanEmpty()
	if asked {
		l.asks = []plan.Ask{{Action: plan.AskRevert, Instance: "instance.vm"}}
	} else {
		time.Sleep(24 * time.Hour)
	}
	l.apply()
	l.checkPlanEmpty() // though the flavor of the spec is still the larger one
	back, _ := l.rec.State().Instances.Get("instance.vm[0]")
	if back.Kept != nil || back.Size != in.Kept.Size || back.Flavor != in.Kept.Flavor || back.Disks[0] != kept[0] {
		t.Errorf("after it was reverted: %+v, want the size and disks of %+v", back, in.Kept)
	}
	for _, d := range l.world.Truth().Domains {
		if d.Definition.MemoryMiB != in.Kept.Size.MemoryMiB ||
			!slices.ContainsFunc(d.Disks, func(p string) bool { return strings.HasSuffix(p, ".qcow2") }) {
			t.Errorf("%s has %d MiB and %v", d.Name, d.Definition.MemoryMiB, d.Disks)
		}
	}
	if p := l.plan(); len(p.Warnings) != 2 || p.Warnings[0].Code != plan.CodeReverted {
		t.Errorf("warnings: %+v", p.Warnings)
	}

	for i := range l.spec.Instances { // switch flavors and back, which requests the reverted size again
		l.spec.Instances[i].Flavor = in.Kept.Flavor
	}
	l.apply()
	l.grow()
	l.apply()
	if again, _ := l.rec.State().Instances.Get("instance.vm[0]"); again.Nominal().MemoryMiB != 4096 {
		t.Errorf("it isn't resized again: %+v", again)
	}
	l.passDays(3)
	l.checkInvariants()
}

// TestRevertOfAnUnreadyResize: a resize whose guest doesn't get ready fails, but keeps its new size and its copies. A
// revert brings back what the guest wrote last before it, and puts its later writes in the trash.
func TestRevertOfAnUnreadyResize(t *testing.T) {
	for _, how := range []string{"command", "window"} {
		t.Run(how, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				l.wantInstances(1)
				l.check(nil)
				l.apply()
				size, before := l.only().Size, l.writeAll(1)
				l.growRevertibly()
				l.spec.Instances[0].Resize.Window, l.spec.Instances[0].Resize.OnExpiry = time.Hour, spec.RevertResize
				l.failBoots(1)
				l.apply()
				op := l.lastOperation(state.Resize)
				if _, isUnready := op.Lack(); op.Phase != state.Failed || !isUnready || l.only().Kept == nil {
					t.Fatalf("the resize is %s, and has kept %+v\n%s", op.Phase, l.only().Kept, l.dump())
				}
				l.checkSees("after the resize", before)
				after := l.writeAll(2)

				l.failBoots(0)
				if how == "command" {
					ask(revertAll)(l)
				} else {
					time.Sleep(time.Hour)
				}
				l.apply()
				l.checkSees("after the revert", before)
				if in := l.only(); in.Size != size || in.Kept != nil || !l.isInTrash(after[0]) {
					t.Errorf("after the revert, it is %+v, and the trash has %v", in, l.trashedFiles())
				}
			})
		})
	}
}

// TestUnconfirmedStays: operations that would orphan the copies are refused until the resize is confirmed or reverted.
func TestUnconfirmedStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, false)
		l.startController()
		defer l.kill()
		unconfirmed(l)
		l.apply()
		asked := plan.Options{Asks: []plan.Ask{{Action: plan.AskRebuild, Instance: "instance.vm"}}}
		if p, _, err := l.c.Plan(t.Context(), nil, asked); err != nil || !p.Empty() || len(p.Errors) != 2 ||
			p.Errors[0].Code != plan.CodeUnconfirmed {
			t.Errorf("a rebuild: %+v %+v %v", p.Changes, p.Errors, err)
		}
		l.setMode(1, spec.ModeDrain)
		l.setMode(2, spec.ModeDrain)
		if p := l.plan(); len(p.Operations) > 0 || !strings.Contains(fmt.Sprint(p.Unplaced), plan.CodeUnconfirmed) {
			t.Errorf("a drain: %+v %+v", p.Changes, p.Unplaced)
		}
	})
}

// TestColdMoveKeepsItsSource: with manual confirmation, a drain's cold move keeps its source files for the window.
func TestColdMoveKeepsItsSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, false)
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.spec.Instances[0].Resize = &spec.Resize{
			Confirm: spec.ConfirmManual, Window: 48 * time.Hour, OnExpiry: spec.ConfirmResize,
		}
		l.setPower(spec.Stopped)
		l.applyOnFirst()
		in := l.only()
		l.applyEach(drainFirst, func(l *lab) { l.setPower(spec.Running) })
		kept := func() (n int) {
			for _, d := range in.Disks {
				if l.files()[d.Path] {
					n++
				}
			}
			return n
		}
		time.Sleep(47 * time.Hour)
		if err := l.c.Housekeeping(t.Context()); err != nil || kept() != len(in.Disks) {
			t.Errorf("%d of %d files are left: %v\n%v", kept(), len(in.Disks), err, l.files())
		}
		time.Sleep(2 * time.Hour)
		if err := l.c.Housekeeping(t.Context()); err != nil || kept() != 0 || l.runningTotal() != 1 {
			t.Errorf("%d of %d files are left after the window: %v", kept(), len(in.Disks), err)
		}
		l.checkInvariants()
	})
}

// TestCopiesAfterAFailedResize: a resize that failed has left a larger disk than the record says. It is copied like any
// other.
func TestCopiesAfterAFailedResize(t *testing.T) {
	for name, then := range map[string]func(*lab){
		"resize again": func(*lab) {},
		"snapshot": func(l *lab) {
			l.spec.Instances[0].Flavor = "flavor.small"
			l.asks = []plan.Ask{{Action: plan.AskSnapshot, Instance: "instance.vm[0]"}}
		},
		"shelve": func(l *lab) { l.spec.Instances[0].Flavor = "flavor.small"; l.setPower(spec.Shelved) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 2, false)
				l.startController()
				defer l.kill()
				l.wantInstances(1)
				l.apply()
				l.growRevertibly()
				l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "StartDomain", Times: 1})
				phases := func(want state.Phase) {
					t.Helper()
					ids := l.approve()
					_ = l.c.AwaitOperations(t.Context(), ids)
					for _, id := range ids {
						if op, _ := l.rec.State().Operations.Get(id); op.Phase != want {
							t.Errorf("%s is %s, want %s: %s", op.Action, op.Phase, want, op.Error)
						}
					}
				}
				phases(state.Failed)
				then(l)
				phases(state.Done)
				l.checkInvariants()
				l.setPower(spec.Running)
				l.apply()
				l.checkPlanEmpty()
				if l.runningTotal() != 1 {
					t.Errorf("guests run on %v\n%s", l.runningByHost(), l.dump())
				}
			})
		})
	}
}

// TestTakeoverKeepsTheWayBack: the copies that a resize keeps aren't reported as orphaned files to delete.
func TestTakeoverKeepsTheWayBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		unconfirmed(l)
		l.apply()
		l.loseRecord()
		defer func() { l.kill() }()
		if left := l.takeover(); len(left) > 0 {
			t.Errorf("files are left: %v", left)
		}
		if in, _ := l.rec.State().Instances.Get("instance.vm[0]"); in == nil || in.Kept == nil {
			t.Errorf("the way back is lost: %+v", in)
		}
	})
}

// TestRevertOutlivesTheRecord: a rebuilt record doesn't repeat a reverted resize, unless another size was requested in
// between.
func TestRevertOutlivesTheRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		unconfirmed(l)
		l.apply()
		l.asks = []plan.Ask{{Action: plan.AskRevert, Instance: "instance.vm"}}
		l.apply()
		l.passDays(3) // the trash would be lost too
		l.loseRecord()
		defer func() { l.kill() }()
		l.takeover()
		l.apply()
		l.checkPlanEmpty()
		if in, _ := l.rec.State().Instances.Get("instance.vm[0]"); in.Nominal().MemoryMiB != 1024 ||
			in.Reverted == nil {
			t.Errorf("after the takeover: %+v", in)
		}

		l.spec.Flavors = append(l.spec.Flavors,
			spec.Flavor{Address: "flavor.medium", Name: "medium", VCPUs: 1, RAM: 2048, Disk: 10240})
		for i := range l.spec.Instances {
			l.spec.Instances[i].Flavor, l.spec.Instances[i].Resize = "flavor.medium", nil
		}
		l.apply()
		l.passDays(3) // the trash would be lost too
		l.loseRecord()
		l.takeover()
		for i := range l.spec.Instances {
			l.spec.Instances[i].Flavor = "flavor.large"
		}
		l.apply()
		l.checkPlanEmpty()
		if in, _ := l.rec.State().Instances.Get("instance.vm[0]"); in.Nominal().MemoryMiB != 4096 {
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
	l := newLab(t, 2, false)
	l.startController()
	l.wantInstances(1)
	if keep {
		l.requireResizeConfirmation()
	}
	l.applyOnFirst()
	l.kill()
	l.record = &leaving{Record: l.rec, then: func() {
		l.world.Inject(sim.Fault{Kind: sim.Lose, Host: "kvm1", Method: "UndefineDomain", Times: 1})
		silent := l.world.Inject(sim.Fault{
			Kind: sim.Fail, Host: "kvm1", Method: "GetDomain", Err: hypervisor.ErrUnreachable,
		})
		go func() { time.Sleep(10 * time.Minute); silent() }()
	}}
	l.startController()
	defer l.kill()
	l.asks = []plan.Ask{{Action: plan.AskMigrate, Instance: "instance.vm[0]", Cold: true}}
	ids := l.approve()
	time.Sleep(time.Hour)
	l.apply()
	l.checkPlanEmpty()
	if op, _ := l.rec.State().Operations.Get(ids[0]); op.Phase != state.Done {
		t.Errorf("it is %s: %s", op.Phase, op.Error)
	}
	if on := l.runningByHost(); on["kvm2"] != 1 || l.runningTotal() != 1 || (l.only().KeptSource() != nil) != keep {
		t.Errorf("guests run on %v, %d things in the trash\n%s", on, l.rec.State().Trash.Len(), l.dump())
	}
	l.passDays(50)
	if n := l.rec.State().Trash.Len(); n > 0 {
		t.Errorf("%d things are in the trash after the window", n)
	}
	l.checkInvariants()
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
