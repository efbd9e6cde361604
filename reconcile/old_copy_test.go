package reconcile_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// useOldRecord goes on with an old copy of the record, in a term above all that its hosts have seen.
func (l *lab) useOldRecord(old state.State) {
	term := l.rec.Term()
	l.rec = cluster.NewMemoryFrom(old, time.Now)
	for l.rec.Term() <= term {
		l.rec.Depose()
	}
}

// rewriteRecord restarts the controller on an edited record, such as one that an earlier release would have left.
func (l *lab) rewriteRecord(edit func(*state.State)) {
	l.kill()
	st := l.rec.State()
	edit(&st)
	l.useOldRecord(st.Reindex())
	l.startController()
}

// checkBlocked fails unless every entry point recognizes the record as an old copy.
func (l *lab) checkBlocked(when string) {
	l.t.Helper()
	p, wanted := l.plan(), l.copySpec()
	_, err := l.c.Approve(l.t.Context(),
		planner.Approval{Spec: &wanted, Base: p.Base, Digest: p.Digest, Request: "req"})
	if why := p.Blocked(); !errors.Is(err, reconcile.ErrBlocked) || why == nil || why.Code != plan.CodeBehind {
		l.t.Errorf("%s: blocked by %+v, approved with %v", when, why, err)
	}
	if err := l.c.Housekeeping(l.t.Context()); !errors.Is(err, reconcile.ErrOldCopy) {
		l.t.Errorf("%s: housekeeping: %v", when, err)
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
				l := newLab(t, 2, true)
				l.startController()
				l.wantInstances(1)
				l.apply()
				old := l.rec.State()
				l.kill()
				l.startController()
				l.wantInstances(3)
				l.apply()
				l.kill()
				l.useOldRecord(old)
				for range 3 {
					_, _ = l.rec.Propose(t.Context(), c) // the second token is refused, which moves the term too
					l.startController()
					l.checkBlocked("written into")
					rest := l.startDriftController(driftcontrol.Options{})
					time.Sleep(10 * time.Minute) // virtual
					rest()
					l.kill()
				}
				if l.runningTotal() != 3 {
					t.Errorf("%d guests run, want 3", l.runningTotal())
				}
			})
		})
	}
}

// TestIdleLeadersMakeNoOldCopy: leaders that are elected and do nothing, or whose work comes to nothing in the record,
// don't make the true record look old.
func TestIdleLeadersMakeNoOldCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		l.wantInstances(1)
		l.apply()
		worked := l.rec.State().Epoch
		for range 10 {
			l.kill()
			l.startController()
			l.checkPlanEmpty()
		}
		if st := l.rec.State(); st.Epoch != worked || l.rec.Term() < worked+10 {
			t.Errorf("ten idle leaders came from epoch %d to %d, in term %d: the test tests nothing",
				worked, st.Epoch, l.rec.Term())
		}
		l.wantInstances(2)
		l.world.Inject(sim.Fault{Kind: sim.Delay, Method: "DefineDomain", After: time.Hour})
		l.approve()
		time.Sleep(time.Minute) // virtual: the hosts are claimed, and nothing is made yet
		claimed := l.rec.Term()
		l.kill()
		l.world.ClearFaults("*")
		if got := l.rec.State().Epoch; got != claimed {
			t.Errorf("the record knows of epoch %d, hosts of %d", got, claimed)
		}
		l.startController()
		defer func() { l.kill() }()
		l.apply()
		l.checkPlanEmpty()
	})
}

