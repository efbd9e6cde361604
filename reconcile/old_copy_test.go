package reconcile_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// checkBlocked fails unless every entry point recognizes the record as an old copy.
func (f *fleet) checkBlocked(when string) {
	f.t.Helper()
	p, wanted := f.plan(), f.copySpec()
	_, err := f.c.Approve(f.t.Context(),
		planner.Approval{Spec: &wanted, Base: p.Base, Digest: p.Digest, Request: "req"})
	if why := p.Blocked(); !errors.Is(err, reconcile.ErrBlocked) || why == nil || why.Code != plan.CodeBehind {
		f.t.Errorf("%s: blocked by %+v, approved with %v", when, why, err)
	}
	if err := f.c.Housekeeping(f.t.Context()); !errors.Is(err, reconcile.ErrOldCopy) {
		f.t.Errorf("%s: housekeeping: %v", when, err)
	}
}

// TestOldCopyIsToldWhateverIsWritten: an old copy is still detected after users and the API have written to it.
func TestOldCopyIsToldWhateverIsWritten(t *testing.T) {
	for name, c := range map[string]state.Command{
		"note":    {Note: &state.Note{Kind: "login", Message: "refused", From: "192.0.2.9"}},
		"token":   {CreateToken: &state.CreateToken{ID: "t", Name: "ci", Role: state.Viewer, Hash: make([]byte, 32)}},
		"setting": {SetSettings: &state.SetSettings{Settings: state.Settings{AutoApply: state.ApplyAll}}},
		"survey":  {Survey: &state.Survey{Read: []spec.Address{"host.kvm1", "host.kvm2"}, Whole: true}},
		"move":    {Outdate: &state.Outdate{Why: "the archive of a move is taken up again", GoesOn: true}},
		"cancel":  {Cancel: &state.Cancel{Reason: "stop"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 2, true)
				f.startController()
				f.wantInstances(1)
				f.apply()
				old := f.rec.State()
				f.kill()
				f.startController()
				f.wantInstances(3)
				f.apply()
				f.kill()
				f.useOldRecord(old)
				for range 3 {
					_, _ = f.rec.Propose(t.Context(), c) // the second token is refused, which moves the term too
					f.startController()
					f.checkBlocked("written into")
					rest := f.startDriftController(driftcontrol.Options{})
					time.Sleep(10 * time.Minute) // virtual
					rest()
					f.kill()
				}
				if f.runningTotal() != 3 {
					t.Errorf("%d guests run, want 3", f.runningTotal())
				}
			})
		})
	}
}

// TestIdleLeadersMakeNoOldCopy: leaders that are elected and do nothing, or whose work comes to nothing in the record,
// don't make the true record look old.
func TestIdleLeadersMakeNoOldCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		f.wantInstances(1)
		f.apply()
		worked := f.rec.State().Epoch
		for range 10 {
			f.kill()
			f.startController()
			f.checkPlanEmpty()
		}
		if st := f.rec.State(); st.Epoch != worked || f.rec.Term() < worked+10 {
			t.Errorf("ten idle leaders came from epoch %d to %d, in term %d: the test tests nothing",
				worked, st.Epoch, f.rec.Term())
		}
		f.wantInstances(2)
		f.world.Inject(sim.Fault{Kind: sim.Delay, Method: "DefineDomain", After: time.Hour})
		f.approve()
		time.Sleep(time.Minute) // virtual: the hosts are claimed, and nothing is made yet
		claimed := f.rec.Term()
		f.kill()
		f.world.ClearFaults("*")
		if got := f.rec.State().Epoch; got != claimed {
			t.Errorf("the record knows of epoch %d, hosts of %d", got, claimed)
		}
		f.startController()
		defer func() { f.kill() }()
		f.apply()
		f.checkPlanEmpty()
	})
}

