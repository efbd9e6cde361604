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
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
)

// forEachJournal runs a trial for each list of steps that an operation of a scenario commits, at the last point that
// has it. A sample takes every seventh scenario.
func forEachJournal(t *testing.T, prepare func(*fleet), keep func(point) bool, run func(*trial), except ...string) {
	for i, s := range matrixScenarios() {
		if tier.Samples(t, tier.All) && i%7 != 0 || slices.Contains(except, s.name) {
			continue
		}
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			setup, seen := s.setup, map[string]bool{}
			s.setup = func(f *fleet) { prepare(f); setup(f) }
			for _, c := range slices.Backward(listCells(t, s)) {
				key := fmt.Sprint(c.op.ID, c.op.Steps)
				if seen[key] || !keep(c.point) {
					continue
				}
				seen[key] = true
				t.Run(c.label, func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						tr := newTrial(t, s)
						defer tr.kill()
						tr.point = c.point
						run(tr)
					})
				})
			}
		})
	}
}

// crashAtPoint approves the scenario's change, and kills the controller at the trial's point.
func (tr *trial) crashAtPoint() {
	crash := newCrashPoint(0)
	tr.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
		if op.ID == tr.op.ID && step == tr.step {
			crash.trace(op, step, when)
		}
	}
	tr.startController()
	tr.approve()
	select {
	case <-crash.reached:
	case <-time.After(time.Hour):
		tr.t.Fatalf("the step was not reached\n%s", tr.dump())
	}
	tr.stop()
	crash.disarm()
	tr.kill()
	tr.opts.Trace = nil
}

// resume starts a controller, and returns the trial's operation once that has ended or is parked.
func (tr *trial) resume() *state.Operation {
	tr.startController()
	tr.awaitOpen()
	op, _ := tr.rec.State().Operations.Get(tr.op.ID)
	return op
}

func (tr *trial) checkSettles() {
	p := tr.settle()
	tr.must(tr.c.Housekeeping(tr.t.Context()))
	tr.checkSafety(p)
	if !p.Empty() || len(p.Errors) > 0 {
		tr.t.Errorf("%d changes remain, errors %v\n%s", len(p.Changes), p.Errors, tr.dump())
	}
	tr.checkInvariants()
}

//tier:race all
func TestOperationIsFinishedAfterTheLevelHasRisen(t *testing.T) {
	tier.Of(t, tier.CI, tier.All)
	needNewLevel := []string{"move a snapshot", "detach and stop", "detach and resize"}
	forEachJournal(t, (*fleet).beginAtFloor, func(p point) bool { return len(p.op.Steps) > 0 }, func(tr *trial) {
		tr.crashAtPoint()
		tr.mustCommit(state.Command{RaiseLevel: &state.RaiseLevel{Level: state.Level}})
		if op := tr.resume(); op.Phase != state.Done {
			tr.t.Errorf("it is %s\n%s", op.Phase, tr.dump())
		}
		tr.checkSettles()
	}, needNewLevel...)
}

// revoke marks the trial's operation to be undone, and returns its files that exist.
func (tr *trial) revoke() []journal.File {
	op, _ := tr.rec.State().Operations.Get(tr.op.ID)
	_, err := tr.rec.Propose(tr.t.Context(), state.Command{
		Revoke: &state.Revoke{Operation: op.ID, Epoch: op.Epoch, Reason: "it has failed"},
	})
	tr.must(err)
	j, err := journal.Open(tr.rec.State(), *op)
	tr.must(err)
	return slices.DeleteFunc(j.Files(), func(f journal.File) bool {
		_, err := f.Ref.Get(tr.t.Context(), tr.world.OpenDirect(f.Ref.Host.Short()))
		return err != nil
	})
}

