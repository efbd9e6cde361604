package reconcile_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// withFencing runs a test on five hosts with a BMC and a guest each, once the quiet time is over.
func withFencing(t *testing.T, prepare, test func(*lab)) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 5, true)
		l.spec.Fencing.Enabled, l.opts.Switches = true, l.world
		l.opts.Unseal = func(s spec.Secret) (string, error) { return string(s.Sealed), nil }
		for i := range l.spec.Hosts {
			l.spec.Hosts[i].Fence = &spec.Fence{Agent: "fence_ipmilan"}
		}
		l.wantInstances(5)
		if prepare != nil {
			prepare(l)
		}
		l.startController()
		defer l.kill()
		l.apply()
		defer l.startDriftController(driftcontrol.Options{})()
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- l.c.RunFencing(ctx) }()
		defer func() { stop(); <-ended }()
		time.Sleep(3 * time.Minute)
		test(l)
		if violations := l.world.Truth().Violations; len(violations) > 0 {
			t.Errorf("%+v", violations)
		}
	})
}

// wantStage fails unless kvm1 is in a stage, and its last evidence or its reason to wait has a text.
func (l *lab) wantStage(stage state.FenceStage, text string) {
	l.t.Helper()
	f := l.rec.State().HostFencing("host.kvm1")
	if len(f.Steps) > 0 {
		f.Waits += f.Steps[len(f.Steps)-1].Evidence
	}
	if f.Stage != stage || !strings.Contains(f.Waits, text) {
		l.t.Fatalf("want %s and %q: %+v\n%s", stage, text, f, l.dump())
	}
}

// members is a record whose other voters always give the same answers.
type members struct {
	*cluster.Memory
	answers map[string][]byte
}

func (m members) AskMembers(context.Context, []byte) map[string][]byte { return m.answers }

func answering(beta, gamma string) func(*lab) {
	return func(l *lab) {
		l.record = members{l.rec, map[string][]byte{"beta": []byte(beta), "gamma": []byte(gamma)}}
	}
}

func inCondition(c sim.Condition, hosts ...string) func(*lab) {
	return func(l *lab) {
		for _, name := range hosts {
			l.world.SetCondition(name, c)
		}
	}
}

func cutWith(fault sim.SwitchFault, plugs ...string) func(*lab) {
	return func(l *lab) {
		for _, plug := range plugs {
			l.world.SetSwitchFault("kvm1", plug, fault)
		}
		l.world.SetCondition("kvm1", sim.Cut)
	}
}

func withOutlets(l *lab) {
	for _, plug := range []string{"a", "b"} {
		l.spec.Hosts[0].MoreFences = append(l.spec.Hosts[0].MoreFences, spec.Fence{
			Agent: "fence_apc", Level: 2, Options: map[string]spec.Secret{"plug": {HMAC: []byte(plug), Sealed: []byte(plug)}},
		})
	}
}

