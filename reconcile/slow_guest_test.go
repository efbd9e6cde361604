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
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// withLargeGuests runs a test whose guests have 256 GiB of memory, and take three minutes to shut down.
func withLargeGuests(t *testing.T, start time.Duration, test func(*lab)) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.world = sim.New(sim.Options{MemoryPerGiB: start / 256, Shutdown: 3 * time.Minute})
		l.opts.Times.Poll = 5 * time.Second
		l.spec.Flavors[0].RAM, l.spec.Flavors[0].Disk = 256<<10, 4<<20
		for i := range l.spec.Hosts {
			l.spec.Hosts[i].Capacity = &spec.Capacity{VCPUs: 64, RAM: 1 << 20, Disk: 16 << 20}
		}
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		test(l)
	})
}

//tier:race all
func TestSlowGuestsAreWaitedFor(t *testing.T) {
	tier.Of(t, tier.CI)
	power := func(p spec.Power) func(*lab) { return func(l *lab) { l.setPower(p) } }
	double := func(l *lab) { l.spec.Flavors[0].RAM *= 2 }
	changes := map[string][]func(*lab){
		"create":     {power(spec.Running)},
		"start":      {power(spec.Stopped), power(spec.Running)},
		"suspend":    {power(spec.Running), power(spec.Suspended)},
		"resume":     {power(spec.Suspended), power(spec.Running)},
		"reboot":     {power(spec.Running), ask(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm"})},
		"resize":     {power(spec.Running), double},
		"hot resize": {func(l *lab) { l.spec.Flavors[0].MaxRAM = 512 << 10 }, double},
		"rebuild":    {power(spec.Running), (*lab).newImage},
		"rescue":     {power(spec.Running), (*lab).rescue},
		"restore":    {power(spec.Running), (*lab).loseDomains},
		"evacuate":   {(*lab).applyOnFirst, func(l *lab) { l.killHost(1) }},
		"cold":       {power(spec.Running), ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true})},
	}
	troubles := map[string]func(*lab){
		"calm":       func(*lab) {},
		"new leader": func(l *lab) { l.kill(); l.startController() },
		"lost connection": func(l *lab) {
			for _, h := range l.spec.Hosts {
				if h.Mode == spec.ModeActive {
					l.world.SetCondition(h.Name, sim.Cut)
					defer l.world.SetCondition(h.Name, sim.Up)
				}
			}
			time.Sleep(20 * time.Second)
		},
	}
	for name, steps := range changes {
		for troubleName, trouble := range troubles {
			t.Run(name+"/"+troubleName, func(t *testing.T) {
				withLargeGuests(t, 15*time.Minute, func(l *lab) {
					for _, step := range steps[:len(steps)-1] {
						step(l)
						l.apply()
					}
					steps[len(steps)-1](l)
					l.approve()
					if time.Sleep(5 * time.Minute); len(l.rec.State().Running()) != 1 {
						l.t.Fatalf("the work is over early\n%s", l.dump())
					}
					if p := l.plan(); len(p.Errors) > 0 {
						l.t.Errorf("a plan meanwhile: %+v", p.Errors)
					}
					trouble(l)
					time.Sleep(time.Hour)
					l.checkConverged()
					for _, op := range l.rec.State().Operations.All() {
						if slices.Contains(op.Steps, state.StepForced) || len(op.Tried) > 0 {
							l.t.Errorf("it was cut short: %+v", op)
						}
					}
				})
			})
		}
	}
}

func TestAStartThatHangsIsUndoneAndNamesItsLimit(t *testing.T) {
	withLargeGuests(t, 24*time.Hour, func(l *lab) {
		l.spec.Hosts = l.spec.Hosts[:1]
		l.approve()
		time.Sleep(3 * time.Hour)
		if dump := l.dump(); !strings.Contains(dump, "within 2h18m0s") || !strings.Contains(dump, "-host-timeouts read=") ||
			len(l.world.Truth().Domains) > 0 {
			l.t.Error(dump)
		}
	})
}

func TestAPlanLeavesAGuestAloneThatSomebodyIsStarting(t *testing.T) {
	withLargeGuests(t, 5*time.Minute, func(l *lab) {
		l.apply()
		d := l.world.Truth().Domains[0]
		h := l.world.OpenDirect(d.Host)
		l.must(h.DestroyDomain(l.t.Context(), d.UUID))
		go func() { _ = h.StartDomain(l.t.Context(), d.UUID) }()
		time.Sleep(time.Minute)
		if p := l.plan(); !p.Empty() || !strings.Contains(fmt.Sprint(p.Errors), "a start, which can take minutes") {
			l.t.Errorf("%+v %+v %+v", p.Changes, p.Errors, p.Warnings)
		}
		time.Sleep(5 * time.Minute)
		l.checkConverged()
	})
}

func TestALargeQEMUMayTakeMinutesToExit(t *testing.T) {
	withLargeGuests(t, 0, func(l *lab) {
		l.apply()
		busy := hypervisor.WithSpeaker(hypervisor.ErrUnknown, hypervisor.SpeakerLibvirt)
		time.AfterFunc(5*time.Minute, l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "DestroyDomain", Err: busy}))
		l.do(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm", Hard: true})
		l.checkConverged()
	})
}

func TestAnExplicitShutdownTimeoutBindsALargeGuest(t *testing.T) {
	withLargeGuests(t, 0, func(l *lab) {
		l.spec.Instances[0].ShutdownTimeout = 90 * time.Second
		l.apply()
		l.setPower(spec.Stopped)
		if l.apply(); l.durationOf(state.Stop).Round(time.Second) != 90*time.Second {
			l.t.Errorf("the stop took %s", l.durationOf(state.Stop))
		}
	})
}

func TestAFenceTimeoutThatCannotTakeEffectIsReported(t *testing.T) {
	withFencing(t, nil, func(l *lab) {
		for seconds, want := range map[string]bool{"40": false, "120": true} {
			l.spec.Hosts[0].Fence = &spec.Fence{Agent: "fence_ipmilan", Options: map[string]spec.Secret{
				"power_timeout": {HMAC: []byte(seconds), Sealed: []byte(seconds)},
			}}
			if p := l.plan(); strings.Contains(fmt.Sprint(p.Warnings), "before its power_timeout") != want {
				l.t.Errorf("%s: %+v", seconds, p.Warnings)
			}
		}
	})
}

func TestAFencedHostMayTakeAQuarterOfAnHourToBoot(t *testing.T) {
	withFencing(t, func(l *lab) { l.spec.Pools[0].Shared = false }, func(l *lab) {
		l.world.SetCondition("kvm1", sim.Down)
		time.Sleep(5 * time.Minute)
		l.wantStage(state.HostFenced, "")
		l.world.SetCondition("kvm1", sim.Cut) // It has power, and is still silent.
		time.Sleep(15 * time.Minute)
		l.wantStage(state.HostReturning, "")
		time.Sleep(10 * time.Minute)
		l.wantStage(state.HostSuspect, "patience")
	})
}
