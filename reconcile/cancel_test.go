package reconcile_test

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// cancelOpen cancels all open operations.
func (l *lab) cancelOpen() {
	c := &state.Cancel{Running: true, Reason: state.CancelledByHand + " by test"}
	for op := range l.rec.State().Open() {
		c.Operations = append(c.Operations, op.ID)
	}
	if result, err := l.rec.Propose(l.t.Context(), state.Command{Cancel: c}); err != nil || result.Refused != nil {
		l.t.Errorf("cancel: %v, %v", err, result.Refused)
	}
}

// cancel doesn't wait for the loop's next scan, so that the abort arrives before the step.
func (tr *trial) cancel() (err error) {
	if tr.runs() {
		err = byHand(nil)(tr)
	}
	tr.cancelOpen()
	tr.c.AbortOperation(tr.op.ID)
	return err
}

// checkCancelled requires that the operation is either done or undone, before any further apply.
func (tr *trial) checkCancelled() {
	st := tr.rec.State()
	op, _ := st.Operations.Get(tr.op.ID)
	switch {
	case op.Action == state.CheckReady: // It has nothing to undo.
		if in, _ := st.Instances.Get(string(op.Instance)); op.Phase != state.Cancelled || !in.Setback.IsAway() {
			tr.t.Errorf("after the cancellation it is %s, and its guest has the setback %+v", op.Phase, in.Setback)
		}
	case st.OpenOperations() > 0, op.Phase != state.Done && (op.Phase != state.Revoked || tr.pastFinal):
		tr.t.Errorf("after the cancellation it is %s: %s, %v", op.Phase, op.Error, tr.c.ParkedCause(op.ID))
	case op.Phase == state.Done:
		if tr.step == "look" && tr.opts.Trace != nil {
			tr.t.Error("it was cancelled before its first step, and is done")
		}
	case !drift.TriesOf(st).Of(op).Waits(time.Now()):
		tr.t.Error("a server would begin it again at once")
	case (tr.runs() || slices.Contains(op.Steps, "was-on")) && !tr.findGuest(tr.uuid).Power.Active():
		tr.t.Error("it is undone, and its guest is off")
	}
	tr.checkSafety(tr.plan())
	if !slices.ContainsFunc(tr.spec.Hosts, func(h spec.Host) bool { return !tr.isUp(h.Name) }) &&
		op.Action != state.RestoreDomain && op.Action != state.Adopt { // These begin with a record that doesn't fit.
		tr.checkInvariants()
	}
}

// TestCancelAfterCrash kills the controller before each step of each scenario. The next one runs only what is cancelled.
func TestCancelAfterCrash(t *testing.T) {
	tier.Of(t, tier.CI, tier.All)
	for i, s := range matrixScenarios() {
		if tier.Samples(t, tier.All) && i%13 != 0 {
			continue
		}
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			for _, c := range listCells(t, s) {
				if c.what == "cancel" {
					t.Run(c.label, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { cancelAfterCrash(t, s, c) }) })
				}
			}
		})
	}
}

func cancelAfterCrash(t *testing.T, s scenario, c cell) {
	tr := newTrial(t, s)
	tr.cell = c
	tr.opts.Trace = func(op state.Operation, step string, _ operation.TracePoint) {
		if op.ID == c.op.ID && step == c.step {
			tr.stop()
			tr.rec.Depose()
		}
	}
	tr.startController()
	_ = tr.c.AwaitOperations(t.Context(), tr.approve()) // The loop ends early.
	tr.kill()
	tr.opts.Trace = nil
	tr.must(tr.cancel())
	tr.c = reconcile.New(tr.rec, tr.world, tr.opts)
	tr.must(tr.c.EndCancelled(t.Context()))
	tr.checkCancelled()
	tr.must(tr.c.Close())
	tr.startController()
	defer tr.kill()
	p := tr.settle()
	tr.checkSafety(p)
	tr.checkConvergence(p)
	tr.reportFindings()
}

