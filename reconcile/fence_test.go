package reconcile_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// members is a record whose other voters always give the same answers.
type members struct {
	*cluster.Memory
	answers map[string][]byte
}

func (m members) AskMembers(context.Context, []byte) map[string][]byte { return m.answers }

func answering(beta, gamma string) func(*fleet) {
	return func(f *fleet) {
		f.record = members{f.rec, map[string][]byte{"beta": []byte(beta), "gamma": []byte(gamma)}}
	}
}

func inCondition(c sim.Condition, hosts ...string) func(*fleet) {
	return func(f *fleet) {
		for _, name := range hosts {
			f.world.SetCondition(name, c)
		}
	}
}

func cutWith(fault sim.SwitchFault, plugs ...string) func(*fleet) {
	return func(f *fleet) {
		for _, plug := range plugs {
			f.world.SetSwitchFault("kvm1", plug, fault)
		}
		f.world.SetCondition("kvm1", sim.Cut)
	}
}

func withOutlets(f *fleet) {
	for _, plug := range []string{"a", "b"} {
		f.spec.Hosts[0].MoreFences = append(f.spec.Hosts[0].MoreFences, spec.Fence{
			Agent: "fence_apc", Level: 2, Options: map[string]spec.Secret{"plug": {HMAC: []byte(plug), Sealed: []byte(plug)}},
		})
	}
}

//tier:race all
func TestWhenASilentHostIsFenced(t *testing.T) {
	cut, down := inCondition(sim.Cut, "kvm1"), inCondition(sim.Down, "kvm1")
	local := func(f *fleet) { f.spec.Pools[0].Shared = false }
	leases := func(f *fleet) { f.spec.Fencing.Leases = "/srv/leases" }
	for name, c := range map[string]struct {
		prepare, fault func(*fleet)
		stage          state.FenceStage
		text           string
		running        int
	}{
		"power lost":    {nil, down, state.HostFenced, "power is off", 5},
		"cable out":     {nil, cut, state.HostFenced, "power is off", 5},
		"two of five":   {nil, inCondition(sim.Down, "kvm1", "kvm2"), state.HostFenced, "", 5},
		"three of five": {nil, inCondition(sim.Cut, "kvm1", "kvm2", "kvm3"), state.HostSuspect, "storm brake", 5},
		"libvirt hangs": {nil, inCondition(sim.Hung, "kvm1"), state.HostSuspect, "its address answers", 5},
		"not enabled":   {func(f *fleet) { f.spec.Fencing.Enabled = false }, cut, state.HostUp, "", 5},
		"quiet time":    {func(f *fleet) { f.spec.Fencing.QuietTime = time.Hour }, cut, state.HostSuspect, "new leader", 5},
		"no device":     {func(f *fleet) { f.spec.Hosts[0].Fence = nil }, down, state.HostSuspect, "no fence block", 4},

		"a member hears it": {answering(`{"silent":true}`, `{"speaker":"libvirt"}`), cut, state.HostSuspect, "gamma", 5},
		"no majority":       {answering(`{"doubt":"no DNS"}`, ""), cut, state.HostSuspect, "no majority", 5},
		"a member is down":  {answering(`{"silent":true}`, ""), cut, state.HostFenced, "", 5},

		"silent switch": {nil, cutWith(sim.SwitchSilent, ""), state.HostFencing, "fence_ipmilan", 5},
		"stuck switch":  {nil, cutWith(sim.SwitchStuck, ""), state.HostFencing, "power is on", 5},
		"second level":  {withOutlets, cutWith(sim.SwitchSilent, ""), state.HostFenced, "fence_apc #3 reports", 5},
		"one supply":    {withOutlets, cutWith(sim.SwitchStuck, "", "b"), state.HostFencing, "#3", 5},
		"known liar": {nil, func(f *fleet) {
			f.world.SetSwitchFault("kvm1", "", sim.SwitchLies)
			time.Sleep(time.Hour)
			cut(f)
		}, state.HostSuspect, "reports off while", 5},

		"nothing to gain": {local, cut, state.HostSuspect, "no running guest could come back", 5},
		"nothing to lose": {local, down, state.HostFenced, "not evacuated: instance.vm", 4},
		"lease renewed":   {leases, cut, state.HostSuspect, "lease is still being renewed", 5},
		"BMC dies too": {leases, func(f *fleet) {
			f.world.SetSwitchFault("kvm1", "", sim.SwitchDies)
			down(f)
		}, state.HostFenced, "lease: ", 5},
	} {
		t.Run(name, func(t *testing.T) {
			withFencing(t, c.prepare, func(f *fleet) {
				c.fault(f)
				time.Sleep(45 * time.Second)
				f.wantStage(state.HostUp, "")
				time.Sleep(5 * time.Minute)
				f.wantStage(c.stage, c.text)
				if on := f.runningByHost(); f.runningTotal() != c.running || c.stage == state.HostFenced && on["kvm1"] > 0 {
					f.t.Errorf("guests run on %v\n%s", on, f.dump())
				}
				stayed := len(f.rec.State().Residents("host.kvm1"))
				inCondition(sim.Up, "kvm1", "kvm2", "kvm3")(f)
				time.Sleep(5 * time.Minute)
				f.wantStage(state.HostUp, "")
				if f.checkPlanEmpty(); f.runningByHost()["kvm1"] != stayed || f.runningTotal() != 5 {
					f.t.Errorf("after its return, guests run on %v", f.runningByHost())
				}
			})
		})
	}
}

