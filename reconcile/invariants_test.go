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
		l := newLab(t, 2, true)
		l.startController()
		l.wantInstances(1)
		l.apply()
		l.kill()
		guest := l.world.Truth().Domains[0]
		stamp := *guest.Stamp
		stamp.Generation += 5
		l.opts.Trace = func(_ state.Operation, step string, when operation.TracePoint) {
			if step == "look" && when == operation.Before {
				if err := l.world.OpenDirect(guest.Host).SetStamp(t.Context(), guest.UUID, stamp); err != nil {
					t.Error(err)
				}
			}
		}
		l.startController()
		defer l.kill()
		l.wantInstances(0)
		l.apply()
		if l.runningTotal() != 1 {
			t.Errorf("a guest that the record is behind of was terminated\n%s", l.dump())
		}
		if in, _ := l.rec.State().Instances.Get("instance.vm[0]"); in == nil || in.Phase != state.Frozen {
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
				l := newLab(t, 3, s.shared)
				l.startController()
				s.setup(l)
				l.apply()
				l.kill()
				var once sync.Once
				var ahead *state.Instance
				l.opts.Trace = func(op state.Operation, _ string, _ operation.TracePoint) {
					once.Do(func() { ahead = l.stampAhead(op) })
				}
				s.change(l)
				l.startController()
				defer l.kill()
				l.approve()
				time.Sleep(10 * time.Minute)
				if once.Do(func() {}); ahead == nil {
					return
				}
				if in, _ := l.rec.State().Instances.Get(string(ahead.Address)); in == nil || in.Phase != state.Frozen {
					t.Fatalf("not frozen: %+v\n%s", in, l.dump())
				}
				l.takeover()
				in, _ := l.rec.State().Instances.Get(string(ahead.Address))
				if in.Phase != state.Active || in.Generation < ahead.Generation {
					t.Errorf("after the takeover: %+v\n%s", in, l.dump())
				}
			})
		})
	}
}

// stampAhead raises the generation in the stamp of an operation's guest, and returns the instance with that generation.
// It returns nil if there is no such stamp on a living host.
func (l *lab) stampAhead(op state.Operation) *state.Instance {
	st := l.rec.State()
	in, recorded := st.Instances.Get(string(op.Instance))
	if !recorded || st.HostMode(in.Host) == spec.ModeFenced {
		return nil
	}
	for _, d := range l.world.Truth().Domains {
		if d.UUID == in.UUID && d.Host == in.Host.Short() && d.Stamp != nil {
			stamp, ahead := *d.Stamp, *in
			ahead.Generation += 5
			stamp.Generation = ahead.Generation
			if err := l.world.OpenDirect(d.Host).SetStamp(l.t.Context(), d.UUID, stamp); err != nil {
				l.t.Error(err)
			}
			return &ahead
		}
	}
	return nil
}

// TestDeposedBeforeStart deposes the leader after the define step. Only the leader may start a guest.
func TestDeposedBeforeStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		l.wantInstances(1)
		l.kill()
		deposed := false
		l.opts.Trace = func(_ state.Operation, step string, when operation.TracePoint) {
			if step == "start" && when == operation.Before && !deposed {
				deposed = true
				l.rec.Depose()
			}
		}
		l.startController()
		ids := l.approve()
		_ = l.c.AwaitOperations(t.Context(), ids)
		if !deposed || l.runningTotal() != 0 {
			t.Errorf("deposed %v, then %d guests were started", deposed, l.runningTotal())
		}
		l.kill()
		l.startController()
		defer l.kill()
		l.apply()
		l.checkPlanEmpty()
		if l.runningTotal() != 1 {
			t.Errorf("%d guests run in the next epoch", l.runningTotal())
		}
	})
}

// TestDefinedIsNotBuiltAgain resumes a create whose guest is already running. Its disks are in use, so nothing may be
// created or written.
func TestDefinedIsNotBuiltAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		bomb := make(chan struct{})
		over := make(chan struct{})
		l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
			if op.Action == state.Create && step == "verify" && when == operation.Before {
				close(bomb)
				<-over
			}
		}
		l.spec.Hosts = l.spec.Hosts[:1]
		l.startController()
		l.wantInstances(1)
		ids := l.approve()
		c := l.c
		go func() { _ = c.AwaitOperations(t.Context(), ids) }()
		<-bomb
		l.stop()
		close(over)
		l.kill()
		l.opts.Trace = nil
		for _, method := range []string{"CreateVolume", "UploadVolume", "DeleteVolume"} {
			l.world.Inject(sim.Fault{Kind: sim.Fail, Method: method})
		}
		l.startController()
		defer l.kill()
		l.apply()
		l.checkConverged()
		if got := l.world.Truth().Domains[0].Starts; got != 1 {
			t.Errorf("started %d times", got)
		}
	})
}

// TestSourceIsKeptUntilTheMoveIsOnRecord: when the source's disks are deleted, the record has the guest's arrival.
func TestSourceIsKeptUntilTheMoveIsOnRecord(t *testing.T) {
	for _, power := range []spec.Power{spec.Running, spec.Stopped} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 2, false)
			seen := 0
			l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
				if step != "clean" || when != operation.Before {
					return
				}
				seen++
				if now, _ := l.rec.State().Operations.Get(op.ID); !slices.Contains(now.Steps, "moved") {
					t.Errorf("%s: the source is cleaned after %v", op.ID, now.Steps)
				}
			}
			l.startController()
			defer l.kill()
			l.wantInstances(1)
			l.setPower(power)
			l.apply()
			l.setMode(1, spec.ModeDrain)
			l.apply()
			l.checkConverged()
			if seen != 1 {
				t.Errorf("cleaned %d times", seen)
			}
		})
	}
}

// TestTrashInUse: disks of an instance that came back are not deleted with the trash, whatever it is called now.
func TestTrashInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.apply()
		in, _ := l.rec.State().Instances.Get("instance.vm[0]")
		back := *in
		back.Address = "instance.back"
		l.wantInstances(0)
		l.apply()
		result, err := l.rec.Propose(t.Context(),
			state.Command{Restore: &state.RecordFound{Instances: []state.Instance{back}}})
		if err != nil || result.Refused != nil {
			t.Fatal(err, result.Refused)
		}
		time.Sleep(48 * time.Hour) // virtual
		if err := l.c.Housekeeping(t.Context()); err != nil || l.rec.State().Trash.Len() > 0 {
			t.Errorf("%d things are in the trash that came back: %v", l.rec.State().Trash.Len(), err)
		}
		if root := back.Disks[0].Path; !l.files()[root] {
			t.Errorf("%s was deleted", root)
		}
	})
}