//tier:race all
func TestUndoEndsAlthoughItsPoolFails(t *testing.T) {
	tier.Of(t, tier.CI, tier.All)
	all := []string{"DeleteVolume", "GetVolume", "SelectVolumes", "EnsurePool", "StatFiles"}
	hasUnusedFiles := func(p point) bool {
		return !p.pastFinal && !slices.Contains(p.op.Steps, "define") && !slices.Contains(p.op.Steps, "landed") &&
			(p.op.Action == state.Create || slices.ContainsFunc(p.op.Steps, func(step string) bool {
				return strings.HasPrefix(step, "files ") || p.op.Action == state.MoveDisks
			}))
	}
	for _, c := range []struct {
		name    string
		fault   sim.Fault
		methods []string
	}{
		{"lost", sim.Fault{Kind: sim.Fail, Err: &hypervisor.PoolError{Fault: hypervisor.PoolBroken}}, all},
		{"full", sim.Fault{Kind: sim.Fail, Err: hypervisor.ErrNoSpace}, all[:1]},
		{"hangs", sim.Fault{Kind: sim.Drop}, all},
	} {
		t.Run(c.name, func(t *testing.T) {
			forEachJournal(t, func(*fleet) {}, hasUnusedFiles, func(tr *trial) {
				tr.crashAtPoint()
				files, fault := tr.revoke(), c.fault
				for _, f := range files {
					for _, method := range c.methods {
						fault.Host, fault.Method = f.Ref.Host.Short(), method
						tr.world.Inject(fault)
					}
				}
				if op := tr.resume(); op.Phase != state.Revoked {
					tr.t.Fatalf("it is %s: %v", op.Phase, tr.c.ParkedCause(op.ID))
				}
				for _, f := range files {
					tr.world.ClearFaults(f.Ref.Host.Short())
					tr.checkAccountedFor(f)
				}
				if tr.op.MovesOntoReplica() {
					tr.checkReplicasFollow()
				}
				tr.checkSettles()
			})
		})
	}
}

// checkAccountedFor checks that a file which an undo couldn't delete is in the trash. A layer over the guest's own disk
// may have its writes, so that stays recorded with the guest instead.
func (tr *trial) checkAccountedFor(f journal.File) {
	st, path := tr.rec.State(), f.Ref.Path()
	isTrashed := st.HasInTrash(f.Ref.Host, f.Ref.RecordedPool(), path)
	if !tr.op.MovesOntoReplica() || f.Ref.Host != tr.op.From {
		if !isTrashed {
			tr.t.Errorf("%s is not in the trash", path)
		}
		return
	}
	in := tr.only()
	if isTrashed || !slices.ContainsFunc(in.LayersOn(in.Disks), func(l state.Layer) bool { return l.Top == path }) {
		tr.t.Errorf("%s is in the trash: %t; the guest's layers are %v", path, isTrashed, in.Layers)
	}
	if slices.Contains(tr.findGuest(tr.uuid).Disks, path) {
		tr.t.Errorf("the guest still writes to %s", path)
	}
}

func TestCopyOfFencedSourceStaysUntilPurged(t *testing.T) {
	s := scenarios[slices.IndexFunc(scenarios, func(s scenario) bool { return s.name == "cold adopted" })]
	cells := listCells(t, s)
	synctest.Test(t, func(t *testing.T) {
		tr := newTrial(t, s)
		defer tr.kill()
		tr.point = cells[slices.IndexFunc(cells, func(c cell) bool { return c.step == "define" })].point
		tr.crashAtPoint()
		files := tr.revoke()
		tr.must(tr.lose(tr.host, sim.Down))
		tr.resume()
		tr.fenceLost()
		tr.settle()
		tr.kill()
		time.Sleep(365 * 24 * time.Hour)
		tr.startController()
		var held []string
		for id, trash := range tr.rec.State().Trash.All() {
			if !trash.Over(time.Now()) {
				held = append(held, id)
			}
		}
		if len(held) == 0 || len(held) != len(files) {
			t.Fatalf("the trash holds %q of %d copies\n%s", held, len(files), tr.dump())
		}
		result, err := tr.c.EmptyTrash(t.Context(), planner.PurgeRequest{Trash: held, Confirmed: "default"})
		if err != nil || len(result.Deleted) != len(held) {
			t.Errorf("purging them: %+v, %v", result, err)
		}
	})
}