func TestTheLastHostToComeBackFromAnOutageIsNotFenced(t *testing.T) {
	withFencing(t, nil, func(f *fleet) {
		all := []string{"kvm1", "kvm2", "kvm3", "kvm4", "kvm5"}
		inCondition(sim.Cut, all...)(f)
		time.Sleep(10 * time.Minute)
		for _, name := range slices.Backward(all) {
			f.wantStage(state.HostSuspect, "storm brake")
			f.world.SetCondition(name, sim.Up)
			time.Sleep(20 * time.Second)
		}
		time.Sleep(time.Minute)
		f.wantStage(state.HostUp, "")
	})
}

type slowSwitches struct{ hypervisor.Switches }

func (s slowSwitches) SetSwitch(ctx context.Context, sw hypervisor.Switch, on bool) error {
	time.Sleep(50 * time.Second)
	return s.Switches.SetSwitch(ctx, sw, on)
}

func TestAnOutletThatIsRemovedDuringAnAttemptStaysOn(t *testing.T) {
	prepare := func(f *fleet) {
		withOutlets(f)
		f.opts.Switches = slowSwitches{f.world}
	}
	withFencing(t, prepare, func(f *fleet) {
		cutWith(sim.SwitchSilent, "")(f)
		time.Sleep(70 * time.Second)
		f.spec.Hosts = slices.Clone(f.spec.Hosts)
		f.spec.Hosts[0].MoreFences = nil
		f.wantStage(state.HostFencing, "trying fence_ipmilan")
		f.apply()
		time.Sleep(5 * time.Minute)
		f.wantStage(state.HostFencing, "fence_ipmilan")
	})
}

// An agent that was started may cut the power late, even if the host has only its lease by now.
func TestARemovedFenceAgentIsWaitedOut(t *testing.T) {
	withFencing(t, func(f *fleet) { f.spec.Fencing.Leases = "/srv/leases" }, func(f *fleet) {
		f.must(f.c.Fence(f.t.Context(), planner.FenceRequest{Host: "host.kvm1"}))
		f.spec.Hosts = slices.Clone(f.spec.Hosts)
		f.spec.Hosts[0].Fence = nil
		f.apply()
		f.world.SetCondition("kvm1", sim.Up)
		time.Sleep(30 * time.Second)
		f.wantStage(state.HostReturning, "waits out the fence agents")
		time.Sleep(5 * time.Minute)
		f.wantStage(state.HostUp, "")
	})
}

