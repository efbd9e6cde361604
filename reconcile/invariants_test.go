package reconcile_test

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// TestAheadBetweenPlanAndStep raises a domain's generation after the plan is approved. That implies a controller with a
// newer record, so the domain must not be terminated.
func TestAheadBetweenPlanAndStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		f.wantInstances(1)
		f.apply()
		f.kill()
		guest := f.world.Truth().Domains[0]
		stamp := *guest.Stamp
		stamp.Generation += 5
		f.opts.Trace = func(_ state.Operation, step string, when operation.TracePoint) {
			if step == "look" && when == operation.Before {
				if err := f.world.OpenDirect(guest.Host).SetStamp(t.Context(), guest.UUID, stamp); err != nil {
					t.Error(err)
				}
			}
		}
		f.startController()
		defer f.kill()
		f.wantInstances(0)
		f.apply()
		if f.runningTotal() != 1 {
			t.Errorf("a guest that the record is behind of was terminated\n%s", f.dump())
		}
		if in, _ := f.rec.State().Instances.Get("instance.vm[0]"); in == nil || in.Phase != state.Frozen {
			t.Errorf("not frozen: %+v", in)
		}
	})
}

// An operation that finds its guest ahead of the record must not keep a takeover from correcting the record.
//
//tier:race all
func TestTakeoverAfterOperationFindsGuestAhead(t *testing.T) {
	tier.Of(t, tier.CI)
	for _, s := range slices.Concat(scenarios, shelving, restoring, copying) {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 3, s.shared)
				f.startController()
				s.setup(f)
				f.apply()
				f.kill()
				var once sync.Once
				var ahead *state.Instance
				f.opts.Trace = func(op state.Operation, _ string, _ operation.TracePoint) {
					once.Do(func() { ahead = f.stampAhead(op) })
				}
				s.change(f)
				f.startController()
				defer f.kill()
				f.approve()
				time.Sleep(10 * time.Minute)
				if once.Do(func() {}); ahead == nil {
					return
				}
				if in, _ := f.rec.State().Instances.Get(string(ahead.Address)); in == nil || in.Phase != state.Frozen {
					t.Fatalf("not frozen: %+v\n%s", in, f.dump())
				}
				f.takeover()
				in, _ := f.rec.State().Instances.Get(string(ahead.Address))
				if in.Phase != state.Active || in.Generation < ahead.Generation {
					t.Errorf("after the takeover: %+v\n%s", in, f.dump())
				}
			})
		})
	}
}

// TestDeposedBeforeStart deposes the leader after the define step. Only the leader may start a guest.
func TestDeposedBeforeStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		f.wantInstances(1)
		f.kill()
		deposed := false
		f.opts.Trace = func(_ state.Operation, step string, when operation.TracePoint) {
			if step == "start" && when == operation.Before && !deposed {
				deposed = true
				f.rec.Depose()
			}
		}
		f.startController()
		ids := f.approve()
		_ = f.c.AwaitOperations(t.Context(), ids)
		if !deposed || f.runningTotal() != 0 {
			t.Errorf("deposed %v, then %d guests were started", deposed, f.runningTotal())
		}
		f.kill()
		f.startController()
		defer f.kill()
		f.apply()
		f.checkPlanEmpty()
		if f.runningTotal() != 1 {
			t.Errorf("%d guests run in the next epoch", f.runningTotal())
		}
	})
}

// TestDefinedIsNotBuiltAgain resumes a create whose guest is already running. Its disks are in use, so nothing may be
// created or written.
func TestDefinedIsNotBuiltAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		bomb := make(chan struct{})
		over := make(chan struct{})
		f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
			if op.Action == state.Create && step == "verify" && when == operation.Before {
				close(bomb)
				<-over
			}
		}
		f.spec.Hosts = f.spec.Hosts[:1]
		f.startController()
		f.wantInstances(1)
		ids := f.approve()
		c := f.c
		go func() { _ = c.AwaitOperations(t.Context(), ids) }()
		<-bomb
		f.stop()
		close(over)
		f.kill()
		f.opts.Trace = nil
		for _, method := range []string{"CreateVolume", "UploadVolume", "DeleteVolume"} {
			f.world.Inject(sim.Fault{Kind: sim.Fail, Method: method})
		}
		f.startController()
		defer f.kill()
		f.apply()
		f.checkConverged()
		if got := f.world.Truth().Domains[0].Starts; got != 1 {
			t.Errorf("started %d times", got)
		}
	})
}

// TestSourceIsKeptUntilTheMoveIsOnRecord: when the source's disks are deleted, the record has the guest's arrival.
func TestSourceIsKeptUntilTheMoveIsOnRecord(t *testing.T) {
	for _, power := range []spec.Power{spec.Running, spec.Stopped} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 2, false)
			seen := 0
			f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
				if step != "clean" || when != operation.Before {
					return
				}
				seen++
				if now, _ := f.rec.State().Operations.Get(op.ID); !slices.Contains(now.Steps, "moved") {
					t.Errorf("%s: the source is cleaned after %v", op.ID, now.Steps)
				}
			}
			f.startController()
			defer f.kill()
			f.wantInstances(1)
			f.setPower(power)
			f.apply()
			f.setMode(1, spec.ModeDrain)
			f.apply()
			f.checkConverged()
			if seen != 1 {
				t.Errorf("cleaned %d times", seen)
			}
		})
	}
}

// TestTrashInUse: disks of an instance that came back are not deleted with the trash, whatever it is called now.
func TestTrashInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.apply()
		in, _ := f.rec.State().Instances.Get("instance.vm[0]")
		back := *in
		back.Address = "instance.back"
		f.wantInstances(0)
		f.apply()
		result, err := f.rec.Propose(t.Context(),
			state.Command{Restore: &state.RecordFound{Instances: []state.Instance{back}}})
		if err != nil || result.Refused != nil {
			t.Fatal(err, result.Refused)
		}
		time.Sleep(48 * time.Hour) // virtual
		if err := f.c.Housekeeping(t.Context()); err != nil || f.rec.State().Trash.Len() > 0 {
			t.Errorf("%d things are in the trash that came back: %v", f.rec.State().Trash.Len(), err)
		}
		if root := back.Disks[0].Path; !f.files()[root] {
			t.Errorf("%s was deleted", root)
		}
	})
}