// TestOldCopyWithWorkUnderWay: a guest that was being created when the record was copied has since started and
// migrated. The copy must not create it again.
func TestOldCopyWithWorkUnderWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, false)
		l.startController()
		l.apply() // claims the hosts
		l.wantInstances(1)
		l.world.Inject(sim.Fault{Kind: sim.Delay, Method: "DefineDomain", After: time.Hour})
		l.approve()
		time.Sleep(time.Minute) // virtual
		old := l.rec.State()
		if n := len(old.Running()); n != 1 {
			t.Fatalf("%d operations run: the test tests nothing\n%s", n, l.dump())
		}
		first := old.Running()[0].To
		l.kill()
		l.world.ClearFaults("*")
		l.startController()
		l.apply()
		for i, h := range l.spec.Hosts {
			if h.Address == first {
				l.setMode(i+1, spec.ModeDrain)
			}
		}
		l.apply()
		if l.runningByHost()[l.hostName(first)] != 0 || l.runningTotal() != 1 {
			t.Fatalf("%v run: the test tests nothing", l.runningByHost())
		}
		l.kill()
		before := l.runningByHost()
		l.useOldRecord(old)
		for range 3 {
			l.startController()
			time.Sleep(10 * time.Minute) // virtual
			l.checkBlocked("with work under way")
			l.kill()
		}
		if l.runningTotal() != 1 || l.runningByHost()[l.hostName(first)] != 0 {
			t.Fatalf("%v run, before %v\n%s", l.runningByHost(), before, l.dump())
		}
		takenOver := make(chan struct{}) // The old operation is resumed before the takeover, and goes on after it.
		l.opts.Trace = func(state.Operation, string, operation.TracePoint) { <-takenOver }
		l.startController()
		defer func() { l.kill() }()
		time.Sleep(time.Second)
		wanted := l.copySpec()
		err := l.c.Takeover(t.Context(), &wanted, nil, "test")
		if close(takenOver); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		l.apply()
		l.apply()
		if l.runningTotal() != 1 {
			t.Errorf("after the takeover %v run\n%s", l.runningByHost(), l.dump())
		}
		l.checkPlanEmpty()
	})
}

// TestOldCopyForgetsNoWord: a resize confirmed after the record was copied stays confirmed after the copy's takeover.
// The pre-resize disks are trash, and the guest must never revert to them.
func TestOldCopyForgetsNoWord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, true)
		l.startController()
		unconfirmed(l)
		l.apply()
		old := l.rec.State()
		l.asks = []plan.Ask{{Action: plan.AskConfirm, Instance: "instance.vm"}}
		l.apply()
		l.asks = nil
		l.kill()
		l.useOldRecord(old)
		l.startController()
		defer func() { l.kill() }()
		l.takeover()
		for _, in := range l.rec.State().Instances.All() {
			if in.Kept != nil || in.Nominal().MemoryMiB != 4096 {
				t.Errorf("after the takeover: %+v", in)
			}
		}
	})
}

// TestOldCopyFromTheMiddleOfACopy: the migration has since ended and the domain is lost, so what the record takes for
// an unfinished copy is the guest's only disk.
func TestOldCopyFromTheMiddleOfACopy(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.stoppedGuest()
		l.world.Inject(sim.Fault{Kind: sim.Delay, Host: "kvm2", Method: "CreateVolume", After: 2 * time.Second})
		drainFirst(l)
		l.approve()
		isAttempt := func(step string) bool { return strings.HasPrefix(step, "files ") }
		var old state.State
		for range 600 {
			time.Sleep(time.Second) // virtual
			if ops := l.rec.State().Running(); len(ops) == 1 && len(old.Running()) == 0 &&
				slices.ContainsFunc(ops[0].Steps, isAttempt) {
				old = l.rec.State()
			}
		}
		if len(old.Running()) != 1 || l.only().Host != "host.kvm2" {
			t.Fatalf("no copy was under way, or it hasn't ended\n%s", l.dump())
		}
		root := l.only().Disks[0].Path
		l.kill()
		l.loseDomains()
		l.useOldRecord(old)
		l.resumeWork()
		if !slices.Contains(l.filesOn("kvm2"), root) || len(l.trashedFiles()) > 0 {
			t.Errorf("%s was given up\n%s", root, l.dump())
		}
	})
}