//tier:race all
func TestWhenASilentHostIsFenced(t *testing.T) {
	cut, down := inCondition(sim.Cut, "kvm1"), inCondition(sim.Down, "kvm1")
	local := func(l *lab) { l.spec.Pools[0].Shared = false }
	leases := func(l *lab) { l.spec.Fencing.Leases = "/srv/leases" }
	for name, c := range map[string]struct {
		prepare, fault func(*lab)
		stage          state.FenceStage
		text           string
		running        int
	}{
		"power lost":    {nil, down, state.HostFenced, "power is off", 5},
		"cable out":     {nil, cut, state.HostFenced, "power is off", 5},
		"two of five":   {nil, inCondition(sim.Down, "kvm1", "kvm2"), state.HostFenced, "", 5},
		"three of five": {nil, inCondition(sim.Cut, "kvm1", "kvm2", "kvm3"), state.HostSuspect, "storm brake", 5},
		"libvirt hangs": {nil, inCondition(sim.Hung, "kvm1"), state.HostSuspect, "its address answers", 5},
		"not enabled":   {func(l *lab) { l.spec.Fencing.Enabled = false }, cut, state.HostUp, "", 5},
		"quiet time":    {func(l *lab) { l.spec.Fencing.QuietTime = time.Hour }, cut, state.HostSuspect, "new leader", 5},
		"no device":     {func(l *lab) { l.spec.Hosts[0].Fence = nil }, down, state.HostSuspect, "no fence block", 4},

		"a member hears it": {answering(`{"silent":true}`, `{"speaker":"libvirt"}`), cut, state.HostSuspect, "gamma", 5},
		"no majority":       {answering(`{"doubt":"no DNS"}`, ""), cut, state.HostSuspect, "no majority", 5},
		"a member is down":  {answering(`{"silent":true}`, ""), cut, state.HostFenced, "", 5},

		"silent switch": {nil, cutWith(sim.SwitchSilent, ""), state.HostFencing, "fence_ipmilan", 5},
		"stuck switch":  {nil, cutWith(sim.SwitchStuck, ""), state.HostFencing, "power is on", 5},
		"second level":  {withOutlets, cutWith(sim.SwitchSilent, ""), state.HostFenced, "fence_apc #3 reports", 5},
		"one supply":    {withOutlets, cutWith(sim.SwitchStuck, "", "b"), state.HostFencing, "#3", 5},
		"known liar": {nil, func(l *lab) {
			l.world.SetSwitchFault("kvm1", "", sim.SwitchLies)
			time.Sleep(time.Hour)
			cut(l)
		}, state.HostSuspect, "reports off while", 5},

		"nothing to gain": {local, cut, state.HostSuspect, "no running guest could come back", 5},
		"nothing to lose": {local, down, state.HostFenced, "not evacuated: instance.vm", 4},
		"lease renewed":   {leases, cut, state.HostSuspect, "lease is still being renewed", 5},
		"BMC dies too": {leases, func(l *lab) {
			l.world.SetSwitchFault("kvm1", "", sim.SwitchDies)
			down(l)
		}, state.HostFenced, "lease: ", 5},
	} {
		t.Run(name, func(t *testing.T) {
			withFencing(t, c.prepare, func(l *lab) {
				c.fault(l)
				time.Sleep(45 * time.Second)
				l.wantStage(state.HostUp, "")
				time.Sleep(5 * time.Minute)
				l.wantStage(c.stage, c.text)
				if on := l.runningByHost(); l.runningTotal() != c.running || c.stage == state.HostFenced && on["kvm1"] > 0 {
					l.t.Errorf("guests run on %v\n%s", on, l.dump())
				}
				stayed := len(l.rec.State().Residents("host.kvm1"))
				inCondition(sim.Up, "kvm1", "kvm2", "kvm3")(l)
				time.Sleep(5 * time.Minute)
				l.wantStage(state.HostUp, "")
				if l.checkPlanEmpty(); l.runningByHost()["kvm1"] != stayed || l.runningTotal() != 5 {
					l.t.Errorf("after its return, guests run on %v", l.runningByHost())
				}
			})
		})
	}
}

func TestTheLastHostToComeBackFromAnOutageIsNotFenced(t *testing.T) {
	withFencing(t, nil, func(l *lab) {
		all := []string{"kvm1", "kvm2", "kvm3", "kvm4", "kvm5"}
		inCondition(sim.Cut, all...)(l)
		time.Sleep(10 * time.Minute)
		for _, name := range slices.Backward(all) {
			l.wantStage(state.HostSuspect, "storm brake")
			l.world.SetCondition(name, sim.Up)
			time.Sleep(20 * time.Second)
		}
		time.Sleep(time.Minute)
		l.wantStage(state.HostUp, "")
	})
}

type slowSwitches struct{ hypervisor.Switches }

func (s slowSwitches) SetSwitch(ctx context.Context, sw hypervisor.Switch, on bool) error {
	time.Sleep(50 * time.Second)
	return s.Switches.SetSwitch(ctx, sw, on)
}

