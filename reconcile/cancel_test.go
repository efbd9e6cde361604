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
		op.Action != state.RecreateDomain && op.Action != state.Adopt { // These begin with a record that doesn't fit.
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
			f := newFleet(t, 2, false)
			f.startController()
			defer f.kill()
			f.wantInstances(2)
			f.apply()
			f.world.Inject(sim.Fault{Kind: sim.Choke, Host: "kvm1", Method: "Migrate"})
			f.setMode(1, spec.ModeDrain)
			progress, ids := f.c.Follow(t.Context()), f.approve()
			var warnings atomic.Int32
			go func() {
				for p := range progress {
					if strings.Contains(p.Message, "`novaplan cancel "+ids[0]+"`") {
						warnings.Add(1)
					}
				}
			}()
			time.Sleep(3 * time.Minute)
			if p := f.c.Transfer(ids[0]); warnings.Load() != 1 || p == nil || p.Stalled < time.Minute {
				t.Errorf("%d warnings, and the transfer is %+v", warnings.Load(), p)
			}
			if changesLeader {
				f.kill()
			}
			if f.cancelOpen(); changesLeader {
				f.startController()
			}
			time.Sleep(time.Minute)
			if op, _ := f.rec.State().Operations.Get(ids[0]); op.Phase != state.Revoked || f.runningByHost()["kvm1"] != 1 {
				t.Errorf("it is not undone\n%s", f.dump())
			}
			f.checkInvariants()
		})
	}
}

// A cancellation interrupts a mirror that hangs. Its target goes to the trash if QEMU can't let go of it.
func TestCancelHangingMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newPoolFleet(t, "", []string{"own", "rbd"})
		f.startController()
		defer f.kill()
		f.settle("create")
		f.world.Inject(sim.Fault{Kind: sim.Delay, Method: "MirrorDisk", After: time.Hour})
		f.spec.Instances[0].Pool = "pool.other"
		ids := f.approve()
		time.Sleep(time.Minute)
		f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "EndCopy", Err: hypervisor.ErrCopyEnding})
		f.cancelOpen()
		time.Sleep(time.Minute)
		st := f.rec.State()
		if op, _ := st.Operations.Get(ids[0]); op.Phase != state.Revoked || st.Trash.Len() != 1 ||
			f.only().Phase != state.Active || !slices.Equal(f.readAll(), f.data) {
			t.Errorf("it is not undone\n%s", f.dump())
		}
	})
}

// The directory fills up during the mirror, so the undo can write nothing there.
func TestCancelMoveIntoAFullDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newPoolFleet(t, "", []string{"own", "nfs"})
		f.startController()
		defer f.kill()
		f.settle("create")
		f.world.Inject(sim.Fault{Kind: sim.Delay, Method: "MirrorDisk", After: time.Hour})
		f.spec.Instances[0].Pool = "pool.other"
		ids := f.approve()
		time.Sleep(time.Minute)
		hasCopy := func() bool {
			return slices.ContainsFunc(f.world.Truth().Disks, func(d sim.DiskTruth) bool {
				return strings.HasPrefix(d.Path, "/srv/nfs/np-"+f.only().UUID)
			})
		}
		if !hasCopy() {
			t.Fatal(f.dump())
		}
		f.world.SetPoolFull("kvm1", "/srv/nfs", true)
		f.cancelOpen()
		time.Sleep(time.Minute)
		if op, _ := f.rec.State().Operations.Get(ids[0]); op.Phase != state.Revoked || hasCopy() || f.runningTotal() != 1 {
			t.Errorf("it is not undone\n%s", f.dump())
		}
		f.checkSees("after the cancellation", f.data)
		f.world.ClearFaults("*")
		f.world.SetPoolFull("kvm1", "/srv/nfs", false)
		f.apply()
		if f.checkSees("after the move", f.data); f.only().Pool.Path != "/srv/nfs" {
			t.Error(f.dump())
		}
	})
}

// A label that Ceph keeps for somebody's snapshot holds nothing open, and no longer describes its file.
func TestUndeletableLabel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newPoolFleet(t, "", []string{"rbd"})
		f.startController()
		defer f.kill()
		f.settle("create")
		v, _ := f.rec.State().Volumes.Get(string(f.spec.Volumes[0].Address))
		label, h, pool := operation.VolumeLabel(f.rec.State(), v), f.openHost(1), disk.HostPool(v.Pool)
		f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "DeleteVolume", Err: hypervisor.ErrState})
		f.volumes(0)
		f.apply()
		f.must(f.c.Housekeeping(t.Context()))
		if _, err := operation.ReadLabel(t.Context(), h, pool, label.Name()); !errors.Is(err, disk.ErrImage) {
			t.Errorf("the label of a deleted volume reads with %v", err)
		}
		f.must(label.Write(t.Context(), h, pool))
		if _, err := operation.ReadLabel(t.Context(), h, pool, label.Name()); err != nil {
			t.Errorf("written again, it reads with %v", err)
		}
	})
}
