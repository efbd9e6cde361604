package planner

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// A plan with an Ask contains only the requested action, even if other changes are due.
func TestAsk(t *testing.T) {
	for name, c := range map[string]struct {
		ask   plan.Ask
		power observed.Power
		edit  func(*spec.Instance)
		want  string // action and kind, or the code of the error
	}{
		"soft reboot":        {plan.Ask{Action: plan.AskReboot}, observed.PowerRunning, nil, "reboot soft"},
		"hard reboot":        {plan.Ask{Action: plan.AskReboot, Hard: true}, observed.PowerRunning, nil, "reboot hard"},
		"reboot what is off": {plan.Ask{Action: plan.AskReboot}, observed.PowerOff, nil, plan.CodeTransition},
		"reboot what hangs":  {plan.Ask{Action: plan.AskReboot, Hard: true}, observed.PowerPaused, nil, "reboot hard"},
		"reboot a locked": {plan.Ask{Action: plan.AskReboot}, observed.PowerRunning, func(in *spec.Instance) {
			in.Locked = "audit"
		}, plan.CodeLocked},
		"migrate":            {plan.Ask{Action: plan.AskMigrate}, observed.PowerRunning, nil, "migrate live"},
		"migrate to":         {plan.Ask{Action: plan.AskMigrate, Host: "host.h3"}, observed.PowerRunning, nil, "migrate live"},
		"migrate cold":       {plan.Ask{Action: plan.AskMigrate, Cold: true}, observed.PowerRunning, nil, "migrate cold"},
		"migrate paused":     {plan.Ask{Action: plan.AskMigrate, Cold: true}, observed.PowerPaused, nil, plan.CodeTransition},
		"migrate off":        {plan.Ask{Action: plan.AskMigrate}, observed.PowerOff, nil, "migrate cold"},
		"migrate to nowhere": {plan.Ask{Action: plan.AskMigrate, Host: "host.x"}, observed.PowerRunning, nil, plan.CodeNoValidHost},
		"nobody":             {plan.Ask{Action: plan.AskReboot, Instance: "instance.x"}, observed.PowerRunning, nil, plan.CodeNoInstance},
	} {
		t.Run(name, func(t *testing.T) {
			s := fleetSpec(3, inst("a", "small"), inst("b", "small"))
			w := newTestFleet(t, s)
			w.converge(s)
			a, _ := w.st.Instances.Get("instance.a")
			b, _ := w.st.Instances.Get("instance.b")
			w.domain(a).Power, w.domain(b).Power = c.power, observed.PowerOff
			if c.edit != nil {
				s = edit(s, func(s *spec.Spec) { c.edit(&s.Instances[0]) })
				w.converge(s)
				w.domain(a).Power, w.domain(b).Power = c.power, observed.PowerOff
			}
			if c.ask.Instance == "" {
				c.ask.Instance = "instance.a"
			}
			p := Compute(w.st, w.obs, testTime, plan.Options{Asks: []plan.Ask{c.ask}})
			got := ""
			for _, op := range p.Operations {
				got += string(op.Action) + " " + string(op.Kind)
				if op.Instance != "instance.a" || op.Reason.Code != plan.ReasonRequested ||
					c.ask.Host != "" && op.To != c.ask.Host {
					t.Errorf("operation %+v", op)
				}
			}
			for _, m := range p.Errors {
				got += m.Code
			}
			if got != c.want {
				t.Errorf("got %q, want %q (%+v)", got, c.want, p.Unplaced)
			}
		})
	}
}

// After a takeover, the record has instances but no spec. An Ask is then refused with an explanation.
func TestAskWithoutASpec(t *testing.T) {
	w, _, _, _ := singleInstance(t)
	w.st.Desired = nil
	p := Compute(w.st, w.obs, testTime, plan.Options{Asks: []plan.Ask{{Action: plan.AskReboot, Instance: "instance.a"}}})
	if why := p.Blocked(); len(p.Operations) > 0 || why == nil || why.Code != plan.CodeNoInstance {
		t.Errorf("%+v %+v", p.Operations, p.Errors)
	}
}

// A block of three is rebooted one at a time, as its update limit says.
func TestAskOfABlockKeepsItsLimit(t *testing.T) {
	s := fleetSpec(3, many("web", "small", 3)...)
	w := newTestFleet(t, s)
	w.converge(s)
	p := Compute(w.st, w.obs, testTime, plan.Options{Asks: []plan.Ask{{Action: plan.AskReboot, Instance: "instance.web"}}})
	if len(p.Operations) != 3 || p.Summary.Interrupt != 3 {
		t.Fatalf("%+v", p.Summary)
	}
	w.must(state.Command{Approve: &state.Approve{Base: w.st.Revision, Operations: p.Operations}})
	if r := w.start(p.Operations[0].ID); r != nil {
		t.Fatal(r)
	}
	if r := w.start(p.Operations[1].ID); r == nil || r.Code != state.LimitReached {
		t.Errorf("the second one begins beside the first: %v", r)
	}
}