// TestOldCopyWithWorkUnderWay: a guest that was being created when the record was copied has since started and
// migrated. The copy must not create it again.
func TestOldCopyWithWorkUnderWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		f.startController()
		f.apply() // claims the hosts
		f.wantInstances(1)
		f.world.Inject(sim.Fault{Kind: sim.Delay, Method: "DefineDomain", After: time.Hour})
		f.approve()
		time.Sleep(time.Minute) // virtual
		old := f.rec.State()
		if n := len(old.Running()); n != 1 {
			t.Fatalf("%d operations run: the test tests nothing\n%s", n, f.dump())
		}
		first := old.Running()[0].To
		f.kill()
		f.world.ClearFaults("*")
		f.startController()
		f.apply()
		for i, h := range f.spec.Hosts {
			if h.Address == first {
				f.setMode(i+1, spec.ModeDrain)
			}
		}
		f.apply()
		if f.runningByHost()[f.hostName(first)] != 0 || f.runningTotal() != 1 {
			t.Fatalf("%v run: the test tests nothing", f.runningByHost())
		}
		f.kill()
		before := f.runningByHost()
		f.useOldRecord(old)
		for range 3 {
			f.startController()
			time.Sleep(10 * time.Minute) // virtual
			f.checkBlocked("with work under way")
			f.kill()
		}
		if f.runningTotal() != 1 || f.runningByHost()[f.hostName(first)] != 0 {
			t.Fatalf("%v run, before %v\n%s", f.runningByHost(), before, f.dump())
		}
		takenOver := make(chan struct{}) // The old operation is resumed before the takeover, and goes on after it.
		f.opts.Trace = func(state.Operation, string, operation.TracePoint) { <-takenOver }
		f.startController()
		defer func() { f.kill() }()
		time.Sleep(time.Second)
		wanted := f.copySpec()
		err := f.c.Takeover(t.Context(), &wanted, nil, "test")
		if close(takenOver); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		f.apply()
		f.apply()
		if f.runningTotal() != 1 {
			t.Errorf("after the takeover %v run\n%s", f.runningByHost(), f.dump())
		}
		f.checkPlanEmpty()
	})
}

// TestOldCopyForgetsNoWord: a resize confirmed after the record was copied stays confirmed after the copy's takeover.
// The pre-resize disks are trash, and the guest must never revert to them.
func TestOldCopyForgetsNoWord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, true)
		f.startController()
		unconfirmed(f)
		f.apply()
		old := f.rec.State()
		f.asks = []plan.Ask{{Action: plan.AskConfirm, Instance: "instance.vm"}}
		f.apply()
		f.asks = nil
		f.kill()
		f.useOldRecord(old)
		f.startController()
		defer func() { f.kill() }()
		f.takeover()
		for _, in := range f.rec.State().Instances.All() {
			if in.Kept != nil || in.Nominal().MemoryMiB != 4096 {
				t.Errorf("after the takeover: %+v", in)
			}
		}
	})
}

// TestOldCopyFromTheMiddleOfACopy: the migration has since ended and the domain is lost, so what the record takes for
// an unfinished copy is the guest's only disk.
func TestOldCopyFromTheMiddleOfACopy(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.stoppedGuest()
		f.world.Inject(sim.Fault{Kind: sim.Delay, Host: "kvm2", Method: "CreateVolume", After: 2 * time.Second})
		drainFirst(f)
		f.approve()
		isAttempt := func(step string) bool { return strings.HasPrefix(step, "files ") }
		var old state.State
		for range 600 {
			time.Sleep(time.Second) // virtual
			if ops := f.rec.State().Running(); len(ops) == 1 && len(old.Running()) == 0 &&
				slices.ContainsFunc(ops[0].Steps, isAttempt) {
				old = f.rec.State()
			}
		}
		if len(old.Running()) != 1 || f.only().Host != "host.kvm2" {
			t.Fatalf("no copy was under way, or it hasn't ended\n%s", f.dump())
		}
		root := f.only().Disks[0].Path
		f.kill()
		f.loseDomains()
		f.useOldRecord(old)
		f.resumeWork()
		if !slices.Contains(f.filesOn("kvm2"), root) || len(f.trashedFiles()) > 0 {
			t.Errorf("%s was given up\n%s", root, f.dump())
		}
	})
}