func TestAnOutletThatIsRemovedDuringAnAttemptStaysOn(t *testing.T) {
	prepare := func(l *lab) {
		withOutlets(l)
		l.opts.Switches = slowSwitches{l.world}
	}
	withFencing(t, prepare, func(l *lab) {
		cutWith(sim.SwitchSilent, "")(l)
		time.Sleep(70 * time.Second)
		l.spec.Hosts = slices.Clone(l.spec.Hosts)
		l.spec.Hosts[0].MoreFences = nil
		l.wantStage(state.HostFencing, "trying fence_ipmilan")
		l.apply()
		time.Sleep(5 * time.Minute)
		l.wantStage(state.HostFencing, "fence_ipmilan")
	})
}

func TestFencingOnRequest(t *testing.T) {
	withFencing(t, func(l *lab) { l.spec.Fencing.Enabled = false }, func(l *lab) {
		ask := func(do func(context.Context, planner.FenceRequest) error, r planner.FenceRequest, refusal string) {
			l.t.Helper()
			r.Host, r.By = "host.kvm1", "ann"
			if err := do(l.t.Context(), r); (err == nil) != (refusal == "") || err != nil && !strings.Contains(err.Error(), refusal) {
				l.t.Fatalf("%+v: %v, want %q", r, err, refusal)
			}
			time.Sleep(2 * time.Minute)
		}
		ask(l.c.Fence, planner.FenceRequest{ByHand: true}, "is not off")
		ask(l.c.Fence, planner.FenceRequest{IfSilent: true}, "is not off")
		l.world.SetSwitchFault("kvm1", "", sim.SwitchLies)
		ask(l.c.Fence, planner.FenceRequest{}, "is off, but its libvirt answers")
		l.wantStage(state.HostUp, "")
		l.world.SetSwitchFault("kvm1", "", sim.SwitchWorks)
		ask(l.c.Fence, planner.FenceRequest{}, "")
		if l.wantStage(state.HostFenced, "power is off"); l.runningTotal() != 4 {
			l.t.Error("it was evacuated unasked")
		}
		l.apply()
		ask(l.c.Unfence, planner.FenceRequest{}, "")
		l.wantStage(state.HostUp, "")
		l.checkConverged()
		l.world.SetCondition("kvm1", sim.Down)
		ask(l.c.Fence, planner.FenceRequest{ByHand: true}, "")
		l.wantStage(state.HostFenced, "ann states")
	})
}

func TestAFailedDrainDoesNotDelayTheEvacuation(t *testing.T) {
	withFencing(t, func(l *lab) { l.killHostAt(state.Migrate, "migrate") }, func(l *lab) {
		l.setMode(1, spec.ModeDrain)
		l.approve()
		time.Sleep(spec.DefaultPatience + 30*time.Second)
		if l.wantStage(state.HostFenced, ""); l.runningTotal() != 5 {
			l.t.Errorf("guests run on %v\n%s", l.runningByHost(), l.dump())
		}
	})
}

// A host that reboots between two questions has a new lease, although it was never missed.
func TestLeaseIsCheckedAfterAQuickReboot(t *testing.T) {
	withFencing(t, func(l *lab) { l.spec.Fencing.Leases, l.spec.Hosts[0].Fence = "/srv/leases", nil }, func(l *lab) {
		l.world.SetCondition("kvm1", sim.Down)
		l.world.SetCondition("kvm1", sim.Up)
		time.Sleep(5 * time.Minute)
		l.world.SetCondition("kvm1", sim.Down)
		time.Sleep(5 * time.Minute)
		l.wantStage(state.HostFenced, "lease")
	})
}

// The host comes back without its watchdog, and is cut off before its lease is checked again.
func TestAnOldLeaseProvesNothingAboutAReturnedHost(t *testing.T) {
	withFencing(t, func(l *lab) { l.spec.Fencing.Leases, l.spec.Hosts[0].Fence = "/srv/leases", nil }, func(l *lab) {
		l.world.SetCondition("kvm1", sim.Down)
		time.Sleep(5 * time.Minute)
		l.wantStage(state.HostFenced, "lease")
		l.world.SetWatchdog("kvm1", false)
		l.world.SetCondition("kvm1", sim.Hung)
		time.Sleep(time.Minute)
		l.wantStage(state.HostReturning, "")
		l.world.SetCondition("kvm1", sim.Cut)
		time.Sleep(20 * time.Minute)
		l.wantStage(state.HostSuspect, "no server has checked it")
	})
}