func TestFencingOnRequest(t *testing.T) {
	withFencing(t, func(f *fleet) { f.spec.Fencing.Enabled = false }, func(f *fleet) {
		ask := func(do func(context.Context, planner.FenceRequest) error, r planner.FenceRequest, refusal string) {
			f.t.Helper()
			r.Host, r.By = "host.kvm1", "ann"
			if err := do(f.t.Context(), r); (err == nil) != (refusal == "") || err != nil && !strings.Contains(err.Error(), refusal) {
				f.t.Fatalf("%+v: %v, want %q", r, err, refusal)
			}
			time.Sleep(2 * time.Minute)
		}
		ask(f.c.Fence, planner.FenceRequest{ByHand: true}, "is not off")
		ask(f.c.Fence, planner.FenceRequest{IfSilent: true}, "is not off")
		f.world.SetSwitchFault("kvm1", "", sim.SwitchLies)
		ask(f.c.Fence, planner.FenceRequest{}, "is off, but its libvirt answers")
		f.wantStage(state.HostUp, "")
		f.world.SetSwitchFault("kvm1", "", sim.SwitchWorks)
		ask(f.c.Fence, planner.FenceRequest{}, "")
		if f.wantStage(state.HostFenced, "power is off"); f.runningTotal() != 4 {
			f.t.Error("it was evacuated unasked")
		}
		f.apply()
		ask(f.c.Unfence, planner.FenceRequest{}, "")
		f.wantStage(state.HostUp, "")
		f.checkConverged()
		f.world.SetCondition("kvm1", sim.Down)
		ask(f.c.Fence, planner.FenceRequest{ByHand: true}, "")
		f.wantStage(state.HostFenced, "ann states")
	})
}

func TestAFailedDrainDoesNotDelayTheEvacuation(t *testing.T) {
	withFencing(t, func(f *fleet) { f.killHostAt(state.Migrate, "migrate") }, func(f *fleet) {
		f.setMode(1, spec.ModeDrain)
		f.approve()
		time.Sleep(spec.DefaultPatience + 30*time.Second)
		if f.wantStage(state.HostFenced, ""); f.runningTotal() != 5 {
			f.t.Errorf("guests run on %v\n%s", f.runningByHost(), f.dump())
		}
	})
}

// A host that reboots between two questions has a new lease, although it was never missed.
func TestLeaseIsCheckedAfterAQuickReboot(t *testing.T) {
	withFencing(t, func(f *fleet) { f.spec.Fencing.Leases, f.spec.Hosts[0].Fence = "/srv/leases", nil }, func(f *fleet) {
		f.world.SetCondition("kvm1", sim.Down)
		f.world.SetCondition("kvm1", sim.Up)
		time.Sleep(5 * time.Minute)
		f.world.SetCondition("kvm1", sim.Down)
		time.Sleep(5 * time.Minute)
		f.wantStage(state.HostFenced, "lease")
	})
}

// The host comes back without its watchdog, and is cut off before its lease is checked again.
func TestAnOldLeaseProvesNothingAboutAReturnedHost(t *testing.T) {
	withFencing(t, func(f *fleet) { f.spec.Fencing.Leases, f.spec.Hosts[0].Fence = "/srv/leases", nil }, func(f *fleet) {
		f.world.SetCondition("kvm1", sim.Down)
		time.Sleep(5 * time.Minute)
		f.wantStage(state.HostFenced, "lease")
		f.world.SetWatchdog("kvm1", false)
		f.world.SetCondition("kvm1", sim.Hung)
		time.Sleep(time.Minute)
		f.wantStage(state.HostReturning, "")
		f.world.SetCondition("kvm1", sim.Cut)
		time.Sleep(20 * time.Minute)
		f.wantStage(state.HostSuspect, "no server has checked it")
	})
}
