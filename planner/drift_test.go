package planner

import (
	"slices"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// singleInstance returns a converged fleet of two hosts with instance.a on h1.
func singleInstance(t *testing.T) (*testFleet, *spec.Spec, *state.Instance, *observed.Domain) {
	t.Helper()
	s := fleetSpec(2, inst("a", "small"))
	w := newTestFleet(t, s)
	w.converge(s)
	in, _ := w.st.Instances.Get("instance.a")
	return w, s, in, w.domain(in)
}

func codes(ms []plan.Message) []string {
	var cs []string
	for _, m := range ms {
		cs = append(cs, m.Code)
	}
	return cs
}

func TestDriftOfPower(t *testing.T) {
	for name, c := range map[string]struct {
		want   spec.Power
		found  observed.Power
		reason string // of the pause
		action state.Action
		code   string // of the change's reason, or of the error
	}{
		"stopped":           {spec.Running, observed.PowerOff, "", state.StartUp, plan.ReasonFoundStopped},
		"crashed":           {spec.Running, observed.PowerCrashed, "", state.StartUp, plan.ReasonFoundCrashed},
		"paused":            {spec.Running, observed.PowerPaused, "user", state.Resume, plan.ReasonFoundPaused},
		"io error":          {spec.Running, observed.PowerPaused, "ioerror", state.Resume, plan.ReasonFoundIOError},
		"saved":             {spec.Running, observed.PowerSaved, "", state.StartUp, plan.ReasonFoundSaved},
		"stop":              {spec.Stopped, observed.PowerRunning, "", state.Stop, plan.ReasonStateChanged},
		"stop a paused one": {spec.Stopped, observed.PowerPaused, "", "", plan.CodeTransition},
		"stop a saved one":  {spec.Stopped, observed.PowerSaved, "", "", plan.CodeTransition},
		"pause":             {spec.Paused, observed.PowerRunning, "", state.Pause, plan.ReasonStateChanged},
		"pause a stopped":   {spec.Paused, observed.PowerOff, "", "", plan.CodeTransition},
		"suspend":           {spec.Suspended, observed.PowerRunning, "", state.Suspend, plan.ReasonStateChanged},
		"suspend a paused":  {spec.Suspended, observed.PowerPaused, "", "", plan.CodeTransition},
		"shelve":            {spec.Shelved, observed.PowerRunning, "", state.Shelve, plan.ReasonStateChanged},
		"shelve a stalled":  {spec.Shelved, observed.PowerPaused, observed.PausedByIOError, "", plan.CodeTransition},
	} {
		t.Run(name, func(t *testing.T) {
			w, s, _, d := singleInstance(t)
			d.Power, d.PauseReason = c.found, c.reason
			p := w.plan(edit(s, func(s *spec.Spec) { s.Instances[0].State = c.want }), plan.Options{})
			if c.action == "" {
				if len(p.Operations) != 0 || !slices.Equal(codes(p.Errors), []string{c.code}) {
					t.Errorf("operations %+v, errors %+v", p.Operations, p.Errors)
				}
				return
			}
			if len(p.Operations) != 1 || p.Operations[0].Action != c.action || p.Changes[0].Reason.Code != c.code {
				t.Fatalf("operations %+v, changes %+v, errors %+v", p.Operations, p.Changes, p.Errors)
			}
			interrupts := c.action == state.Stop || c.action == state.Pause || c.action == state.Suspend ||
				c.action == state.Shelve
			if p.Changes[0].Interrupts != interrupts || (p.Operations[0].Block != "") != interrupts {
				t.Errorf("interrupts %v, block %q", p.Changes[0].Interrupts, p.Operations[0].Block)
			}
			w.approve(edit(s, func(s *spec.Spec) { s.Instances[0].State = c.want }), plan.Options{})
			w.run()
			w.checkConverged()
		})
	}
}

// A domain that is held on its host is left alone. That is only a warning while it is in the desired state.
func TestHeldDomainIsLeftAlone(t *testing.T) {
	for power, isError := range map[observed.Power]bool{observed.PowerRunning: false, observed.PowerPaused: true, observed.PowerOff: true} {
		w, s, _, d := singleInstance(t)
		d.Held, d.Power = true, power
		p := w.plan(s, plan.Options{})
		found := map[bool][]plan.Message{true: p.Errors, false: p.Warnings}
		if len(p.Operations) != 0 || !slices.Equal(codes(found[isError]), []string{plan.CodeHeld}) ||
			len(found[!isError]) != 0 {
			t.Errorf("%s: operations %+v, errors %+v, warnings %+v", power, p.Operations, p.Errors, p.Warnings)
		}
	}
}

func TestLockedRefusesAllButRecovery(t *testing.T) {
	w, s, _, d := singleInstance(t)
	locked := edit(s, func(s *spec.Spec) { s.Instances[0].Locked = "audit" })
	w.converge(locked)
	p := w.plan(edit(locked, func(s *spec.Spec) { s.Instances[0].State = spec.Stopped }), plan.Options{})
	if len(p.Operations) != 0 || !slices.Equal(codes(p.Errors), []string{plan.CodeLocked}) {
		t.Errorf("stop: %+v %+v", p.Operations, p.Errors)
	}
	p = w.plan(edit(locked, func(s *spec.Spec) { s.Instances = nil }), plan.Options{})
	if len(p.Operations) != 0 || !slices.Equal(codes(p.Errors), []string{plan.CodeLocked}) {
		t.Errorf("terminate: %+v %+v", p.Operations, p.Errors)
	}
	if p = w.plan(drain(locked, "h1", spec.ModeDrain), plan.Options{}); p.Summary.Live != 1 {
		t.Errorf("drain: %+v", p)
	}
	d.Power = observed.PowerOff
	if p = w.replan(); len(p.Operations) != 1 {
		t.Errorf("recovery: %+v", p)
	}
}

func TestMissingDomainIsRestored(t *testing.T) {
	w, s, in, _ := singleInstance(t)
	w.drop(in.Host, in.UUID)
	p := w.replan()
	if len(p.Operations) != 1 || p.Operations[0].Action != state.RecreateDomain ||
		p.Changes[0].Action != plan.ActRecreateDomain {
		t.Fatalf("%+v", p)
	}
	// With disks on shared storage, the guest may be running on the unreachable host.
	w.obs.Hosts["host.h2"].Reachable = false
	if p = w.replan(); len(p.Operations) != 0 || !slices.Contains(codes(p.Warnings), plan.CodeMissing) {
		t.Errorf("%+v", p)
	}
	before := w.st
	w.must(state.Command{Survey: &state.Survey{Gone: []spec.Address{"host.h2"}}})
	if p = w.replan(); len(p.Operations) != 1 || p.Operations[0].Action != state.RecreateDomain {
		t.Errorf("beside a host that is gone: %+v", p)
	}
	w.st, w.obs.Hosts["host.h2"].Reachable = before, true
	w.converge(s)
}

func TestTwoPlacesFreeze(t *testing.T) {
	for name, c := range map[string]struct {
		keep       bool // on h1
		power      observed.Power
		generation uint64
		code       string
		freeze     bool
	}{
		"twice":            {true, observed.PowerRunning, 1, plan.CodeTwice, true},
		"elsewhere":        {false, observed.PowerRunning, 1, plan.CodeElsewhere, true},
		"elsewhere off":    {false, observed.PowerOff, 1, plan.CodeElsewhere, true},
		"later generation": {true, observed.PowerOff, 2, plan.CodeBehind, true},
		"incoming":         {true, observed.PowerIncoming, 1, plan.CodeMigrating, false},
		"old definition":   {true, observed.PowerOff, 0, plan.CodeStaleCopy, false},
	} {
		t.Run(name, func(t *testing.T) {
			w, _, in, d := singleInstance(t)
			other := *d
			other.Power, other.Generation = c.power, c.generation
			w.obs.Hosts["host.h2"].Domains = []observed.Domain{other}
			if !c.keep {
				w.drop(in.Host, in.UUID)
			}
			p := w.replan()
			if len(p.Operations) != 0 || (len(p.Freeze) == 1) != c.freeze ||
				!slices.Contains(append(codes(p.Errors), codes(p.Warnings)...), c.code) {
				t.Errorf("operations %+v, freeze %+v, errors %+v, warnings %+v",
					p.Operations, p.Freeze, p.Errors, p.Warnings)
			}
			for _, f := range p.Freeze {
				w.must(state.Command{Freeze: &f})
			}
			if c.freeze {
				if p = w.replan(); len(p.Operations) != 0 || !slices.Contains(codes(p.Warnings), plan.CodeFrozen) {
					t.Errorf("after freezing: %+v", p)
				}
			}
		})
	}
}

func TestRedefinedBehindOurBack(t *testing.T) {
	w, _, _, d := singleInstance(t)
	d.MemoryMiB, d.MACs = 512, []string{"52:00:00:00:00:01"}
	p := w.replan()
	if len(p.Operations) != 1 || p.Operations[0].Action != state.Redefine || p.Changes[0].Interrupts ||
		p.Changes[0].Reason.Code != plan.ReasonFoundChanged {
		t.Fatalf("%+v", p)
	}
	w.approve(w.st.Desired.Spec, plan.Options{})
	w.run()
	w.checkConverged()
}

func TestMovedBlockTouchesNoGuest(t *testing.T) {
	w, s, in, _ := singleInstance(t)
	renamed := edit(s, func(s *spec.Spec) {
		s.Instances[0].Address = "instance.b"
		s.Moved = []spec.Moved{{From: "instance.a", To: "instance.b"}}
	})
	p := w.converge(renamed)
	if len(p.Operations) != 1 || p.Operations[0].Action != state.Redefine || p.Changes[0].Action != plan.ActMove {
		t.Errorf("%+v", p)
	}
	if now, _ := w.st.Instances.Get("instance.b"); now == nil || now.UUID != in.UUID {
		t.Errorf("%+v", now)
	}
}

func TestAddingCountMovesToTheFirst(t *testing.T) {
	w, s, in, _ := singleInstance(t)
	counted := edit(s, func(s *spec.Spec) { s.Instances = many("a", "small", 2) })
	p := w.converge(counted)
	if p.Summary.Create != 1 || p.Summary.Terminate != 0 {
		t.Errorf("%+v", p.Summary)
	}
	if now, _ := w.st.Instances.Get("instance.a[0]"); now == nil || now.UUID != in.UUID {
		t.Errorf("%+v", now)
	}
	p = w.converge(s)
	if p.Summary.Create != 0 || p.Summary.Terminate != 1 {
		t.Errorf("%+v", p.Summary)
	}
}

func TestUnreachableHostIsLeftAlone(t *testing.T) {
	s := fleetSpec(2, many("web", "small", 4)...)
	w := newTestFleet(t, s)
	w.converge(s)
	w.obs.Hosts["host.h1"].Reachable, w.obs.Hosts["host.h1"].Error = false, "ssh: timed out"
	more := edit(s, func(s *spec.Spec) { s.Instances = append(many("web", "small", 3), inst("x", "big")) })
	p := w.approve(more, plan.Options{})
	if p.Summary.Unseen != 1 || !slices.Equal(codes(p.Warnings), []string{plan.CodeHostUnreachable}) {
		t.Errorf("%+v %+v", p.Summary, p.Warnings)
	}
	for _, op := range p.Operations {
		if op.To == "host.h1" || op.From == "host.h1" {
			t.Errorf("touches h1: %+v", op)
		}
	}
	w.run()
	w.obs.Hosts["host.h1"].Reachable = true
	w.converge(more)
}

// TestLateDefinitions: a domain defined by a late call blocks nothing as long as it is off.
func TestLateDefinitions(t *testing.T) {
	w, s, in, _ := singleInstance(t)
	past := observed.Domain{
		UUID: in.UUID, Name: in.Domain, Power: observed.PowerOff, Persistent: true, Cluster: testCluster, Address: in.Address,
		Generation: 1,
	}
	w.converge(edit(s, func(s *spec.Spec) { s.Instances = nil }))
	w.foreign("host.h2", past)
	if p := w.replan(); len(p.Errors) != 0 || !slices.Equal(codes(p.Warnings), []string{plan.CodeStaleCopy}) {
		t.Errorf("of a life that is over: errors %+v, warnings %+v", p.Errors, p.Warnings)
	}
	running := &w.obs.Hosts["host.h2"].Domains[0]
	running.Power = observed.PowerRunning
	if p := w.replan(); !slices.Equal(codes(p.Errors), []string{plan.CodeUnknownDomain}) {
		t.Errorf("of one that runs: %+v", p.Errors)
	}
	running.Power, running.UUID = observed.PowerOff, state.InstanceUUID(testCluster, in.Address, 9)
	if p := w.replan(); !slices.Equal(codes(p.Errors), []string{plan.CodeUnknownDomain}) {
		t.Errorf("of a life that the record doesn't know: %+v", p.Errors)
	}
}

// TestDefinitionLeftByMove: an abandoned migration can leave the next generation's definition at its destination.
func TestDefinitionLeftByMove(t *testing.T) {
	w, _, in, d := singleInstance(t)
	left := *d
	left.Power, left.Generation = observed.PowerOff, in.Generation+1
	w.foreign("host.h2", left)
	if p := w.replan(); !slices.Equal(codes(p.Errors), []string{plan.CodeBehind}) {
		t.Fatalf("nobody moved it: %+v", p.Errors)
	}
	w.st.Operations = w.st.Operations.With("9-1", &state.Operation{ID: "9-1", Action: state.Migrate, Kind: state.Cold,
		Instance: in.Address, From: in.Host, To: "host.h2", Phase: state.Failed, Started: testTime})
	w.st = w.st.Reindex()
	if p := w.replan(); len(p.Errors) != 0 || !slices.Equal(codes(p.Warnings), []string{plan.CodeStaleCopy}) {
		t.Errorf("a move there failed: errors %+v, warnings %+v", p.Errors, p.Warnings)
	}
	w.drop(in.Host, in.UUID)
	if p := w.replan(); !slices.Equal(codes(p.Errors), []string{plan.CodeBehind}) {
		t.Errorf("gone from its host: %+v", p.Errors)
	}
}

// TestMissingUnderATakenName: the domain was undefined by hand, and a foreign domain now has its name.
func TestMissingUnderATakenName(t *testing.T) {
	w, s, in, d := singleInstance(t)
	d.UUID, d.Cluster, d.Stack, d.Address = "33333333-3333-4333-8333-333333333333", "", "", ""
	p := w.plan(s, plan.Options{})
	if len(p.Operations) != 0 || !slices.Equal(codes(p.Errors), []string{plan.CodeNameTaken}) {
		t.Errorf("%s: operations %+v, errors %+v", in.Domain, p.Operations, p.Errors)
	}
}

// TestLateDefinitionOfARenamedLife: the late definition was sent after its block was renamed, so it doesn't contain the
// address from which its UUID was derived.
func TestLateDefinitionOfARenamedLife(t *testing.T) {
	w, s, in, _ := singleInstance(t)
	renamed := edit(s, func(s *spec.Spec) {
		s.Instances[0].Address = "instance.b"
		s.Moved = []spec.Moved{{From: "instance.a", To: "instance.b"}}
	})
	w.converge(renamed)
	w.converge(edit(renamed, func(s *spec.Spec) { s.Instances = nil }))
	w.foreign("host.h2", observed.Domain{
		UUID: in.UUID, Name: in.Domain, Power: observed.PowerOff, Persistent: true, Cluster: testCluster, Address: "instance.b",
		Generation: 1,
	})
	if p := w.replan(); len(p.Errors) != 0 || !slices.Equal(codes(p.Warnings), []string{plan.CodeStaleCopy}) {
		t.Errorf("errors %+v, warnings %+v", p.Errors, p.Warnings)
	}
}