// TestMigrateToOneHost: instances that can't go to the requested host aren't sent to other hosts instead.
func TestMigrateToOneHost(t *testing.T) {
	s := fleetSpec(3, many("web", "small", 3)...)
	s.Groups = []spec.ServerGroup{{Address: "server_group.g", Name: "g", Policy: spec.AntiAffinity}}
	for i := range s.Instances {
		s.Instances[i].Group = "server_group.g"
	}
	w := newTestFleet(t, s)
	w.converge(s)
	p := Compute(w.st, w.obs, testTime, plan.Options{
		Asks: []plan.Ask{{Action: plan.AskMigrate, Instance: "instance.web", Host: "h1"}},
	})
	if len(p.Operations)+len(p.Errors) > 0 || len(p.Unplaced) != 2 {
		t.Fatalf("operations %+v, errors %+v, %d unplaced", p.Operations, p.Errors, len(p.Unplaced))
	}
	for _, u := range p.Unplaced {
		if n := u.Placement.Nearest; n == nil || n.Name != "h1" ||
			!strings.Contains(n.Message, "has 1 of group g, at most 1") {
			t.Errorf("%s: %+v", u.Address, n)
		}
	}
}

// TestLocalVolumeTravels checks that a local volume goes with its instance, to a host that has room for both.
func TestLocalVolumeTravels(t *testing.T) {
	s := fleetSpec(3, inst("a", "small"))
	s.Pools[0].Shared = false
	s.Volumes = []spec.Volume{{Address: "volume.v", Name: "v", Size: 100, Pool: "pool.p"}}
	s.Instances[0].Pool = "pool.p"
	s.Instances[0].Attach = []spec.Attach{{Volume: "volume.v"}}
	w := newTestFleet(t, s)
	w.converge(s)
	migrate := plan.Options{Asks: []plan.Ask{{Action: plan.AskMigrate, Instance: "instance.a"}}}
	p := Compute(w.st, w.obs, testTime, migrate)
	if len(p.Operations) != 1 || !strings.Contains(fmt.Sprint(p.Changes), "volume.v travels with it") {
		t.Errorf("changes %+v, unplaced %+v", p.Changes, p.Unplaced)
	}
	v, _ := w.st.Volumes.Get("volume.v")
	huge := *v
	huge.Bytes = 1 << 50
	w.st.Volumes = w.st.Volumes.With("volume.v", &huge)
	p = Compute(w.st, w.obs, testTime, migrate)
	if len(p.Operations) > 0 || len(p.Unplaced) != 1 ||
		!strings.Contains(p.Unplaced[0].Reason.Message, "3 unable to hold its volumes") {
		t.Errorf("without room: operations %+v, unplaced %+v", p.Operations, p.Unplaced)
	}
}

// TestAskOfWhatIsMissing: a command on an instance whose domain is gone is refused, and restores nothing on that
// occasion.
func TestAskOfWhatIsMissing(t *testing.T) {
	s := fleetSpec(2, many("web", "small", 1)...)
	w := newTestFleet(t, s)
	w.converge(s)
	in, _ := w.st.Instances.Get("instance.web[0]")
	w.drop(in.Host, in.UUID)
	for _, action := range []plan.AskAction{plan.AskReboot, plan.AskMigrate, plan.AskRebuild, plan.AskSnapshot, plan.AskUndelete} {
		p := w.plan(s, plan.Options{Asks: []plan.Ask{{Action: action, Instance: in.Address}}})
		if len(p.Operations) > 0 || len(p.Errors) != 1 || !strings.Contains(p.Errors[0].Summary, "missing on") {
			t.Errorf("%s: %+v, %+v", action, p.Operations, p.Errors)
		}
	}
}

// TestRebootThatNobodyWantsAnyMore: reboots left by an interrupted command are withdrawn when the instance's desired
// state changes.
func TestRebootThatNobodyWantsAnyMore(t *testing.T) {
	s := fleetSpec(1, many("web", "small", 1)...)
	for power, stays := range map[spec.Power]bool{
		spec.Running: true, spec.Stopped: false, spec.Paused: false, spec.Shelved: false,
	} {
		w := newTestFleet(t, s)
		w.converge(s)
		reboot := w.approve(s, plan.Options{Asks: []plan.Ask{{Action: plan.AskReboot, Instance: "instance.web"}}}).Operations[0].ID
		p := w.plan(edit(s, func(s *spec.Spec) { s.Instances[0].State = power }), plan.Options{})
		if slices.Contains(p.Cancel, reboot) == stays {
			t.Errorf("%s: withdrawn are %v", power, p.Cancel)
		}
	}
}

func TestEveryAskIsAnswered(t *testing.T) {
	w, _, in, _ := singleInstance(t)
	answer := func(action plan.AskAction) [3]int {
		p := Compute(w.st, w.obs, testTime, plan.Options{Asks: []plan.Ask{{Action: action, Instance: in.Address}}})
		return [3]int{len(p.Operations), len(p.Errors), len(p.Warnings)}
	}
	notForInstances := []plan.AskAction{plan.AskDiscard, plan.AskVerifyBackup, plan.AskDiscardBackup, plan.AskScanBackups}
	for _, action := range plan.AskActions {
		if !slices.Contains(notForInstances, action) && answer(action) == answer("unknown") {
			t.Errorf("%s is neither planned nor refused: it needs a case in oneoff.Answer", action)
		}
	}
}