// A migration that hangs says so, and a cancellation reaches it under this leader or the next.
func TestCancelStalledMigration(t *testing.T) {
	for _, changesLeader := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 2, false)
			l.startController()
			defer l.kill()
			l.wantInstances(2)
			l.apply()
			l.world.Inject(sim.Fault{Kind: sim.Choke, Host: "kvm1", Method: "Migrate"})
			l.setMode(1, spec.ModeDrain)
			progress, ids := l.c.Follow(t.Context()), l.approve()
			var warnings atomic.Int32
			go func() {
				for p := range progress {
					if strings.Contains(p.Message, "`novaplan cancel "+ids[0]+"`") {
						warnings.Add(1)
					}
				}
			}()
			time.Sleep(3 * time.Minute)
			if p := l.c.Transfer(ids[0]); warnings.Load() != 1 || p == nil || p.Stalled < time.Minute {
				t.Errorf("%d warnings, and the transfer is %+v", warnings.Load(), p)
			}
			if changesLeader {
				l.kill()
			}
			if l.cancelOpen(); changesLeader {
				l.startController()
			}
			time.Sleep(time.Minute)
			if op, _ := l.rec.State().Operations.Get(ids[0]); op.Phase != state.Revoked || l.runningByHost()["kvm1"] != 1 {
				t.Errorf("it is not undone\n%s", l.dump())
			}
			l.checkInvariants()
		})
	}
}

// A cancellation interrupts a mirror that hangs. Its target goes to the trash if QEMU can't let go of it.
func TestCancelHangingMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newPoolLab(t, "", []string{"own", "rbd"})
		l.startController()
		defer l.kill()
		l.settle("create")
		l.world.Inject(sim.Fault{Kind: sim.Delay, Method: "MirrorDisk", After: time.Hour})
		l.spec.Instances[0].Pool = "pool.other"
		ids := l.approve()
		time.Sleep(time.Minute)
		l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "EndCopy", Err: hypervisor.ErrCopyEnding})
		l.cancelOpen()
		time.Sleep(time.Minute)
		st := l.rec.State()
		if op, _ := st.Operations.Get(ids[0]); op.Phase != state.Revoked || st.Trash.Len() != 1 ||
			l.only().Phase != state.Active || !slices.Equal(l.readAll(), l.data) {
			t.Errorf("it is not undone\n%s", l.dump())
		}
	})
}

// The directory fills up during the mirror, so the undo can write nothing there.
func TestCancelMoveIntoAFullDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newPoolLab(t, "", []string{"own", "nfs"})
		l.startController()
		defer l.kill()
		l.settle("create")
		l.world.Inject(sim.Fault{Kind: sim.Delay, Method: "MirrorDisk", After: time.Hour})
		l.spec.Instances[0].Pool = "pool.other"
		ids := l.approve()
		time.Sleep(time.Minute)
		hasCopy := func() bool {
			return slices.ContainsFunc(l.world.Truth().Disks, func(d sim.DiskTruth) bool {
				return strings.HasPrefix(d.Path, "/srv/nfs/np-"+l.only().UUID)
			})
		}
		if !hasCopy() {
			t.Fatal(l.dump())
		}
		l.world.SetPoolFull("kvm1", "/srv/nfs", true)
		l.cancelOpen()
		time.Sleep(time.Minute)
		if op, _ := l.rec.State().Operations.Get(ids[0]); op.Phase != state.Revoked || hasCopy() || l.runningTotal() != 1 {
			t.Errorf("it is not undone\n%s", l.dump())
		}
		l.checkSees("after the cancellation", l.data)
		l.world.ClearFaults("*")
		l.world.SetPoolFull("kvm1", "/srv/nfs", false)
		l.apply()
		if l.checkSees("after the move", l.data); l.only().Pool.Path != "/srv/nfs" {
			t.Error(l.dump())
		}
	})
}

// A label that Ceph keeps for somebody's snapshot holds nothing open, and no longer describes its file.
func TestUndeletableLabel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newPoolLab(t, "", []string{"rbd"})
		l.startController()
		defer l.kill()
		l.settle("create")
		v, _ := l.rec.State().Volumes.Get(string(l.spec.Volumes[0].Address))
		label, h, pool := operation.VolumeLabel(l.rec.State(), v), l.openHost(1), disk.HostPool(v.Pool)
		l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "DeleteVolume", Err: hypervisor.ErrState})
		l.volumes(0)
		l.apply()
		l.must(l.c.Housekeeping(t.Context()))
		if _, err := operation.ReadLabel(t.Context(), h, pool, label.Name()); !errors.Is(err, disk.ErrImage) {
			t.Errorf("the label of a deleted volume reads with %v", err)
		}
		l.must(label.Write(t.Context(), h, pool))
		if _, err := operation.ReadLabel(t.Context(), h, pool, label.Name()); err != nil {
			t.Errorf("written again, it reads with %v", err)
		}
	})
}
