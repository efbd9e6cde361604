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
func withLargeGuests(t *testing.T, start time.Duration, test func(*fleet)) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.world = sim.New(sim.Options{MemoryPerGiB: start / 256, Shutdown: 3 * time.Minute})
		f.opts.Times.Poll = 5 * time.Second
		f.spec.Flavors[0].RAM, f.spec.Flavors[0].Disk = 256<<10, 4<<20
		for i := range f.spec.Hosts {
			f.spec.Hosts[i].Capacity = &spec.Capacity{VCPUs: 64, RAM: 1 << 20, Disk: 16 << 20}
		}
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		test(f)
	})
}

//tier:race all
func TestSlowGuestsAreWaitedFor(t *testing.T) {
	tier.Of(t, tier.CI)
	power := func(p spec.Power) func(*fleet) { return func(f *fleet) { f.setPower(p) } }
	double := func(f *fleet) { f.spec.Flavors[0].RAM *= 2 }
	changes := map[string][]func(*fleet){
		"create":     {power(spec.Running)},
		"start":      {power(spec.Stopped), power(spec.Running)},
		"suspend":    {power(spec.Running), power(spec.Suspended)},
		"resume":     {power(spec.Suspended), power(spec.Running)},
		"reboot":     {power(spec.Running), ask(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm"})},
		"resize":     {power(spec.Running), double},
		"hot resize": {func(f *fleet) { f.spec.Flavors[0].MaxRAM = 512 << 10 }, double},
		"rebuild":    {power(spec.Running), (*fleet).newImage},
		"rescue":     {power(spec.Running), (*fleet).rescue},
		"restore":    {power(spec.Running), (*fleet).loseDomains},
		"evacuate":   {(*fleet).applyOnFirst, func(f *fleet) { f.killHost(1) }},
		"cold":       {power(spec.Running), ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true})},
	}
	troubles := map[string]func(*fleet){
		"calm":       func(*fleet) {},
		"new leader": func(f *fleet) { f.kill(); f.startController() },
		"lost connection": func(f *fleet) {
			for _, h := range f.spec.Hosts {
				if h.Mode == spec.ModeActive {
					f.world.SetCondition(h.Name, sim.Cut)
					defer f.world.SetCondition(h.Name, sim.Up)
				}
			}
			time.Sleep(20 * time.Second)
		},
	}
	for name, steps := range changes {
		for troubleName, trouble := range troubles {
			t.Run(name+"/"+troubleName, func(t *testing.T) {
				withLargeGuests(t, 15*time.Minute, func(f *fleet) {
					for _, step := range steps[:len(steps)-1] {
						step(f)
						f.apply()
					}
					steps[len(steps)-1](f)
					f.approve()
					if time.Sleep(5 * time.Minute); len(f.rec.State().Running()) != 1 {
						f.t.Fatalf("the work is over early\n%s", f.dump())
					}
					if p := f.plan(); len(p.Errors) > 0 {
						f.t.Errorf("a plan meanwhile: %+v", p.Errors)
					}
					trouble(f)
					time.Sleep(time.Hour)
					f.checkConverged()
					for _, op := range f.rec.State().Operations.All() {
						if slices.Contains(op.Steps, state.StepForced) || len(op.Tried) > 0 {
							f.t.Errorf("it was cut short: %+v", op)
						}
					}
				})
			})
		}
	}
}

func TestAStartThatHangsIsUndoneAndNamesItsLimit(t *testing.T) {
	withLargeGuests(t, 24*time.Hour, func(f *fleet) {
		f.spec.Hosts = f.spec.Hosts[:1]
		f.approve()
		time.Sleep(3 * time.Hour)
		if dump := f.dump(); !strings.Contains(dump, "within 2h18m0s") || !strings.Contains(dump, "-host-timeouts read=") ||
			len(f.world.Truth().Domains) > 0 {
			f.t.Error(dump)
		}
	})
}

func TestAPlanLeavesAGuestAloneThatSomebodyIsStarting(t *testing.T) {
	withLargeGuests(t, 5*time.Minute, func(f *fleet) {
		f.apply()
		d := f.world.Truth().Domains[0]
		h := f.world.OpenDirect(d.Host)
		f.must(h.DestroyDomain(f.t.Context(), d.UUID))
		go func() { _ = h.StartDomain(f.t.Context(), d.UUID) }()
		time.Sleep(time.Minute)
		if p := f.plan(); !p.Empty() || !strings.Contains(fmt.Sprint(p.Errors), "a start, which can take minutes") {
			f.t.Errorf("%+v %+v %+v", p.Changes, p.Errors, p.Warnings)
		}
		time.Sleep(5 * time.Minute)
		f.checkConverged()
	})
}

func TestALargeQEMUMayTakeMinutesToExit(t *testing.T) {
	withLargeGuests(t, 0, func(f *fleet) {
		f.apply()
		busy := hypervisor.WithSpeaker(hypervisor.ErrUnknown, hypervisor.SpeakerLibvirt)
		time.AfterFunc(5*time.Minute, f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "DestroyDomain", Err: busy}))
		f.do(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm", Hard: true})
		f.checkConverged()
	})
}

func TestAnExplicitShutdownTimeoutBindsALargeGuest(t *testing.T) {
	withLargeGuests(t, 0, func(f *fleet) {
		f.spec.Instances[0].ShutdownTimeout = 90 * time.Second
		f.apply()
		f.setPower(spec.Stopped)
		if f.apply(); f.durationOf(state.Stop).Round(time.Second) != 90*time.Second {
			f.t.Errorf("the stop took %s", f.durationOf(state.Stop))
		}
	})
}

func TestAFenceTimeoutThatCannotTakeEffectIsReported(t *testing.T) {
	withFencing(t, nil, func(f *fleet) {
		for seconds, want := range map[string]bool{"40": false, "120": true} {
			f.spec.Hosts[0].Fence = &spec.Fence{Agent: "fence_ipmilan", Options: map[string]spec.Secret{
				"power_timeout": {HMAC: []byte(seconds), Sealed: []byte(seconds)},
			}}
			if p := f.plan(); strings.Contains(fmt.Sprint(p.Warnings), "before its power_timeout") != want {
				f.t.Errorf("%s: %+v", seconds, p.Warnings)
			}
		}
	})
}

func TestAFencedHostMayTakeAQuarterOfAnHourToBoot(t *testing.T) {
	withFencing(t, func(f *fleet) { f.spec.Pools[0].Shared = false }, func(f *fleet) {
		f.world.SetCondition("kvm1", sim.Down)
		time.Sleep(5 * time.Minute)
		f.wantStage(state.HostFenced, "")
		f.world.SetCondition("kvm1", sim.Cut) // It has power, and is still silent.
		time.Sleep(15 * time.Minute)
		f.wantStage(state.HostReturning, "")
		time.Sleep(10 * time.Minute)
		f.wantStage(state.HostSuspect, "patience")
	})
}
